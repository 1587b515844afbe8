package child

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// A real process writes into a mapped page that its file system cannot supply.
func TestSIGBUSOnFullDiskIsExplained(t *testing.T) {
	if path := os.Getenv("DFS_TEST_SIGBUS"); path != "" {
		os.Stderr.WriteString("a line of the log\n")
		f, _ := os.Create(path)
		page, _ := unix.Mmap(int(f.Fd()), 0, os.Getpagesize(), unix.PROT_WRITE, unix.MAP_SHARED)
		page[0] = 1
	}

	t.Setenv("DFS_TEST_SIGBUS", filepath.Join(t.TempDir(), "mapped"))
	for _, diskErr := range []error{nil, fault.New("disk", fault.NoSpace, "make room")} {
		out, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		p := Process{
			Path:      os.Args[0],
			Args:      []string{"-test.run=^" + t.Name() + "$"},
			Out:       out,
			CheckRoom: func() error { return diskErr },
		}

		code, err := p.RunOnce(t.Context())
		content, _ := os.ReadFile(out.Name())
		text := string(content)
		if err != nil || code == 0 || !strings.Contains(text, "a line of the log") ||
			strings.Contains(text, "SIGBUS") != (diskErr == nil) ||
			strings.Contains(text, "make room") != (diskErr != nil) {
			t.Errorf("the disk says %v: exit code %d, %v:\n%s", diskErr, code, err, text)
		}
	}
}
