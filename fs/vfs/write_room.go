package vfs

import (
	"context"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Many programs ignore the result of close. So a write fails if the drive is known to have no room for it. Only a save
// in place (saves.go) may exceed that room: it gets an overdraft, which the stores take from an allowance that they
// keep free.

// RoomChecker tells from the peers' reports whether they can store bytes. Peers that are away never make the drive
// full. The room includes the overdraft of the context (blockstore.WithOverdraft).
type RoomChecker interface {
	// IsScarce reports whether the peers may be too full for the given further bytes. It does not wait.
	IsScarce(ctx context.Context, w placement.Layout, bytes int64) bool
	// AwaitReports waits a moment for newer reports, if recent writes that they may still lack decide whether the bytes
	// fit.
	AwaitReports(ctx context.Context, w placement.Layout, bytes int64)
	// AwaitRoom returns fault.NoSpace if the peers are too full for the bytes, even after the trash was asked for room.
	AwaitRoom(ctx context.Context, w placement.Layout, bytes int64) error
}

// roomForWrite returns the room that a write of size bytes needs on the drive. That includes the blocks that it fills
// in part, and the record of its extent. All small writes need the same, so that they get the same answer.
func roomForWrite(size int64) int64 {
	const overhead = 8 << 10
	return roundToDiskBlocks(size) + overhead
}

// roundToDiskBlocks rounds a size up to the blocks of a local disk.
func roundToDiskBlocks(size int64) int64 {
	const grain = 4 << 10
	return (size + grain - 1) / grain * grain
}

// roomClaims counts the room of writes to a nearly full drive that are in no buffer yet. A write adds its own claim
// before it reads the others, so that no two writes count on the same room.
type roomClaims struct {
	grantedBytes, waitingBytes atomic.Int64  // of the writes that have got room, and of those that wait for it
	grantsAfterWait            atomic.Uint64 // counts the writes that got room after a wait
}

// acceptedBytes returns the room that this mount's accepted writes still need. Stuck bytes do not count, or one large
// file would keep all small ones out.
func (f *FS) acceptedBytes() int64 {
	return f.roomClaims.grantedBytes.Load() + f.dirtyBytes.Load() - f.stuckBytes.Load()
}

// claimRoom claims room on the drive for a write through h, and returns the claimed bytes, or fault.NoSpace. off may be
// AtEnd. The claim is 0 if the drive is far from full. The caller must subtract it from roomClaims.grantedBytes once
// the bytes are in the buffer.
func (f *FS) claimRoom(ctx context.Context, h *openHandle, off, size int64) (claimed int64, err error) {
	n := h.node

	// The check is skipped unless some peer is nearly full, or the drive has refused this file before.
	refused := n.waitsForRoom()
	if !refused && !f.nearlyFull.anyPeer.Load() {
		return 0, nil
	}

	layout := f.layoutOf(n.ino)
	need := roomForWrite(size)
	hasRoom := func(ctx context.Context) bool { return !f.opts.Room.IsScarce(ctx, layout, f.claimedBytes()) }
	if !refused && f.roomClaims.grantIf(need, func() bool { return hasRoom(ctx) }) {
		return need, nil
	}

	st, err := f.localAttrs(ctx, n)
	if err != nil {
		return 0, asStale(err)
	}
	if off == AtEnd {
		off = st.Size
	}

	// Bytes that fit into the inode need no room on the peers.
	end := max(st.Size, off+size)
	if !refused && f.fitsInline(end, layout) {
		return 0, nil
	}

	overdraftCtx := ctx
	save := h.save.Load()
	if save != nil {
		// A store gives an overdraft only when its other room is used up. The accepted bytes of other files may count
		// on that room, so they are stored first.
		f.flushOthers(ctx, func(o *node) bool { return f.saves.get(o.ino) == nil })
		overdraftCtx = blockstore.WithOverdraft(ctx, save.overdraftBytes(end))
	}
	fits := func() bool { return hasRoom(overdraftCtx) || f.trashMakesRoom(overdraftCtx, layout, f.claimedBytes()) }
	if refused || !f.roomClaims.grantIf(need, fits) {
		if err := f.awaitRoom(overdraftCtx, n, layout, need); err != nil {
			return 0, err
		}
	}

	if save != nil {
		save.admittedEnd.Store(max(end, save.admittedEnd.Load()))
	}
	return need, nil
}

// claimedBytes is acceptedBytes with the room of the writes that wait.
func (f *FS) claimedBytes() int64 { return f.roomClaims.waitingBytes.Load() + f.acceptedBytes() }

// grantIf adds need to the granted bytes, and reports whether fits returns true then. If not, it takes them off again.
func (c *roomClaims) grantIf(need int64, fits func() bool) bool {
	c.grantedBytes.Add(need)
	if fits() {
		return true
	}
	c.grantedBytes.Add(-need)
	return false
}

// awaitRoom stores the accepted bytes of all files, and then claims the room for a write to n if some is left. It
// begins again only if another write has got room meanwhile.
func (f *FS) awaitRoom(ctx context.Context, n *node, layout placement.Layout, need int64) error {
	claims := &f.roomClaims
	claims.waitingBytes.Add(need)
	defer claims.waitingBytes.Add(-need)
	flushCtx := blockstore.WithOverdraft(ctx, 0) // each flush decides on its own overdraft

	for {
		grantsBefore := claims.grantsAfterWait.Load()
		unbuffered := claims.grantedBytes.Load()

		// Once the accepted bytes are stored, the peers' reports show the true room.
		if n.hasUnflushed() {
			if err := f.flushNode(flushCtx, n, flushOptions{skipRelease: true}); err != nil {
				return err
			}
		}
		f.flushOthers(flushCtx, func(o *node) bool { return o != n })
		f.awaitQueuedOps(ctx)
		f.opts.Room.AwaitReports(ctx, layout, need+unbuffered)
		if err := f.opts.Room.AwaitRoom(ctx, layout, need); err != nil {
			return err
		}

		fits := func() bool {
			// While room is scarce, only one of the waiting writes may pass in each round. None may if writes were
			// still on their way into a buffer, because the flushes above have missed them.
			if f.opts.Room.IsScarce(ctx, layout, f.acceptedBytes()) {
				return unbuffered == 0 && claims.grantsAfterWait.CompareAndSwap(grantsBefore, grantsBefore+1)
			}
			claims.grantsAfterWait.Add(1)
			return true
		}

		if claims.grantIf(need, fits) {
			return nil
		}
		if !clock.Sleep(ctx, statePoll) {
			return fault.WrapKind("wait for room", fault.KindOfContext(ctx), ctx.Err())
		}
	}
}

// flushOthers flushes the files that shouldFlush selects, except those whose last flush failed.
func (f *FS) flushOthers(ctx context.Context, shouldFlush func(*node) bool) {
	for _, n := range f.files.pinAll() {
		n.mu.Lock()
		due := n.file.Cost() > 0 && !n.file.Failing()
		n.mu.Unlock()
		if due && shouldFlush(n) {
			_ = f.flushNode(ctx, n, flushOptions{skipRelease: true}) // the file's own programs get the error
		}
		f.files.unpin(n)
	}
}

// The trash may give less room than its size, because stores keep scattered dead bytes. So no write counts on the last
// part of that room: one in trashMarginShare of the drive, and at most trashMarginMax bytes.
const trashMarginShare, trashMarginMax = 4, 1 << 30

// trashMakesRoom reports whether the bytes fit once the trash has given up its room. It spares a write the flushes of
// awaitRoom on a drive that only its trash fills. It asks for two estimates, because only WithoutTrash counts the bytes
// in flight, and only ShownSpace knows whether a snapshot holds the files that were just removed.
func (f *FS) trashMakesRoom(ctx context.Context, layout placement.Layout, bytes int64) bool {
	isEnough := func(s placement.DriveSpace) bool {
		return s.Writable-min(s.Total/trashMarginShare, trashMarginMax) >= bytes
	}
	return isEnough(f.opts.WithoutTrash(layout)) && isEnough(f.opts.ShownSpace(ctx, layout)) &&
		f.opts.Room.AwaitRoom(ctx, layout, bytes) == nil
}

// stillLacksRoom reports whether n waits for room, and even the trash seems too small for its bytes.
func (f *FS) stillLacksRoom(n *node) bool {
	n.mu.Lock()
	bytes := n.file.Cost()
	refused := n.file.WaitsForRoom()
	n.mu.Unlock()
	return refused && f.opts.WithoutTrash(f.layoutOf(n.ino)).Writable < bytes
}

type probeKey struct{}

// IsProbe reports whether ctx belongs to a probe: a call of BlockPool.Write that repeats one which has found the drive
// full, although no room is in sight. A probe must not wait for room, because a recall, a snapshot or a stop may be
// waiting for it.
func IsProbe(ctx context.Context) bool { return ctx.Value(probeKey{}) != nil }

// withProbe returns a context for which IsProbe is true.
func withProbe(ctx context.Context) context.Context {
	return context.WithValue(ctx, probeKey{}, true)
}
