package fstest

import (
	"testing"

	"golang.org/x/sys/unix"
)

// TestSparseCasesPassOnExt4 checks the tests of holes on ext4, which supports all the calls.
func TestSparseCasesPassOnExt4(t *testing.T) {
	var st unix.Statfs_t
	if err := unix.Statfs(t.TempDir(), &st); err != nil || st.Type != unix.EXT4_SUPER_MAGIC || st.Bsize != 4096 {
		t.Skipf("needs ext4 with blocks of 4096 bytes at %s", t.TempDir())
	}
	RunSparse(t, st.Bsize, true, func(t *testing.T) Tree { return Dir(t.TempDir()) })
}

// TestCopyCasesPassOnLocalFileSystem checks the tests of copies on the local file system. All file systems of Linux
// pass them.
func TestCopyCasesPassOnLocalFileSystem(t *testing.T) {
	RunCopies(t, func(t *testing.T) Tree { return Dir(t.TempDir()) })
}
