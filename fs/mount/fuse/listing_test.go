//go:build linux

package fuse

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// listingFixture is a directory on a mount whose kernel caches all replies.
type listingFixture struct {
	*testing.T
	server   *Server
	remoteFS *vfs.FS
	dir      meta.Ino
	now      *atomic.Int64 // the clock of the daemon
}

func newListingFixture(t *testing.T) *listingFixture {
	now := new(atomic.Int64)
	// On new kernels, an expiry of names would also drop the listings.
	s, remoteFS := mountCachedWithClock(t, Options{NoExpiry: true}, func() time.Duration {
		return time.Duration(now.Load())
	})
	if !s.raw.cachesListings {
		t.Skip("Linux 6.9 to 6.13 cache no listings")
	}
	e, err := remoteFS.Mkdir(context.Background(), fstest.CurrentUser, meta.Root, "d", 0o755, nil)
	if err != nil {
		t.Fatal(err)
	}
	return &listingFixture{t, s, remoteFS, e.Inode.Ino, now}
}

// changeEntries adds and removes a name, unless it is empty, and sets the directory's mtime back. The kernel gets no
// notify.
func (l *listingFixture) changeEntries(add, remove string) {
	l.Helper()
	ctx := context.Background()
	var errs [3]error
	if add != "" {
		_, errs[0] = l.remoteFS.Symlink(ctx, fstest.CurrentUser, l.dir, add, "target", nil)
	}
	if remove != "" {
		errs[1] = l.remoteFS.Unlink(ctx, l.dir, remove)
	}
	_, errs[2] = l.remoteFS.Setattr(ctx, l.dir, meta.SetAttr{Mask: meta.SetMtime, Mtime: 1e9})
	if err := errors.Join(errs[:]...); err != nil {
		l.Fatal(err)
	}
}

// notifyKernel does what coherence.Driver does after a change of the directory.
func (l *listingFixture) notifyKernel() {
	l.Helper()
	if !l.server.InvalAttrNow(l.dir) {
		if err := l.server.InvalInode(l.dir, -1, 0); err != nil {
			l.Fatal(err)
		}
	}
}

func (l *listingFixture) openDir() *os.File {
	l.Helper()
	f, err := os.Open(filepath.Join(l.server.Point(), "d"))
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() { f.Close() })
	return f
}

// closeDir returns when the daemon knows of the close, which the kernel reports in the background.
func (l *listingFixture) closeDir(f *os.File) {
	l.Helper()
	f.Close()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		if claim := l.server.raw.listings.Claim(l.dir); claim != nil {
			claim.Close()
			return
		}
		if time.Now().After(deadline) {
			l.Fatal("the directory stays open")
		}
	}
}

func (l *listingFixture) countRequests(kind string) (n uint64) {
	for _, k := range l.server.RequestStats().Kinds {
		if k.Name == kind {
			n += k.Count()
		}
	}
	return n
}

// expectListing lists f from its start.
func (l *listingFixture) expectListing(f *os.File, fromCache bool, want ...string) {
	l.Helper()
	before := l.countRequests("readdirplus")
	_, err := f.Seek(0, io.SeekStart)
	got, readErr := f.Readdirnames(0)
	slices.Sort(got)
	if !slices.Equal(got, want) || err != nil || readErr != nil {
		l.Fatalf("the listing is %q, want %q: %v, %v", got, want, err, readErr)
	}
	if requests := l.countRequests("readdirplus") - before; fromCache != (requests == 0) {
		l.Fatalf("the listing %q took %d requests", want, requests)
	}
}

func TestOpenKeepsOnlyTheCurrentListing(t *testing.T) {
	l := newListingFixture(t)
	l.changeEntries("a", "")
	for _, fromCache := range []bool{false, true, true} {
		f := l.openDir()
		l.expectListing(f, fromCache, "a")
		l.closeDir(f)
	}

	l.changeEntries("b", "a")
	l.notifyKernel()
	f := l.openDir()
	l.expectListing(f, false, "b")
	second := l.openDir()
	l.expectListing(second, false, "b")
	l.expectListing(f, true, "b")
}

