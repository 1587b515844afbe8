package vfs

import (
	"context"
	"sync"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

const (
	recentMax  = 4096            // limit on the files with an entry of their own; the others share recent.all
	recentLife = 5 * time.Second // peers sync within a second by themselves
	sweepEvery = recentLife / 50 // shortest time between two searches for old entries
)

// recentUnsynced remembers where the unsynced extents of recently committed files are. Before such a file is renamed
// over another file, these extents are synced.
type recentUnsynced struct {
	mu    sync.Mutex
	files map[meta.Ino]unsyncedAt
	all   unsyncedAt // of files without an entry
	swept time.Time
}

type unsyncedAt struct {
	at    []placement.Location
	since uint64 // see Syncer.Moment
	until time.Time
}

func (r *recentUnsynced) note(ino meta.Ino, at []placement.Location, since uint64, now time.Time) {
	if len(at) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	v := unsyncedAt{at, since, now.Add(recentLife)}
	if old := r.files[ino]; old.until.After(now) {
		v.at, v.since = writeback.Union(old.at, at), writeback.Earlier(old.since, since)
	}
	if len(r.files) >= recentMax && now.Sub(r.swept) >= sweepEvery {
		r.sweepLocked(now)
	}
	if len(r.files) < recentMax {
		r.files[ino] = v
		return
	}
	r.all = unsyncedAt{writeback.Union(r.all.at, at), writeback.Earlier(r.all.since, since), v.until}
}

// forget removes ino after its extents were synced.
func (r *recentUnsynced) forget(ino meta.Ino) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.files, ino)
}

func (r *recentUnsynced) sweepLocked(now time.Time) {
	r.swept = now
	for ino, v := range r.files {
		if !v.until.After(now) {
			delete(r.files, ino)
		}
	}
}

// of returns where unsynced bytes of ino may be, and since when.
func (r *recentUnsynced) of(ino meta.Ino, now time.Time) (at []placement.Location, since uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.files[ino]; v.until.After(now) {
		at, since = v.at, v.since
	}
	if r.all.until.After(now) {
		at, since = writeback.Union(at, r.all.at), writeback.Earlier(since, r.all.since)
	}
	return at, since
}

// noteUnsynced records the extents that a flush has left unsynced.
func (f *FS) noteUnsynced(ino meta.Ino, left writeback.Unsynced) {
	if left.Since != 0 {
		f.recent.note(ino, left.At, left.Since, f.o.Now())
	}
}

// markUnsynced records that peers have unsynced bytes of n.
func (f *FS) markUnsynced(n *node, at []placement.Location, since uint64) {
	if len(at) == 0 {
		return
	}
	n.mu.Lock()
	n.file.LeaveUnsynced(writeback.Unsynced{At: at, Since: since})
	f.recordFile(n)
	n.mu.Unlock()
	f.recent.note(n.ino, at, since, f.o.Now()) // after LeaveUnsynced: see syncAll
}

// unsyncedSince returns the moment since which peers may have unsynced bytes of n, or 0. It also consults f.recent,
// because the file may have been closed and opened again. here and commits are the results of n.file.Unsynced.
func (f *FS) unsyncedSince(n *node) (since uint64, here writeback.Unsynced, commits uint64) {
	_, since = f.recent.of(n.ino, f.o.Now())
	n.mu.Lock()
	defer n.mu.Unlock()
	here, commits = n.file.Unsynced()
	return writeback.Earlier(since, here.Since), here, commits
}

// syncRecent syncs what this mount has written to ino lately.
func (f *FS) syncRecent(ctx context.Context, ino meta.Ino) error {
	if n := f.files.pinExisting(ino); n != nil {
		defer f.files.unpin(n)
		if n.unflushed() {
			if err := f.flushNode(ctx, n, flushOptions{sync: true}); err != nil {
				return err
			}
		}
	}
	at, since := f.recent.of(ino, f.o.Now())
	if len(at) == 0 {
		return nil
	}
	o, err := f.sync(ctx, at, since)
	if err != nil {
		return err
	}
	return f.checkLost(ctx, ino, o)
}
