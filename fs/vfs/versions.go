package vfs

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// keepsVersion reports whether the trash shall keep the contents that a truncation of n to size 0 removes. A program
// that empties a file through a handle with which it has written is reusing a journal or a scratch file. And if the
// drive has no room for such contents a second time, the save would only have to wait until they are dropped.
func (f *FS) keepsVersion(n *node, h *handle) bool {
	if (h != nil && h.wrote.Load()) || f.o.Versions == nil || !f.o.Versions() {
		return false
	}
	var st meta.Inode
	var keep meta.Keep
	err := f.newest(func(v meta.View) (err error) {
		if st, err = v.Stat(n.ino); err == nil {
			keep, err = v.KeepOf(st)
		}
		return err
	})
	if err != nil || keep == 0 {
		return false
	}
	return f.o.Room == nil || !f.o.Room.Scarce(st.Layout, roomFor(int64(st.Blocks)*blockstore.Size))
}

// burstMax is the number of saves in a burst that are worth a flush each. Of a longer loop, the trash gets only the
// contents that the delayed flushes commit anyway.
const burstMax = 32

// burst counts the saves of a file that have followed each other within delayAfter.
type burst struct {
	count int
	last  time.Time
}

// add counts a save, and returns its number in the burst.
func (b *burst) add(now time.Time) int {
	if now.Sub(b.last) > delayAfter {
		b.count = 0
	}
	b.count++
	b.last = now
	return b.count
}

// flushLastSave carries out the delayed flush of n now, because the log can keep only contents that it has. The caller
// holds node.turn.
func (f *FS) flushLastSave(ctx context.Context, n *node) {
	if n.saves.add(f.o.Now()) > burstMax {
		return
	}
	var fl *writeback.Flush
	f.lockNode(n)
	if n.file.Recorded() && !n.file.Failing() {
		fl = n.file.Take(writeback.How{})
	}
	f.unlockNode(n)
	if fl != nil {
		_ = f.runFlush(ctx, n, fl) // the truncation deals with the bytes of a failed flush
	}
}
