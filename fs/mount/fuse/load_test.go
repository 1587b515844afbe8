//go:build linux

package fuse

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/mount/load"
)

func TestLoadHasTheBytesThatWereMoved(t *testing.T) {
	const size = 100_000
	s, _ := mountDrive(t, Options{})
	path := filepath.Join(s.Point(), "file")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := s.SampleLoad(t.Context())
	check(err)

	check(os.WriteFile(path, make([]byte, size), 0o644))
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECT, 0)
	check(err)
	defer unix.Close(fd)
	_, err = unix.Read(fd, make([]byte, 2*size))
	check(err)

	sample, err := s.SampleLoad(t.Context())
	check(err)
	var own load.Counts
	for caller, counts := range sample.Counts {
		if int(caller.UID) == os.Getuid() {
			own = own.Plus(counts)
		}
	}
	if own.Read != size || own.Written != size || own.Operations < 4 {
		t.Errorf("got %+v, want %d bytes read and written", own, size)
	}
}
