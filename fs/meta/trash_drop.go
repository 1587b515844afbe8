package meta

import (
	"cmp"
	"time"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// DropTrash drops entries of the trash. An inode that has neither a name nor an entry left becomes an orphan. The op
// skips entries that are gone, and some fallbacks (see isKeptAsFallback). It is bounded: repeat it while Result.More is
// true.
type DropTrash struct {
	Keys   []TrashKey // at most ListMax
	Cause  TrashDropCause
	Time   Time
	Uptime time.Duration // raises TrashState.Uptime; only from the leader
	Seen   uint64        // unless it is 0, the op skips files that were written after this log index
}

// TrashDropCause says why entries leave the trash. The numbers are sent.
type TrashDropCause uint8

const (
	Emptied   TrashDropCause = iota // by a user
	Expired                         // their retention is over
	OverLimit                       // the trash is too large
	GaveWay                         // space is short
)

func (DropTrash) kind() *opDescriptor { return dropTrashOp }

var dropTrashOp = registerOp(opSpec[DropTrash]{
	number:   62,
	name:     "drop trash",
	OpTraits: upkeepTraits,
	sender:   users,
	userMay:  (*opApplier).mayDropTrash,
	fields: func(f *wire.FieldCodec, o *DropTrash) {
		wire.List(f, &o.Keys, ListMax, func(k *TrashKey) { trashKeyFields(f, k) })
		wire.Byte(f, &o.Cause)
		wire.Ints(f, &o.Time)
		wire.Ints(f, &o.Uptime)
		if f.More(o.Seen != 0) { // since level.Programs
			wire.Uints(f, &o.Seen)
		}
	},
	apply: (*opApplier).dropTrash,
})

func (a *opApplier) dropTrash(op DropTrash) (Result, error) {
	trash, err := a.trashState()
	if err != nil {
		return Result{}, err
	}

	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil {
		return Result{}, err
	}

	trash.Uptime = max(trash.Uptime, op.Uptime)
	if err := a.prefetchTrashEntries(op.Keys); err != nil {
		return Result{}, err
	}

	bytes := 0
	dropped := droppedNamesByDir{}
	gaps := gapsByDir{}
	for _, key := range op.Keys {
		e, n, err := a.loadTrashEntry(key)
		if err != nil {
			return Result{}, err
		}

		// The sender has chosen the keys on an older state. So the op skips an entry that is gone, that was written
		// after op.Seen, or that was prolonged after it had expired.
		if n == nil || (op.Seen != 0 && n.DataGen > op.Seen) || (op.Cause == Expired && e.Key != key) {
			continue
		}

		bytes += n.storedBytes()
		if bytes > opBytesMax {
			return Result{More: true}, cmp.Or(dropped.write(a), gaps.write(a))
		}

		stays, cost, err := a.isKeptAsFallback(e, op.Cause)
		if err != nil {
			return Result{}, err
		}
		bytes += cost
		if stays {
			bytes -= n.storedBytes() // otherwise a repeated op might never get past the skipped entries
			continue
		}

		gaps.add(e, &n.Inode)
		countBytes, err := dropped.add(a, e, &n.Inode)
		bytes += countBytes
		if err != nil {
			return Result{}, err
		}

		// Writes that wait for space take DroppedAt as progress.
		freesBlocks := n.trashBlocks() > 0 && n.trash.entries == 1 && !n.isAllInline()
		if freesBlocks || formatLevel < level.Cooperation {
			trash.DroppedAt = op.Time
		}
		switch op.Cause {
		case OverLimit:
			trash.OverLimitAt = op.Time
		case GaveWay:
			trash.GaveWayAt = op.Time
		}

		err = a.takeFromTrash(n, e)
		if err == nil && n.IsOrphan() {
			// Losing its last name has changed the inode, so it had no name at its last change (see NamelessSince).
			namelessSince := n.Changed
			if e.isOverwritten() {
				namelessSince = 1 // it never had a name, so its room need not wait for absent mounts
			}
			err = a.tx.Set(orphanKey(n.Ino), appendUint64(appendUint64(nil, a.proposal.Index), namelessSince))
		}
		if err != nil {
			return Result{}, err
		}
	}
	return Result{}, cmp.Or(dropped.write(a), gaps.write(a))
}

// mayDropTrash reports whether a peer with the role User may propose op. It may only empty entries, and none whose file
// and directory both belong to root.
func (a *opApplier) mayDropTrash(op DropTrash) (bool, error) {
	for _, key := range op.Keys {
		if e, n, err := a.loadTrashEntry(key); err != nil || (n != nil && n.UID == 0 && e.DirUID == 0) {
			return false, err
		}
	}
	return op.Cause == Emptied && op.Uptime == 0, nil
}
