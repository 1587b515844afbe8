//go:build linux

package fuse

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/fs/fstest"
)

// This fails if Linux changes the order in which it sets the size and copies the bytes of a notify.
func TestStoredSizeChangesNoCachedByte(t *testing.T) {
	s, _ := mountDriveWith(t, Options{}, func(*fstest.Drive) {})
	path := filepath.Join(s.Point(), "data")
	if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}

	eval := mapFile(t, path)
	eval(`(f := os.open(sys.argv[1], os.O_RDONLY)), (pipe := os.pipe()), m.write(b"new")`)
	for _, c := range []struct {
		size int64
		want string
	}{{0, "b'new'"}, {2, "b'new'"}, {3, "b'new'"}, {4, `b'new\x00'`}} {
		if err := s.Store(s.raw.fs.OpenInodes()[0], c.size, nil); err != nil {
			t.Fatal(err)
		}
		if got := eval(`os.read(pipe[0], os.sendfile(pipe[1], f, 0, 100))`); got != c.want {
			t.Errorf("after the size %d, sendfile gives %s, want %s", c.size, got, c.want)
		}
	}
}
