package locking_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
)

// fakePageCache is a kernel with at most one dirty page, which it writes back through a handle.
type fakePageCache struct {
	t      *testing.T
	fs     *vfs.FS
	handle vfs.Handle
	gate   chan struct{} // if not nil, write-backs wait until it is closed

	mu         sync.Mutex
	dirty      string
	unmapped   bool
	lookups    int
	writeBacks int
}

func newFakePageCache(t *testing.T, fs *vfs.FS, h vfs.Handle) *fakePageCache {
	cache := &fakePageCache{t: t, fs: fs, handle: h}
	fs.Locks().SetPageCache(cache)
	return cache
}

func (c *fakePageCache) MayMapForWriting(uint32, meta.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lookups++
	return !c.unmapped
}

func (c *fakePageCache) WriteBack(meta.Ino) {
	if c.gate != nil {
		<-c.gate
	}
	c.mu.Lock()
	text := c.dirty
	c.dirty = ""
	c.writeBacks++
	c.mu.Unlock()

	if _, err := c.fs.WriteMapped(bg, c.handle, 0, []byte(text), false); err != nil {
		c.t.Errorf("write-back: %v", err)
	}
}

func (c *fakePageCache) store(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dirty = text
}

func (c *fakePageCache) unmap() {
	c.WriteBack(0)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unmapped = true
}

func wantContent(t *testing.T, fs *vfs.FS, ino meta.Ino, want string) {
	t.Helper()
	if got := readContent(t, fs, ino); got != want {
		t.Errorf("the other mount reads %q, want %q", got, want)
	}
}

func TestTiedReservationPublishesMappedPagesAtItsEnd(t *testing.T) {
	for name, end := range map[string]func(*vfs.FS, meta.Ino, vfs.Handle) error{
		"recall":    func(fs *vfs.FS, ino meta.Ino, _ vfs.Handle) error { return fs.Locks().Recall(bg, ino) },
		"last lock": func(fs *vfs.FS, _ meta.Ino, h vfs.Handle) error { return fs.Locks().UnlockOnClose(bg, h, 1) },
		"stop": func(fs *vfs.FS, _ meta.Ino, _ vfs.Handle) error {
			fs.Locks().StopPostponingPages(bg)
			return nil
		},
		"idle": func(*vfs.FS, meta.Ino, vfs.Handle) error {
			time.Sleep(2 * time.Second)
			return nil
		},
	} {
		for _, unmaps := range []bool{false, true} {
			runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
				ino, _, b := openReservedFile(t, mounts, "f")
				cache := newFakePageCache(t, mounts.B, b)
				cache.store("1")
				must(t, mounts.B.Locks().Unlock(bg, b, exclusiveRange(1, 1, 2)))
				if cache.lookups+cache.writeBacks > 0 {
					t.Errorf("%s: the unlock has not postponed its work", name)
				}
				if unmaps {
					cache.unmap()
				}

				must(t, end(mounts.B, ino, b))

				if isReserved(t, mounts, ino) {
					t.Errorf("%s: the reservation has not ended", name)
				}
				if got := readContent(t, mounts.A, ino); got != "1" {
					t.Errorf("%s, unmapped: %v: the other mount reads %q", name, unmaps, got)
				}
			})
		}
	}
}

func TestEarnedReservationPostponesNoMappedPages(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, _, b := mounts.OpenOnBoth(t, "f")
		cache := newFakePageCache(t, mounts.B, b)
		earnReservation(t, mounts.B, b, exclusiveLock(1))
		must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(1), false, nil))
		cache.store("1")

		must(t, mounts.B.Locks().Unlock(bg, b, exclusiveLock(1)))

		if !isReserved(t, mounts, ino) {
			t.Error("the file is not reserved")
		}
		wantContent(t, mounts.A, ino, "1")
	})
}

