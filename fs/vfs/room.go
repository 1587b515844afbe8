package vfs

import (
	"context"

	"dfs/blockstore/placement"
)

// Many programs ignore the result of close. So a write fails if the drive is known to have no room for it.

// Room tells from the peers' reports whether they can store bytes. Peers that are away never make the drive full.
type Room interface {
	// Scarce reports whether the peers may be too full for so many more bytes. It does not wait.
	Scarce(w placement.Layout, bytes int64) bool
	// AwaitReports waits a moment if recent writes, which the reports may still lack, decide whether they are.
	AwaitReports(ctx context.Context, w placement.Layout, bytes int64)
	// AwaitRoom returns fault.NoSpace if they are too full, and the trash does not give way.
	AwaitRoom(ctx context.Context, w placement.Layout, bytes int64) error
}

// roomFor returns the room that a write needs, with the blocks that it fills in part and the record of its extent. All
// small writes need the same, so that they get the same answer.
func roomFor(size int64) int64 {
	const grain, overhead = 4 << 10, 8 << 10
	return (size+grain-1)/grain*grain + overhead
}

// needRoom returns fault.NoSpace if the drive has no room for a write to n. off may be AtEnd.
func (f *FS) needRoom(ctx context.Context, n *node, off, size int64) error {
	n.mu.Lock()
	earlier, refused := n.file.Cost(), n.file.WaitsForRoom()
	n.mu.Unlock()
	if !refused && !f.shortage.some.Load() {
		return nil
	}
	w, need := f.layoutOf(n.ino), roomFor(size)
	if !refused && !f.o.Room.Scarce(w, earlier+need) {
		return nil
	}
	st, err := f.localAttrs(ctx, n)
	if err != nil {
		return asStale(err)
	}
	if off == AtEnd {
		off = st.Size
	}
	if !refused && (f.inlines(max(st.Size, off+size), w) || f.trashMakesRoom(ctx, w, earlier+need)) {
		return nil
	}
	if earlier > 0 { // accepted bytes get the remaining room first
		if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil {
			return err
		}
	}
	f.awaitQueue(ctx)
	f.o.Room.AwaitReports(ctx, w, need)
	return f.o.Room.AwaitRoom(ctx, w, need)
}

// The trash may give less room than its size, because stores keep scattered dead bytes. So no write counts on the last
// part of that room: one in doubtedShare of the drive, and at most doubtedMax bytes.
const doubtedShare, doubtedMax = 4, 1 << 30

// trashMakesRoom is the quick path for a drive that only its trash fills. Only WithoutTrash counts the bytes in flight,
// and only ShownSpace knows whether a snapshot holds the files that were just removed.
func (f *FS) trashMakesRoom(ctx context.Context, w placement.Layout, bytes int64) bool {
	ample := func(s placement.Space) bool { return s.Writable-min(s.Total/doubtedShare, doubtedMax) >= bytes }
	return ample(f.o.WithoutTrash(w)) && ample(f.o.ShownSpace(ctx, w)) && f.o.Room.AwaitRoom(ctx, w, bytes) == nil
}

// stillNoRoom reports whether n waits for room, and even the trash seems too small for its bytes.
func (f *FS) stillNoRoom(n *node) bool {
	n.mu.Lock()
	bytes, refused := n.file.Cost(), n.file.WaitsForRoom()
	n.mu.Unlock()
	return refused && f.o.WithoutTrash(f.layoutOf(n.ino)).Writable < bytes
}

type probeKey struct{}

// IsProbe reports whether a call of Blocks.Write repeats one that has found the drive full, with little hope. It must
// not wait for room, because a recall, a snapshot or a stop may be waiting for it.
func IsProbe(ctx context.Context) bool { return ctx.Value(probeKey{}) != nil }

func asProbe(ctx context.Context) context.Context { return context.WithValue(ctx, probeKey{}, true) }
