package mounttest

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"dfs/fs/mount"
	"dfs/net/testenv"
)

// NeedFUSE skips the test unless this process can mount a drive. A /dev/fuse that opens does not prove that.
func NeedFUSE(t testing.TB) {
	t.Helper()
	if err := tryMount(); err != nil {
		testenv.Lacks(t, testenv.FUSE, err)
	}
}

var tryMount = sync.OnceValue(func() error {
	dir, err := os.MkdirTemp("", "dfs-trial-")
	if err != nil {
		return err
	}
	defer os.Remove(dir)

	return mount.TryMount(filepath.Join(dir, "mnt"))
})