func TestStoppedPostponementLastsUntilResumed(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		resume := mounts.B.Locks().StopPostponingPages(bg)
		ino, _, b := openReservedFile(t, mounts, "f")
		cache := newFakePageCache(t, mounts.B, b)
		cache.store("1")
		must(t, mounts.B.Locks().Lock(bg, b, rangeLock(1, 1, 2, false), false, nil))
		wantContent(t, mounts.A, ino, "1")

		resume()
		cache.store("2")
		must(t, mounts.B.Locks().Unlock(bg, b, exclusiveRange(1, 0, 1)))
		wantContent(t, mounts.A, ino, "1")
	})
}

func TestUnlockKeepsPagesThatNeedNoWriteBack(t *testing.T) {
	for _, c := range []struct {
		name             string
		mode             vfs.OpenMode
		shared, unmapped bool
		wantLookups      int
	}{
		{name: "not mapped", mode: readWrite, unmapped: true, wantLookups: 1},
		{name: "shared lock", mode: readWrite, shared: true},
		{name: "open only for writing", mode: vfs.OpenMode{Write: true}},
	} {
		fs := vfstest.NewMountPair(t).A
		ino, created := createFile(t, fs, "f")
		fs.Release(created)
		opened, err := fs.Open(bg, ino, c.mode)
		must(t, err)
		cache := newFakePageCache(t, fs, opened.Handle)
		cache.unmapped = c.unmapped
		l := rangeLock(1, 10, 20, !c.shared)
		must(t, fs.Locks().Lock(bg, opened.Handle, l, false, nil))

		must(t, fs.Locks().Unlock(bg, opened.Handle, l))

		if cache.writeBacks != 0 || cache.lookups != c.wantLookups {
			t.Errorf("%s: got %d write-backs and %d lookups, want 0 and %d",
				c.name, cache.writeBacks, cache.lookups, c.wantLookups)
		}
	}
}

func TestUnlockKeepsPagesOfDatabaseMap(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	createFile(t, mounts.A, "db")
	_, h := createFile(t, mounts.A, "db-shm")
	cache := newFakePageCache(t, mounts.A, h)
	must(t, mounts.A.Locks().Lock(bg, h, presenceLock(sharedLock(1)), false, nil))
	must(t, mounts.A.Locks().Lock(bg, h, exclusiveRange(1, 120, 121), false, nil))

	must(t, mounts.A.Locks().Unlock(bg, h, exclusiveRange(1, 120, 121)))

	if cache.lookups+cache.writeBacks > 0 {
		t.Errorf("got %d lookups and %d write-backs, want none", cache.lookups, cache.writeBacks)
	}
}

func TestReleaseReturnsBeforeWriteBackButKeepsLock(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		ino, _, mapped := mounts.OpenOnBoth(t, "f")
		locked, err := mounts.B.Open(bg, ino, vfs.OpenMode{Read: true})
		must(t, err)
		must(t, mounts.B.Locks().Lock(bg, locked.Handle, exclusiveFlock(1), false, nil))
		cache := newFakePageCache(t, mounts.B, mapped)
		cache.gate = make(chan struct{})
		cache.store("1")

		before := time.Now()
		mounts.B.Release(locked.Handle)
		synctest.Wait()

		if waited := time.Since(before); waited > 0 { // on the fake clock
			t.Errorf("the release has waited for %v", waited)
		}
		if hasNoLocks(mounts, t, ino) {
			t.Error("the lock has ended before the write-back")
		}
		ctx, cancel := context.WithTimeout(bg, time.Second)
		defer cancel()
		if mounts.B.PrepareHandover(ctx) == nil {
			t.Error("a reload does not wait for the write-back")
		}

		close(cache.gate)
		must(t, mounts.B.Locks().AwaitUnlocks(bg))
		if !hasNoLocks(mounts, t, ino) {
			t.Error("the lock has not ended")
		}
		wantContent(t, mounts.A, ino, "1")
	})
}
