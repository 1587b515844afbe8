package fuse

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// The byte that a program changes through its map is in a hole. The cases differ in how its page got into the cache.
func TestDirtyMappedPageIsNotReportedAsHole(t *testing.T) {
	const dirtyOffset, size = 3000, 1 << 30
	s, _ := mountDrive(t, Options{})
	writeOnes := func(f *os.File, off int64, length int) error {
		_, err := f.WriteAt(bytes.Repeat([]byte{1}, length), off)
		return err
	}
	growFile := func(f *os.File) error { return writeOnes(f, size-1, 1) }

	for _, tc := range []struct {
		name    string
		prepare func(*os.File) error
	}{
		{"by the map", func(f *os.File) error { return f.Truncate(size) }},
		{"as the last page", func(f *os.File) error {
			err := writeOnes(f, 0, 300)
			_, readErr := f.ReadAt(make([]byte, 1), 0)
			return cmp.Or(err, readErr, growFile(f))
		}},
		{"before a punch", func(f *os.File) error {
			return cmp.Or(growFile(f), writeOnes(f, 0, os.Getpagesize()),
				unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 2048, 1024))
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f, err := os.Create(filepath.Join(s.Point(), tc.name))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if err := tc.prepare(f); err != nil {
				t.Fatal(err)
			}

			fd := int(f.Fd())
			page, err := unix.Mmap(fd, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Munmap(page)
			// A page fault in Go code would hold up the collector, and so the server in this process.
			if _, err := unix.Getrandom(page[dirtyOffset:dirtyOffset+8], 0); err != nil {
				t.Fatal(err)
			}

			if offset, err := unix.Seek(fd, dirtyOffset, unix.SEEK_DATA); err != nil || offset != dirtyOffset {
				t.Errorf("data begins at %d, %v", offset, err)
			}
			if offset, err := unix.Seek(fd, dirtyOffset, unix.SEEK_HOLE); err != nil || offset <= dirtyOffset ||
				offset > size/2 {
				t.Errorf("the hole begins at %d, %v", offset, err)
			}
			var st unix.Stat_t
			if err := unix.Fstat(fd, &st); err != nil || st.Blocks == 0 || st.Blocks*512 > size/2 {
				t.Errorf("%d blocks, %v", st.Blocks, err)
			}
		})
	}
}
