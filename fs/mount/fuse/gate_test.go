//go:build linux

package fuse

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/lease"
	"dfs/fs/coherence"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
)

// slowLookups is a driver whose look-ups wait until the test lets them go on.
type slowLookups struct {
	*coherence.Driver
	arrived, proceed chan struct{}
}

func (s slowLookups) Hold(exclusive bool, dirs ...meta.Ino) func() {
	end := s.Driver.Hold(exclusive, dirs...)
	clock.Wake(s.arrived)
	<-s.proceed
	return end
}

// The kernel enters the names of a listing only after a look-up of the first one. The lease is lost in between.
func TestNamesOfALateListingAreNotUsed(t *testing.T) {
	needsFuse(t)
	for _, old := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		must := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		d := fstest.NewDrive(t, vfs.Options{})
		writeFile(t, d.FS, "a", "")
		writeFile(t, d.FS, "b", "")
		h, err := d.FS.Opendir(ctx, meta.Root)
		must(err)
		names, err := d.FS.Readdir(ctx, h, 0, 2, false, nil)
		must(err)

		rejoined := make(chan struct{}, 1)
		driver := slowLookups{coherence.NewDriver(0, coherence.Options{
			Views: func(uint64) (meta.View, error) { return d.Meta.At(0) },
			Acked: func(lease.Seen) {}, Rejoin: func() { clock.Wake(rejoined) }, Now: clock.Boot,
		}), make(chan struct{}, 1), make(chan struct{})}
		proceed := sync.OnceFunc(func() { close(driver.proceed) })
		defer proceed()
		fs := vfs.New(d.Meta, d.Blocks, driver, vfs.Options{Session: d.Meta.Session()})
		s, err := Mount(ctx, t.TempDir(), fs, Options{NoExpiry: old})
		must(err)
		driver.Attach(s, s.CanExpire(), nil)
		driver.Leased(clock.Boot() + time.Hour)
		running.Go(func() { _ = s.Run(ctx) })
		running.Go(func() { _ = driver.Run(ctx) })

		var programs sync.WaitGroup
		programs.Go(func() { _, _ = os.Lstat(filepath.Join(s.Point(), names[0].Name)) })
		<-driver.arrived
		dir, err := unix.Open(s.Point(), unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		must(err)
		defer unix.Close(dir)
		programs.Go(func() { _, _ = unix.Getdents(dir, make([]byte, 4096)) })
		until(t, "the listing", func() bool { return (&listed{s: s}).requests("readdirplus") > 0 })
		driver.Leased(0)
		<-rejoined
		must(d.FS.Unlink(ctx, meta.Root, names[1].Name))
		driver.Leased(clock.Boot() + time.Hour)
		proceed()
		programs.Wait()
		if fd, err := unix.Openat(dir, names[1].Name, unix.O_PATH|unix.O_CLOEXEC, 0); err != unix.ENOENT {
			unix.Close(fd)
			t.Errorf("without expiry %v: the open of a removed name returned %v", old, err)
		}
	}
}
