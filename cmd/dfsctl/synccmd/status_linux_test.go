package synccmd

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cmd/internal/copying/syncer"
)

func TestStatusUnderSudoShowsConflictsOfUserOnce(t *testing.T) {
	userHome := t.TempDir()
	dir := syncer.StoreInHome(userHome).Dir()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"a.json":   `{"id":"a","local":"/laptop/notes","drive":"/dfs/notes"}`,
		"a.report": `{"conflicts":["plan.conflict-1.txt"]}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	t.Setenv("XDG_STATE_HOME", "")
	for command, home := range map[string]string{"sudo": t.TempDir(), "sudo -E": userHome} {
		t.Setenv("HOME", home)
		var out strings.Builder
		readOverview(t.Context(), userHome).Print(&out, time.Now())

		const want = "/laptop/notes has 1 conflict, such as plan.conflict-1.txt"
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("%s: got %q, want %q once", command, &out, want)
		}
	}
}

func TestStatusDoesNotWaitForBlockedHome(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	userHome := t.TempDir()
	dir := syncer.StoreInHome(userHome).Dir()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	// Reading the pipe blocks, like a file on an unavailable drive, until the test closes it.
	path := filepath.Join(dir, "a.json")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()

	overview := readOverview(t.Context(), userHome)

	if want := "cannot read " + dir + " in time"; overview.Problem != want {
		t.Errorf("got the problem %q, want %q", overview.Problem, want)
	}
}
