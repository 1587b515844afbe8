package meta

import "dfs/net/wire"

// TrimTruncated drops the doomed records of a file: those that a long truncation has hidden but left in the map
// (file_truncate.go). One op drops a limited number of them; repeat it while Result.More is true.
type TrimTruncated struct{ Ino Ino }

func (TrimTruncated) kind() *opDescriptor { return trimTruncatedOp }

var trimTruncatedOp = registerOp(opSpec[TrimTruncated]{
	number:   10,
	name:     "trim",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *TrimTruncated) { wire.Uints(f, &o.Ino) },
	apply:    (*opApplier).trimTruncated,
})

func (a *opApplier) trimTruncated(op TrimTruncated) (Result, error) {
	n, err := a.loadInode(op.Ino)
	if err != nil || n == nil || n.truncationsLeft == 0 {
		return Result{}, err
	}
	a.resultInode = n
	if err := a.dropDoomedBatch(n); err != nil {
		return Result{}, err
	}
	a.touch(n)
	return Result{More: n.truncationsLeft > 0}, nil
}

// trimScanMax is the most records that one TrimTruncated reads.
const trimScanMax = 4 * DropMax

// dropDoomedBatch drops as many doomed records of n as one op may, and stores where the next op must go on. At the end
// of the map it deletes the file's pending truncations instead.
func (a *opApplier) dropDoomedBatch(n *loadedInode) error {
	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil || len(truncations) == 0 {
		return err
	}

	// The scan begins at the lowest truncation, or where the last op has stopped.
	off := truncations[0].from
	for _, t := range truncations {
		off = min(off, t.from)
	}
	if b, ok, err := a.tx.Get(truncationKey(n.Ino, 0)); err != nil {
		return err
	} else if ok {
		d := wire.NewReader(b)
		off = max(off, d.Int())
		if err := d.Done(); err != nil {
			return wrapCorrupt("truncation", err)
		}
	}

	limit, err := a.history.dropLimit()
	if err != nil {
		return err
	}

	var toDrop []extentRecord
	examined := 0
	more := false
	err = scanRecords(a.tx, &n.Inode, off, func(rec extentRecord) bool {
		if more = len(toDrop) >= limit || examined >= trimScanMax; more {
			return false
		}
		examined++
		off = rec.End()
		if truncations.isDoomed(rec) {
			toDrop = append(toDrop, rec)
		}
		return true
	})
	if err != nil {
		return err
	}

	for _, rec := range toDrop {
		if err := a.dropDoomed(n, rec); err != nil {
			return err
		}
		if err := a.shadowOrFree(n, rec); err != nil {
			return err
		}
	}

	if more {
		return a.tx.Set(truncationKey(n.Ino, 0), wire.AppendInt(nil, off))
	}

	// The scan has reached the end of the map, so no truncation has doomed records left.
	n.truncationsLeft = 0
	n.blocksTooHigh = false
	n.dirty = true
	keys, _, err := a.firstKeys(truncationPrefix(n.Ino), nil, func([]byte) bool { return true })
	return a.deleteAll(keys, err)
}
