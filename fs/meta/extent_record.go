package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/wire"
)

// extentRecord is one entry of a file's map, as the state stores it: a piece of an extent at an offset of the file.
type extentRecord struct {
	extent.Extent
	truncGen uint64                   // the file's TruncGen when the record was written
	goal     placement.RedundancyGoal // the replicas that the file's layout asked for then; see goalOf
	shared   bool                     // its blocks have reference counts (extent_refcounts.go)
	// bornAfter is the number of the newest snapshot when a program wrote the bytes, or 0 if there was none. Only later
	// snapshots see them (snapshot_shadows.go).
	bornAfter uint64
}

// A record stores four fields in one number. From the lowest bit up they are goal.Copies, shared, goal.Zones and
// bornAfter.
const (
	sharedBit      = 1 << 8
	zonesShift     = 9
	bornAfterShift = 17
)

// versionBit stores goal.Version in the same number as the Tail, since level.Everyday (far_keep_versions_near.go).
const versionBit = 1 << 16

// goalOf returns the goal that new records of a file get. Below level.Safety records cannot store a number of zones, so
// the goal then has 0, which asks for as many as possible.
func goalOf(r stateReader, file *Inode) (placement.RedundancyGoal, error) {
	g := file.Layout.Goal()
	if g.Zones == 0 {
		return g, nil
	}
	formatLevel, err := state.NewView(r).Level()
	if formatLevel < level.Safety {
		g.Zones = 0
	}
	return g, err
}

// newRecord returns the record, without its extent, for bytes that a program writes to n now.
func (a *opApplier) newRecord(n *loadedInode) (extentRecord, error) {
	goal, err := goalOf(a.tx, &n.Inode)
	if err != nil {
		return extentRecord{}, err
	}
	snapshots, err := a.history.loadSnapshotInfo()
	return extentRecord{truncGen: n.TruncGen, goal: goal, bornAfter: snapshots.newestNumber}, err
}

func (rec extentRecord) encode() []byte {
	copies := uint64(rec.goal.Copies) | uint64(rec.goal.Zones)<<zonesShift | rec.bornAfter<<bornAfterShift
	if rec.shared {
		copies |= sharedBit
	}
	tail := uint64(rec.Tail)
	if rec.goal.Version {
		tail |= versionBit
	}
	b := appendUints(nil, rec.truncGen, copies, tail)
	return rec.Location.Append(appendSpan(b, rec.Span))
}

// decodeRecord is the inverse of encode. end is the offset from the record's key, at which the piece ends.
func decodeRecord(end int64, b []byte) (extentRecord, error) {
	d := wire.NewReader(b)
	rec := extentRecord{truncGen: d.Uint()}
	copies := d.Uint()
	rec.goal = placement.RedundancyGoal{Copies: uint8(copies), Zones: uint8(copies >> zonesShift)}
	rec.shared = copies&sharedBit != 0
	rec.bornAfter = copies >> bornAfterShift
	tail := d.Uint()
	rec.Tail = uint16(tail)
	rec.goal.Version = tail&versionBit != 0
	rec.Span = readSpan(d)
	rec.Location = placement.ReadLocation(d)
	rec.Off = end - rec.Span.Bytes()
	return rec, wrapCorrupt("extent", d.Done())
}

// scanRecords calls fn for the records of n that end after off, in order, until fn returns false. It includes records
// that a truncation has doomed.
func scanRecords(r stateReader, n *Inode, off int64, fn func(extentRecord) bool) error {
	if (n.inline != "" && off < blockstore.Size && !fn(n.inlineRecord())) || n.isAllInline() {
		return nil
	}
	// An empty map needs no scan, which saves time in the first commit of each file. A shadow may have records although
	// it counts no blocks, because far-only records are not counted.
	if n.Blocks+n.doomedBlocks == 0 && n.truncationsLeft == 0 && !n.Ino.IsShadow() {
		return nil
	}
	return scan(r, extentPrefix(n.Ino), extentKey(n.Ino, off+1), func(k, v []byte) (more bool, err error) {
		rec, err := decodeRecord(int64(uint64At(k, 10)), v)
		return err == nil && fn(rec), err
	})
}

