package peerconf

import (
	"errors"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// No advice moves the data directory, the home directory or a directory that was never a mount point.
func TestCheckMount(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a mount point must not exist there")
	}

	data := ResolveMountPoint(newDataDir(t))
	home := filepath.Dir(data)
	writeFile(t, filepath.Join(data, "identity", "key"), "")
	writeFile(t, filepath.Join(home, "letters", "a"), "")
	writeFile(t, filepath.Join(home, "dfs", "written while it was not mounted"), "")

	for _, c := range []struct {
		point   string
		member  bool // the last mount was ~/dfs
		wantErr string
	}{
		{"/", false, "root of the file system"},
		{"/", true, "root of the file system"},
		{data, false, "is the data directory"},
		{data, true, "is the data directory"},
		{home, false, "would hide the data directory"},
		{filepath.Join(data, "drive"), false, "lies in the data directory"},
		{filepath.Join(data, "identity"), true, "lies in the data directory"},
		{filepath.Join(home, "letters"), false, "has files in it"},
		{filepath.Join(home, "letters"), true, "has files in it"},
		{filepath.Join(home, "dfs"), true, ""}, // the daemon says how to save the files
		{filepath.Join(home, "dfs"), false, "has files in it"},
		{filepath.Join(home, "new"), false, ""},
		{"", false, ""},
	} {
		if err := RememberFlags(data, map[string]string{"mount": filepath.Join(home, "dfs")}); err != nil {
			t.Fatal(err)
		}
		err := CheckMount(data, c.point, c.member)
		if (err == nil) != (c.wantErr == "") || (err != nil && (!strings.Contains(err.Error(), c.wantErr) ||
			fault.NextStep(err) != "choose another --mount, such as ~/drive" || cli.ExitCode(err) != cli.Conflict)) {
			t.Errorf("%s, member %v: %v, next: %s", c.point, c.member, err, fault.NextStep(err))
		}
	}

	elsewhere := t.TempDir()
	if err := CheckMount(elsewhere, home, false); !errors.Is(err, fault.Conflict) {
		t.Errorf("the home directory: %v", err)
	}

	// Earlier versions let a peer mount its drive in its data directory.
	inside := filepath.Join(data, "drive")
	if err := RememberFlags(data, map[string]string{"mount": inside}); err != nil {
		t.Fatal(err)
	}
	if err := CheckMount(data, inside, true); err != nil {
		t.Errorf("an existing peer does not start: %v", err)
	}
}