// A listing from the cache would leave a walk with one look-up for each name.
func TestCachedListingExpiresWithItsNames(t *testing.T) {
	l := newListingFixture(t)
	l.changeEntries("a", "")
	for range 2 {
		f := l.openDir()
		l.expectListing(f, false, "a")
		l.closeDir(f)
		l.now.Add(int64(coherence.NameValidity))
	}
}

func TestNotifyDropsTheListingOfAnOpenDirectory(t *testing.T) {
	l := newListingFixture(t)
	l.changeEntries("a", "")
	f := l.openDir()
	l.expectListing(f, false, "a")

	l.changeEntries("b", "a")
	l.expectListing(f, true, "a")

	l.notifyKernel()
	l.expectListing(f, false, "b")
	l.changeEntries("c", "b") // as if the last listing had come from the state before the notified change
	l.expectListing(f, false, "c")
}

// As for NFS, a listing continues through another handle, after its last entry was removed. With 126 short names the
// cached listing fills exactly one page of 4 KiB.
func TestListingContinuesAfterARemovedEntry(t *testing.T) {
	l := newListingFixture(t)
	for i := range 127 {
		l.changeEntries(fmt.Sprint(i), "")
	}

	const direntSize = 24 // the size of each entry in the buffer
	buf := make([]byte, 8192)
	f := l.openDir()
	if n, err := unix.Getdents(int(f.Fd()), buf); n < 3*direntSize {
		t.Fatal(n, err)
	}
	if _, err := f.Readdirnames(0); err != nil {
		t.Fatal(err)
	}

	thirdEntry := buf[2*direntSize:]
	nextOffset := int64(binary.NativeEndian.Uint64(thirdEntry[8:]))
	l.changeEntries("", unix.ByteSliceToString(thirdEntry[19:]))
	l.notifyKernel()
	l.closeDir(f)

	f = l.openDir()
	if all, err := f.Readdirnames(0); len(all) != 126 {
		t.Fatal(len(all), err)
	}
	l.closeDir(f)

	f = l.openDir()
	if _, err := unix.Seek(int(f.Fd()), nextOffset, io.SeekStart); err != nil {
		t.Fatal(err)
	}
	if rest, err := f.Readdirnames(0); len(rest) != 126 {
		t.Fatalf("%d names follow the removed one: %v", len(rest), err)
	}
}

// The kernel would list an open directory from its cache even after the connection has ended.
func TestListingsExpireWhenTheConnectionEnds(t *testing.T) {
	l := newListingFixture(t)
	l.changeEntries("a", "")
	f := l.openDir()
	l.expectListing(f, false, "a")
	l.expectListing(f, true, "a")

	_, err := f.Seek(0, io.SeekStart)
	if err = errors.Join(err, l.server.Unmount()); err != nil {
		t.Fatal(err)
	}
	if names, err := f.Readdirnames(0); err == nil {
		t.Errorf("%q after the end of the connection", names)
	}
}

// The guard can only expire the listings in its set, so a directory that does not fit must not be cached.
func TestDirectoryWithoutRoomInTheGuardIsNotCached(t *testing.T) {
	l := newListingFixture(t)
	l.changeEntries("a", "")
	l.closeDir(l.openDir())
	for i := range l.server.raw.kernelCachedDirs {
		if !l.server.raw.kernelCachedDirs[i].CompareAndSwap(0, 1<<39) {
			t.Fatal("a closed directory is still in the set")
		}
	}

	f := l.openDir()
	l.expectListing(f, false, "a")
	l.expectListing(f, false, "a")
}

// A kernel that keeps a listing although an open tells it not to is never allowed to cache one.
func TestFaultyKernelsCacheNoListings(t *testing.T) {
	for minor, want := range map[uint32]bool{39: true, 40: false, 41: false, 42: true} {
		r := newRawFS(nil)
		r.cachesListings = dropsAtOpen(minor)
		if got := r.claimListing(meta.Root) != nil; got != want {
			t.Errorf("protocol 7.%d: cached is %v", minor, got)
		}
	}
}

func TestKernelCachesSymlinkTargets(t *testing.T) {
	l := newListingFixture(t)
	l.changeEntries("a", "")
	for range 3 {
		if target, err := os.Readlink(filepath.Join(l.server.Point(), "d", "a")); target != "target" {
			t.Fatal(target, err)
		}
	}
	if n := l.countRequests("readlink"); n != 1 {
		t.Errorf("%d requests", n)
	}
}
