package supervisor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// A service writes no token into the journal. Output that is redirected to a file does contain it.
func TestIsJournal(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	var status syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &status); err != nil {
		t.Fatal(err)
	}

	for journal, want := range map[string]bool{
		fmt.Sprintf("%d:%d", status.Dev, status.Ino):   true,
		fmt.Sprintf("%d:%d", status.Dev, status.Ino+1): false,
		"": false,
	} {
		env := func(string) (string, bool) { return journal, journal != "" }
		if isJournal(f, env) != want || isJournal(&strings.Builder{}, env) {
			t.Errorf("JOURNAL_STREAM=%q: %v, want %v", journal, !want, want)
		}
	}
}
