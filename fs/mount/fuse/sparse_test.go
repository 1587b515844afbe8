//go:build linux

package fuse

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/fstest"
	"dfs/net/testenv"
)

// TestMountPassesSparseFileContract runs the contract of holes through the kernel.
func TestMountPassesSparseFileContract(t *testing.T) {
	fstest.RunSparse(t, 512, false, func(t *testing.T) fstest.Tree {
		s, _ := mountDrive(t, Options{})
		return fstest.Dir(s.Point())
	})
}

// TestMountPassesCopyRangeContract runs the contract of copies through the kernel.
func TestMountPassesCopyRangeContract(t *testing.T) {
	fstest.RunCopies(t, func(t *testing.T) fstest.Tree {
		s, _ := mountDrive(t, Options{})
		return fstest.Dir(s.Point())
	})
}

// cp copies a large file without reading or writing a block.
func TestCpReadsAndWritesNoBlocks(t *testing.T) {
	cp, err := exec.LookPath("cp")
	if err != nil {
		t.Skip("needs cp, of coreutils 9 or newer")
	}

	s, d := mountDrive(t, Options{})
	size := testenv.ByTier[int64](32<<20, 256<<20, 256<<20)
	f, err := os.Create(filepath.Join(s.Point(), "a"))
	if err != nil {
		t.Fatal(err)
	}

	piece := fstest.SeededBytes(1, 4<<20)
	for off := int64(0); off < size; off += int64(len(piece)) {
		if _, err := f.WriteAt(piece, off); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	writes, reads := d.Blocks.Counts()
	out, err := exec.Command(cp, "--reflink=auto",
		filepath.Join(s.Point(), "a"), filepath.Join(s.Point(), "b")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if w, r := d.Blocks.Counts(); w != writes || r != reads {
		t.Errorf("cp made %d writes and %d reads of blocks", w-writes, r-reads)
	}

	var st unix.Stat_t
	if err := unix.Stat(filepath.Join(s.Point(), "b"), &st); err != nil || st.Size != size || st.Blocks != size/512 {
		t.Errorf("%d bytes in %d blocks, %v", st.Size, st.Blocks, err)
	}

	got := make([]byte, len(piece))
	copied, err := os.Open(filepath.Join(s.Point(), "b"))
	if err != nil {
		t.Fatal(err)
	}
	defer copied.Close()
	if _, err := copied.ReadAt(got, size/2); err != nil || !bytes.Equal(got, piece) {
		t.Errorf("the copy has other bytes, %v", err)
	}
}

// errnoCase is a call and its expected error.
type errnoCase struct {
	name string
	call func(dir string) error
	want unix.Errno
	ext4 unix.Errno // 0 if ext4 returns the same; it supports more calls and has higher limits
}

// noErrno is the error number of a successful call.
const noErrno = unix.Errno(1 << 16)

// withOpenFile opens a file of 10,000 bytes in dir and calls fn with its descriptor.
func withOpenFile(dir, name string, flags int, fn func(fd int) error) error {
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, make([]byte, 10000), 0o644); err != nil {
		return err
	}
	fd, err := unix.Open(path, flags, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return fn(fd)
}

func fallocateCall(flags int, mode uint32, off, n int64) func(string) error {
	return func(dir string) error {
		return withOpenFile(dir, "f", flags, func(fd int) error { return unix.Fallocate(fd, mode, off, n) })
	}
}

func copyRangeCall(flags int, srcOffset, dstOffset int64, n, copyFlags int) func(string) error {
	return func(dir string) error {
		return withOpenFile(dir, "f", flags, func(fd int) error {
			_, err := unix.CopyFileRange(fd, &srcOffset, fd, &dstOffset, n, copyFlags)
			return err
		})
	}
}

const (
	keepSize  = unix.FALLOC_FL_KEEP_SIZE
	punchHole = unix.FALLOC_FL_PUNCH_HOLE
	zeroRange = unix.FALLOC_FL_ZERO_RANGE
)

var errnoCases = []errnoCase{
	{"allocate nothing", fallocateCall(unix.O_RDWR, 0, 0, 0), unix.EINVAL, 0},
	{"allocate less than nothing", fallocateCall(unix.O_RDWR, 0, 0, -1), unix.EINVAL, 0},
	{"allocate before the start", fallocateCall(unix.O_RDWR, 0, -1, 10), unix.EINVAL, 0},
	{"allocate beyond all offsets", fallocateCall(unix.O_RDWR, 0, 1<<62, 1<<62), unix.EFBIG, 0},
	{"allocate beyond the largest file", fallocateCall(unix.O_RDWR, 0, 1<<60, 4096), unix.EFBIG, 0},
	{"punch beyond the largest file", fallocateCall(unix.O_RDWR, punchHole|keepSize, 1<<60, 4096), unix.EFBIG, 0},
	{"allocate read-only", fallocateCall(unix.O_RDONLY, 0, 0, 10), unix.EBADF, 0},
	{"punch read-only", fallocateCall(unix.O_RDONLY, punchHole|keepSize, 0, 10), unix.EBADF, 0},
	{"punch and grow", fallocateCall(unix.O_RDWR, punchHole, 0, 10), unix.EOPNOTSUPP, 0},
	{"punch and zero", fallocateCall(unix.O_RDWR, punchHole|zeroRange|keepSize, 0, 10), unix.EOPNOTSUPP, 0},
	{"an unknown mode", fallocateCall(unix.O_RDWR, 0x8000, 0, 10), unix.EOPNOTSUPP, 0},
	{"collapse", fallocateCall(unix.O_RDWR, unix.FALLOC_FL_COLLAPSE_RANGE, 0, 4096), unix.EOPNOTSUPP, noErrno},
	{"insert", fallocateCall(unix.O_RDWR, unix.FALLOC_FL_INSERT_RANGE, 4096, 4096), unix.EOPNOTSUPP, noErrno},
	{
		"collapse less than a block", fallocateCall(unix.O_RDWR, unix.FALLOC_FL_COLLAPSE_RANGE, 1, 100),
		unix.EOPNOTSUPP, unix.EINVAL,
	},
	{"append and punch", fallocateCall(unix.O_WRONLY|unix.O_APPEND, punchHole|keepSize, 0, 4096), noErrno, 0},
	{"append and allocate", fallocateCall(unix.O_WRONLY|unix.O_APPEND, 0, 0, 20000), noErrno, 0},
	{"copy with flags", copyRangeCall(unix.O_RDWR, 0, 5000, 100, 1), unix.EINVAL, 0},
	{"copy onto itself", copyRangeCall(unix.O_RDWR, 0, 50, 100, 0), unix.EINVAL, 0},
	{"copy read-only", copyRangeCall(unix.O_RDONLY, 0, 5000, 100, 0), unix.EBADF, 0},
	{"copy write-only", copyRangeCall(unix.O_WRONLY, 0, 5000, 100, 0), unix.EBADF, 0},
	{"copy to an appending file", copyRangeCall(unix.O_RDWR|unix.O_APPEND, 0, 5000, 100, 0), unix.EBADF, 0},
	{"copy beyond the largest file", copyRangeCall(unix.O_RDWR, 0, 1<<60, 100, 0), unix.EFBIG, 0},
	{"copy from beyond the end", copyRangeCall(unix.O_RDWR, 10000, 20000, 100, 0), noErrno, 0},
	{"copy within", copyRangeCall(unix.O_RDWR, 0, 5000, 100, 0), noErrno, 0},
	{"allocate a directory", func(dir string) error {
		fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return unix.Fallocate(fd, 0, 0, 10)
	}, unix.EBADF, 0},
	{"allocate a pipe", func(dir string) error {
		path := filepath.Join(dir, "pipe")
		if err := unix.Mkfifo(path, 0o644); err != nil {
			return err
		}
		fd, err := unix.Open(path, unix.O_RDWR, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return unix.Fallocate(fd, 0, 0, 10)
	}, unix.ESPIPE, 0},
}

// TestFallocateAndCopyRangeReturnExpectedErrnos checks the error numbers of calls with ranges, and compares them with
// those of ext4.
func TestFallocateAndCopyRangeReturnExpectedErrnos(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	checkErrnoCases(t, s.Point(), func(tc errnoCase) unix.Errno { return tc.want })

	hostDir := t.TempDir()
	var st unix.Statfs_t
	if err := unix.Statfs(hostDir, &st); err != nil || st.Type != unix.EXT4_SUPER_MAGIC {
		t.Logf("%s is not on ext4: no comparison", hostDir)
		return
	}
	checkErrnoCases(t, hostDir, func(tc errnoCase) unix.Errno {
		if tc.ext4 != 0 {
			return tc.ext4
		}
		return tc.want
	})
}

func checkErrnoCases(t *testing.T, root string, want func(errnoCase) unix.Errno) {
	for i, tc := range errnoCases {
		dir := filepath.Join(root, string(rune('a'+i)))
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		err := tc.call(dir)
		got := noErrno
		if err != nil && !errors.As(err, &got) {
			t.Errorf("%s: %v", tc.name, err)
		}
		if got != want(tc) {
			t.Errorf("%s in %s: %v, want %v", tc.name, root, err, want(tc))
		}
	}
}

// A file loses its setuid bit when an unprivileged user punches, zeroes, allocates or copies to a range of it.
func TestRangeCallsRemoveSetuid(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	s, d := mountDrive(t, Options{})
	const copyRangeMode = 1 << 31
	for i, mode := range []uint32{0, keepSize, punchHole | keepSize, zeroRange, copyRangeMode} {
		name := string(rune('a' + i))
		ino := writeFile(t, d.FS, name, "data")
		path := filepath.Join(s.Point(), name)
		if err := unix.Chmod(path, 0o6777); err != nil {
			t.Fatal(err)
		}

		fd, err := unix.Open(path, unix.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}

		runAsNobody(t, func() error {
			if mode != copyRangeMode {
				return unix.Fallocate(fd, mode, 0, 2)
			}
			var srcOffset, dstOffset int64 = 0, 2
			_, err := unix.CopyFileRange(fd, &srcOffset, fd, &dstOffset, 2, 0)
			return err
		})

		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil || st.Mode&0o7777 != 0o777 {
			t.Errorf("mode %#x of inode %d: %#o, %v", mode, ino, st.Mode&0o7777, err)
		}
		unix.Close(fd)
	}
}

// runAsNobody calls fn on a thread of another user. The thread ends with the call.
func runAsNobody(t *testing.T, fn func() error) {
	t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		_, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, 65534, 65534, 65534)
		if errno != 0 {
			done <- errno
			return
		}
		done <- fn()
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}
