package meta

import (
	"cmp"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A shadow is a hidden file with the pieces that one file had in one snapshot, and has lost since.
//
// Each record of a map stores bornAfter: the number of the newest snapshot at the time when a program wrote its bytes.
// Snapshots with higher numbers see the record. When a program overwrites or deletes a piece that a snapshot sees, the
// record moves to a shadow. So the map of a file in snapshot s consists of the records born before s, both in the live
// file and in its shadows from s on. Shadows have ordinary maps, so all background work covers them.

// shadowIndexEntry leads from a file and a snapshot to their shadow.
type shadowIndexEntry struct {
	file   Ino
	number uint64 // of the newest snapshot that sees the shadow's records
	ino    Ino    // of the shadow
	index  uint64 // of the log entry that created the shadow
}

func shadowPrefix(file Ino) []byte               { return appendUint64(keyPrefix('Y'), uint64(file)) }
func shadowKey(file Ino, snapshot uint64) []byte { return appendUint64(shadowPrefix(file), snapshot) }

func decodeShadow(k, b []byte) (shadowIndexEntry, error) {
	d := wire.NewReader(b)
	s := shadowIndexEntry{
		file:   Ino(uint64At(k, 2)),
		number: uint64At(k, 10),
		ino:    shadowSlot.inoOf(Ino(d.Uint())),
		index:  d.Uint(),
	}
	return s, wrapCorrupt("shadow", d.Done())
}

// shadowsFrom returns the shadows that a file has for the given snapshot and for all later ones.
func shadowsFrom(r stateReader, file Ino, snapshot uint64) (list []Ino, err error) {
	err = scan(r, shadowPrefix(file), shadowKey(file, snapshot), func(k, b []byte) (more bool, err error) {
		s, err := decodeShadow(k, b)
		list = append(list, s.ino)
		return true, err
	})
	return list, err
}

// Shadows returns all shadows of a file, even if the file is gone.
func (v *StateView) Shadows(file Ino) ([]Ino, error) { return shadowsFrom(v.r, file, 0) }

// AllShadows returns, in order, up to limit shadows after the given inode.
func (v *StateView) AllShadows(after Ino, limit int) ([]Ino, error) {
	list, err := v.scanInos(keyPrefix('i'), inodeKey(max(after, shadowSlot.inoOf(0))+1), 2, limit)
	return slices.DeleteFunc(list, func(i Ino) bool { return !i.IsShadow() }), err
}

// EachShadow calls fn for the shadows with numbers in [from, to), in order.
func (v *StateView) EachShadow(from, to Ino, fn func(Inode)) error {
	return scan(v.r, keyPrefix('i'), inodeKey(max(from, shadowSlot.inoOf(0))),
		func(k, b []byte) (more bool, err error) {
			ino := Ino(uint64At(k, 2))
			if ino >= to || !ino.IsShadow() {
				return false, nil
			}
			n, err := decodeInode(ino, b)
			if err == nil {
				fn(n)
			}
			return true, err
		})
}

// loadShadow returns the shadow of a file for the snapshot with the given number, or nil if there is none.
func (a *opApplier) loadShadow(file Ino, snapshot uint64) (*loadedInode, error) {
	k := shadowKey(file, snapshot)
	b, exists, err := a.tx.Get(k)
	if err != nil || !exists {
		return nil, err
	}
	entry, err := decodeShadow(k, b)
	if err != nil {
		return nil, err
	}
	shadow, err := a.loadAnyInode(entry.ino)
	if err == nil && shadow == nil {
		err = wrapCorrupt("shadow", fault.New("shadow", fault.NotExist, "inode %d", entry.ino))
	}
	return shadow, err
}

// newShadow creates an empty shadow of a file for the snapshot with the given number.
func (a *opApplier) newShadow(file Ino, snapshot uint64, layout placement.Layout) (*loadedInode, error) {
	inoNumber, err := a.allocIno()
	if err != nil {
		return nil, err
	}
	shadow := &loadedInode{
		Inode: Inode{
			Ino:    shadowSlot.inoOf(inoNumber),
			Type:   File,
			Nlink:  1,
			Parent: file,
			Layout: layout,
		},
		dirty: true,
	}
	a.inodes = append(a.inodes, shadow)
	a.history.bytesWritten += 2 * keyBytes
	return shadow, a.tx.Set(shadowKey(file, snapshot), appendUints(nil, uint64(inoNumber), a.proposal.Index))
}

// moveToShadow adds rec, which was just dropped from a map, to a file's shadow for a snapshot. If there is no such
// shadow, it creates one with the given layout. The record counts as shared from now on, because a sweep seeks an
// unshared extent only in the file that it was written for.
func (a *opApplier) moveToShadow(file Ino, snapshot uint64, layout placement.Layout, rec extentRecord) error {
	shadow, err := a.loadShadow(file, snapshot)
	if err == nil && shadow == nil {
		shadow, err = a.newShadow(file, snapshot, layout)
	}
	if err == nil && !rec.shared {
		rec.shared, err = true, a.addRefs(rec.Span, rec.holders())
	}
	if err == nil && rec.lagsBehind(shadow.Layout) {
		err = a.noteLag(rec.toleratedFailures(), false)
	}
	if err != nil {
		return err
	}

	shadow.Size = max(shadow.Size, rec.End())
	a.history.bytesWritten += (2 + len(rec.holders())) * keyBytes
	a.change.Added = append(a.change.Added, InodeExtentPair{shadow.Ino, rec.Extent})
	return a.addRecord(shadow, rec)
}

// isSeenBySnapshot reports whether a snapshot may see rec, so that its blocks must be kept. It is false for inline
// bytes, because the history of their inode keeps them.
func (a *opApplier) isSeenBySnapshot(rec extentRecord) (bool, error) {
	info, err := a.history.loadSnapshotInfo()
	return rec.Inline == "" && rec.bornAfter < info.newestNumber, err
}

// shadowIfSeen moves a piece that a program has removed from n's map to a shadow, if a snapshot sees it. If moved is
// false, the caller must free its blocks.
func (a *opApplier) shadowIfSeen(n *loadedInode, rec extentRecord) (moved bool, err error) {
	a.potentialWrites += 1 + len(rec.holders())
	if moved, err = a.isSeenBySnapshot(rec); err != nil || !moved {
		return false, err
	}
	return true, a.moveToShadow(n.Ino, a.history.snapshotInfo.newestNumber, n.Layout, rec)
}

// shadowOrFree moves a piece that a program has removed from n's map to a shadow, or frees its blocks if no snapshot
// sees it.
func (a *opApplier) shadowOrFree(n *loadedInode, rec extentRecord) error {
	if moved, err := a.shadowIfSeen(n, rec); err != nil || moved {
		return err
	}
	return a.freeBlocks(rec.toFreedSpan())
}

// addShortened adds rec to n's map with a lower Tail. A snapshot that sees rec still needs the bytes that the new Tail
// hides. In that case the last block gets two records of its own: one with the old Tail in the shadow, and one with the
// new Tail in the live map.
func (a *opApplier) addShortened(n *loadedInode, rec extentRecord, tail uint16) error {
	seen, err := a.isSeenBySnapshot(rec)
	if err != nil {
		return err
	}
	if seen {
		at := rec.End() - blockstore.Size
		if front, ok := rec.Clip(rec.Off, at); ok {
			if err := a.addRecord(n, rec.withExtent(front)); err != nil {
				return err
			}
		}

		last, _ := rec.Clip(at, rec.End())
		rec = rec.withExtent(last)
		if err := cmp.Or(a.shadowOrFree(n, rec), a.addRefs(rec.Span, rec.holders())); err != nil {
			return err
		}
		rec.bornAfter = a.history.snapshotInfo.newestNumber
		rec.shared = true
	}

	rec.Tail = tail
	return a.addRecord(n, rec)
}

// recordAgeComparer compares the ages of the records of one file. Two records have the same age if the same snapshots
// see them. Only such records may be joined.
type recordAgeComparer struct {
	r         stateReader
	inShadow  bool       // the file is a shadow
	snapshots []Snapshot // read from r on first use
	loaded    bool
}

// differInAge reports whether two records differ in age. In a shadow they also differ if their truncGen does, because a
// truncation may have doomed only one of them in some snapshots.
func (c *recordAgeComparer) differInAge(x, y extentRecord) (_ bool, err error) {
	if c.inShadow && x.truncGen != y.truncGen {
		return true, nil
	}
	if x.bornAfter == y.bornAfter {
		return false, nil
	}
	if !c.loaded {
		c.snapshots, err = readSnapshots(c.r)
		c.loaded = true
	}
	return slices.ContainsFunc(c.snapshots, func(s Snapshot) bool {
		return (x.bornAfter < s.Number) != (y.bornAfter < s.Number)
	}), err
}

// AgeBoundaries returns the offsets in [off, off+n) at which a file's piece is of another age than the piece before it.
// A ReplaceExtents divides the records of its new extents there.
func (v *StateView) AgeBoundaries(ino Ino, off, n int64) ([]int64, error) {
	return v.ageBoundaries(recordAgeComparer{r: v.r, inShadow: ino.IsShadow()}, ino, off, n)
}

// FarAgeBoundaries returns those of the AgeBoundaries that far states cause.
func (v *StateView) FarAgeBoundaries(ino Ino, off, n int64) ([]int64, error) {
	farStates, err := readSnapshots(v.r)
	if farStates = slices.DeleteFunc(farStates, func(s Snapshot) bool {
		return !s.isFarState()
	}); err != nil || len(farStates) == 0 {
		return nil, err
	}
	return v.ageBoundaries(recordAgeComparer{snapshots: farStates, loaded: true}, ino, off, n)
}

func (v *StateView) ageBoundaries(ages recordAgeComparer, ino Ino, off, n int64) (boundaries []int64, err error) {
	var last *extentRecord
	err = scan(v.r, extentPrefix(ino), extentKey(ino, off+1), func(k, b []byte) (more bool, err error) {
		rec, err := decodeRecord(int64(uint64At(k, 10)), b)
		differs := false
		if err == nil && last != nil {
			differs, err = ages.differInAge(*last, rec)
		}
		last = &rec
		if differs {
			boundaries = append(boundaries, rec.Off)
		}
		return rec.End() < off+n, err
	})
	return boundaries, err
}

// replacementRecords returns the records for e, a new extent of a ReplaceExtents. old begins with the first record that
// e replaces. The new records keep the goal and the age of the old ones, so e is divided wherever these differ in age.
func (c *recordAgeComparer) replacementRecords(
	n *loadedInode, e extent.Extent, old []extentRecord,
) (list []extentRecord, err error) {
	first := old[0]
	add := func(from, to int64) {
		part, _ := e.Clip(from, to)
		rec := extentRecord{Extent: part, truncGen: n.TruncGen, goal: first.goal, bornAfter: first.bornAfter}
		if c.inShadow {
			rec.truncGen = first.truncGen
		}
		list = append(list, rec)
	}

	for _, rec := range old[1:] {
		if rec.Off >= e.End() {
			break
		}
		if differs, err := c.differInAge(first, rec); err != nil {
			return nil, err
		} else if differs {
			add(first.Off, rec.Off)
			first = rec
		}
	}
	add(first.Off, e.End())
	return list, nil
}
