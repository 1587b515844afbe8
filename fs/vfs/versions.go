package vfs

import (
	"context"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// keepsVersion reports whether the trash shall keep the contents that a truncation of n to size 0 removes. It does not
// in a burst of saves, without a retention time, or if the version would take room that is short.
func (f *FS) keepsVersion(ctx context.Context, n *node) bool {
	// On a nearly full drive even a save in a burst needs its version, because the save may fail.
	if f.hasWriteBack(n) && !f.saveBursts.admit(n.ino, f.opts.Now()) && !f.isNearlyFull(n.ino) {
		return false
	}

	var st meta.Inode
	var retention meta.TrashRetention
	err := f.withNewest(func(v meta.View) (err error) {
		if st, err = v.Stat(n.ino); err == nil {
			retention, err = v.RetentionOf(st)
		}
		return err
	})
	if err != nil || retention == 0 {
		return false
	}

	need := roomForWrite(int64(st.Blocks) * blockstore.Size)
	scarce := func() bool { return f.opts.Room.IsScarce(ctx, st.Layout, need) }
	// A large text gets no fallback. Without room for both texts, the save would only wait until the version is
	// dropped.
	if st.Size > meta.FallbackMax {
		return !f.opts.Cramped() && (!scarce() || f.opts.WithoutTrash(st.Layout).Writable >= need)
	}

	if !f.opts.Cramped() {
		return true
	}
	// The disks of the metadata are nearly full. Only saves that may fail are worth their last room. Tiny files that
	// are rewritten often get no version, because no shortage of blocks would stop a loop of such saves.
	recentlyRewritten := time.Duration(f.now()-st.ContentsBegan()).Abs() < time.Minute
	return scarce() && !(recentlyRewritten && f.fitsInline(st.Size, st.Layout))
}

// In a new directory a save needs no round trip, so a loop can make thousands in a second. A version of each would
// double the work of the log.
const (
	burstMax             = 12          // saves at the start of a burst that leave a version each
	burstVersionInterval = time.Second // between the later versions
)

// saveBurst counts the saves of a file that have followed each other within flushDelay.
type saveBurst struct {
	ino                       meta.Ino
	count                     int
	lastSaveAt, lastVersionAt time.Time
}

// saveBursts has the latest burst of each file, in a slot that its inode number selects. Bursts outlast the nodes,
// which may be forgotten between two saves. Files that share a slot only get more versions.
type saveBursts struct {
	mu    sync.Mutex
	slots [256]saveBurst
}

// admit counts a save, and reports whether it shall leave a version.
func (s *saveBursts) admit(ino meta.Ino, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &s.slots[ino%meta.Ino(len(s.slots))]
	if b.ino != ino || now.Sub(b.lastSaveAt).Abs() > flushDelay {
		*b = saveBurst{ino: ino}
	}

	b.count++
	b.lastSaveAt = now
	if b.count > burstMax && now.Sub(b.lastVersionAt) < burstVersionInterval {
		return false
	}
	b.lastVersionAt = now
	return true
}

// flushLastSave carries out the delayed flush of n now, because the log can keep only contents that it has. The caller
// holds node.flushLock.
func (f *FS) flushLastSave(ctx context.Context, n *node) {
	var fl *writeback.Flush
	f.lockNode(n)
	if n.file.Recorded() && !n.file.Failing() {
		fl = n.file.TakeFlush(writeback.FlushOptions{})
	}
	f.unlockNode(n)
	if fl != nil {
		_ = f.runFlush(ctx, n, fl) // the truncation deals with the bytes of a failed flush
	}
}