// addRecord adds rec to n's map and to the counters. No other record may overlap it. It changes no reference counts.
func (a *opApplier) addRecord(n *loadedInode, rec extentRecord) error {
	if remapped := a.change.Remapped; len(remapped) == 0 || remapped[len(remapped)-1] != n.Ino {
		a.change.Remapped = append(remapped, n.Ino)
	}
	if rec.Inline != "" {
		n.setInline(rec)
		return a.countRecord(n, rec, 1, nil)
	}
	return a.countRecord(n, rec, 1, a.tx.Set(extentKey(n.Ino, rec.End()), rec.encode()))
}

// dropRecord removes rec from n's map and from the counters. The caller must free its blocks.
func (a *opApplier) dropRecord(n *loadedInode, rec extentRecord) error {
	if rec.Inline != "" {
		n.inline = ""
		n.inlineSalt = 0
		n.inlineAge = 0
		return a.countRecord(n, rec, ^uint64(0), nil)
	}
	return a.countRecord(n, rec, ^uint64(0), a.tx.Delete(extentKey(n.Ino, rec.End())))
}

// dropDoomed is dropRecord for a doomed record, whose blocks usually count in n.doomedBlocks instead of n.Blocks.
func (a *opApplier) dropDoomed(n *loadedInode, rec extentRecord) error {
	// doomedBlocks lacks some blocks while blocksTooHigh is set. Those are still in n.Blocks.
	counted := min(n.doomedBlocks, uint64(rec.Span.Count))
	n.doomedBlocks -= counted
	n.Blocks += counted
	return a.dropRecord(n, rec)
}

// countRecord adds rec to the counts of n, of the drive and of the histogram. count is 1, or -1 as an unsigned number.
// err is that of the caller's write; if it is set, countRecord only returns it.
func (a *opApplier) countRecord(n *loadedInode, rec extentRecord, count uint64, err error) error {
	n.dirty = true
	if err != nil || rec.isFarOnly() {
		return err
	}
	c, err := a.editCounters()
	if err != nil {
		return err
	}

	blocks := count * uint64(rec.Span.Count)
	n.Blocks += blocks
	c.blocks += blocks
	c.extents += count
	a.counterDelta.add(rec, count)
	return nil
}

// checkExtents returns an error unless an op may add these extents to a map. They must be sorted and disjoint. Each
// must be inline, or replicated on at least one peer: only MakeStripe makes records of stripes.
func checkExtents(list []extent.Extent) error {
	if len(list) > CommitExtentsMax {
		return fault.New("extents", fault.TooBig, "%d extents", len(list))
	}
	if err := extent.Map(list).Check(); err != nil {
		return fault.WrapKind("extents", fault.Invalid, err)
	}

	for _, e := range list {
		if e.Inline != "" {
			continue
		}
		l := e.Location
		if l.Data != 1 || l.Parity != 0 {
			return fault.New("extents", fault.Unsupported, "layout %d+%d", l.Data, l.Parity)
		}

		// Only an encrypted extent has its length in its location, and the piece must lie within that.
		if last := e.Span.First + e.Span.Count; (l.IsSealed() &&
			(last > l.Blocks || l.Blocks > blockstore.MaxBlocks)) ||
			(!l.IsSealed() && l.Blocks != 0) {
			return fault.New("extents", fault.Invalid, "%v ends at %d of %d blocks", e.Span.Extent, last, l.Blocks)
		}
		if len(l.Peers) == 0 || len(sortPeers(slices.Clone(l.Peers))) != len(l.Peers) {
			return fault.New("extents", fault.Invalid, "%v has no peers, or a peer twice", e.Span.Extent)
		}
	}
	return nil
}
