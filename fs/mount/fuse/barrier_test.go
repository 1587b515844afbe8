//go:build linux

package fuse

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/lease"
	"dfs/fs/coherence"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/clock"
)

// blockingLookupDriver is a driver whose look-ups wait until the test lets them go on.
type blockingLookupDriver struct {
	*coherence.Driver
	arrived, proceed chan struct{}
}

func (d blockingLookupDriver) Hold(exclusive bool, dirs ...meta.Ino) func() {
	release := d.Driver.Hold(exclusive, dirs...)
	clock.Wake(d.arrived)
	<-d.proceed
	return release
}

// The kernel enters the names of a listing only after a look-up of the first one. The lease is lost in between.
func TestListingAcrossLeaseLossLeavesNoStaleNames(t *testing.T) {
	mounttest.NeedFUSE(t)
	for _, noExpiry := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		must := func(err error) {
			t.Helper()
			if err != nil {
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
		driver := blockingLookupDriver{coherence.NewDriver(0, coherence.Options{
			Views:  func(uint64) (meta.View, error) { return d.Meta.At(0) },
			Acked:  func(lease.LogIndexSet) {},
			Rejoin: func() { clock.Wake(rejoined) },
			Now:    clock.Boot,
		}), make(chan struct{}, 1), make(chan struct{})}
		unblockLookup := sync.OnceFunc(func() { close(driver.proceed) })
		defer unblockLookup()
		fs := d.NewPlainFSOn(d.Meta, d.Blocks, driver, vfs.Options{})

		s, err := Mount(ctx, t.TempDir(), fs, Options{NoExpiry: noExpiry})
		must(err)
		driver.Attach(s, s.CanExpire(), nil)
		driver.SetLease(clock.Boot() + time.Hour)
		running.Go(func() { _ = s.Run(ctx) })
		running.Go(func() { _ = driver.Run(ctx) })

		var programs sync.WaitGroup
		programs.Go(func() { _, _ = os.Lstat(filepath.Join(s.Point(), names[0].Name)) })
		<-driver.arrived
		dir, err := unix.Open(s.Point(), unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		must(err)
		defer unix.Close(dir)
		programs.Go(func() { _, _ = unix.Getdents(dir, make([]byte, 4096)) })
		waitUntil(t, "the listing", func() bool {
			return (&listingFixture{server: s}).countRequests("readdirplus") > 0
		})

		driver.SetLease(0)
		<-rejoined
		must(d.FS.Unlink(ctx, meta.Root, names[1].Name))
		driver.SetLease(clock.Boot() + time.Hour)
		unblockLookup()
		programs.Wait()

		if fd, err := unix.Openat(dir, names[1].Name, unix.O_PATH|unix.O_CLOEXEC, 0); err != unix.ENOENT {
			unix.Close(fd)
			t.Errorf("without expiry %v: the open of a removed name returned %v", noExpiry, err)
		}
	}
}

// blockingReadDriver is a driver whose reads of one file wait until the test lets them go on.
type blockingReadDriver struct {
	*coherence.Driver
	file             meta.Ino
	arrived, proceed chan struct{}
}

func (d blockingReadDriver) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if o == coherence.Bytes(d.file) {
		clock.Wake(d.arrived)
		<-d.proceed
	}
	return d.Driver.Read(ctx, o, fn)
}

// A reply with a new mtime makes the kernel wait for a page that a read has locked. The lease is lost meanwhile.
func TestReplyDelayedByLockedPageLeavesNoStaleNames(t *testing.T) {
	mounttest.NeedFUSE(t)
	t.Run("listing", func(t *testing.T) {
		checkRequestBehindLockedPage(t, Options{}, func(dir int, _ string) {
			_, _ = unix.Getdents(dir, make([]byte, 4096))
		})
	})
	t.Run("look-up", func(t *testing.T) {
		checkRequestBehindLockedPage(t, Options{NoExpiry: true}, func(dir int, name string) {
			_ = unix.Fstatat(dir, name, new(unix.Stat_t), 0)
		})
	})
}

// checkRequestBehindLockedPage reads a file by its first name, and calls sendRequest with its second name, which
// it then removes.
func checkRequestBehindLockedPage(t *testing.T, opts Options, sendRequest func(dir int, name string)) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	d := fstest.NewDrive(t, vfs.Options{})
	ino := writeFile(t, d.FS, "a", "x")
	_, err := d.FS.Link(ctx, ino, meta.Root, "b", nil)
	must(err)
	h, err := d.FS.Opendir(ctx, meta.Root)
	must(err)
	names, err := d.FS.Readdir(ctx, h, 0, 2, false, nil)
	must(err)

	rejoined := make(chan struct{}, 1)
	driver := blockingReadDriver{coherence.NewDriver(0, coherence.Options{
		Views:  func(uint64) (meta.View, error) { return d.Meta.At(0) },
		Acked:  func(lease.LogIndexSet) {},
		Rejoin: func() { clock.Wake(rejoined) },
		Now:    clock.Boot,
	}), ino, make(chan struct{}, 1), make(chan struct{})}

	s, err := Mount(ctx, t.TempDir(), d.NewPlainFSOn(d.Meta, d.Blocks, driver, vfs.Options{}), opts)
	must(err)
	driver.Attach(s, s.CanExpire(), nil)
	driver.SetLease(clock.Boot() + time.Hour)
	running.Go(func() { _ = s.Run(ctx) })
	running.Go(func() { _ = driver.Run(ctx) })

	dir, err := unix.Open(s.Point(), unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	must(err)
	defer unix.Close(dir)
	file, err := unix.Openat(dir, names[0].Name, unix.O_CLOEXEC, 0)
	must(err)
	defer unix.Close(file)
	unblockRead := sync.OnceFunc(func() { close(driver.proceed) })
	defer unblockRead()

	var programs sync.WaitGroup
	programs.Go(func() { _, _ = unix.Read(file, make([]byte, 1)) })
	<-driver.arrived

	_, err = d.FS.Setattr(ctx, ino, meta.SetAttr{Mask: meta.SetMtime, Mtime: 1, Time: 1})
	must(err)
	var answered atomic.Bool
	programs.Go(func() {
		sendRequest(dir, names[1].Name)
		answered.Store(true)
	})

	waitUntil(t, "the reply", func() bool {
		var st unix.Statx_t
		must(unix.Statx(file, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_MTIME, &st))
		return st.Mtime.Sec == 0 || answered.Load()
	})

	driver.SetLease(0)
	<-rejoined
	must(d.FS.Unlink(ctx, meta.Root, names[1].Name))
	driver.SetLease(clock.Boot() + time.Hour)
	must(unix.Fstat(dir, new(unix.Stat_t))) // waits at the gate
	unblockRead()
	programs.Wait()

	if fd, err := unix.Openat(dir, names[1].Name, unix.O_PATH|unix.O_CLOEXEC, 0); err != unix.ENOENT {
		unix.Close(fd)
		t.Errorf("the open of a removed name returned %v", err)
	}
}
