package meta

import (
	"cmp"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// ReplaceExtents replaces records of a file's map by other records with the same bytes: with one replica more or fewer
// (repair), or as fewer, larger extents (defragmentation). Timestamps do not change. If the map no longer contains
// exactly the records in the field Old, the error is fault.Conflict. The records in the field New must cover the same
// bytes of the file, and their extents must be synced. Old blocks that the new records do not use are freed at once.
// fault.Stale means that the inode is gone, or that the peers with new extents are no longer members.
type ReplaceExtents struct {
	Ino Ino
	Old []extent.Extent
	New []extent.Extent
}

func (ReplaceExtents) kind() *opDescriptor { return replaceExtentsOp }

var replaceExtentsOp = registerOp(opSpec[ReplaceExtents]{
	number:   12,
	name:     "replace extents",
	OpTraits: upkeepTraits,
	sender:   users,
	userMay: func(a *opApplier, o ReplaceExtents) (bool, error) {
		return a.nonRootMay(o.Ino, acl.MayWrite)
	},
	readerMay: func(o ReplaceExtents, c state.ProposalContext) bool { return reportsLostReplica(o, c.Peer) },
	fields:    replaceFields,
	apply: withoutResult(func(a *opApplier, o ReplaceExtents) error {
		return a.replaceExtents(o, a.addNewExtent, false)
	}),
})

func replaceFields(f *wire.FieldCodec, o *ReplaceExtents) {
	wire.Uints(f, &o.Ino)
	wire.Field(f, &o.Old, appendExtents, readExtents)
	wire.Field(f, &o.New, appendExtents, readExtents)
}

// replaceExtents carries out a ReplaceExtents or one of its variants. It calls add for each new record that names other
// blocks than before. isDamaged is set for AddDamagedExtentReplica; see addKeptRecord.
func (a *opApplier) replaceExtents(
	op ReplaceExtents, add func(*loadedInode, extentRecord) error, isDamaged bool,
) error {
	n, err := a.requireInode(op.Ino)
	if err != nil {
		return err
	}

	a.resultInode = n
	if len(op.Old) == 0 || extent.Map(op.Old).Check() != nil {
		return fault.New("replace", fault.Invalid, "old records")
	}
	if err := checkExtents(op.New); err != nil {
		return err
	}
	if !coverSameBytes(op.Old, op.New) {
		return fault.New("replace", fault.Invalid, "new records cover other bytes")
	}

	// A delegated file may get other peers for its extents, but no other extents, because its mount may have changed
	// these blocks in ops that it has not sent yet.
	if n.DelegatedTo != 0 && !extent.Map(op.Old).SameSpans(op.New) {
		return fault.New("replace", fault.Conflict,
			"inode %d is delegated to a mount, which may have written to these blocks", n.Ino)
	}

	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return err
	}

	// The map must still have exactly the records that the proposer has read. A far-only record may change its peers,
	// but is never rewritten.
	old := make([]extentRecord, len(op.Old))
	for i, e := range op.Old {
		rec, ok, err := a.loadRecord(n.Ino, e.End())
		if err != nil {
			return err
		}
		if !ok || !rec.matches(e) || truncations.isDoomed(rec) || (rec.isFarOnly() && indexOfPiece(op.New, e) < 0) {
			return fault.New("replace", fault.Conflict, "inode %d changed at %d", n.Ino, e.Off)
		}
		old[i] = rec
	}

	if err := checkNoPartialReuse(op.New, old); err != nil {
		return err
	}

	// An old record that stays in the map is freed only on the peers that it loses.
	for _, rec := range old {
		if err := cmp.Or(a.markGapsAfterReplace(rec, op), a.dropRecord(n, rec)); err != nil {
			return err
		}

		freed := rec.toFreedSpan()
		if k := indexOfPiece(op.New, rec.Extent); k >= 0 && !rec.striped() {
			freed.Peers = withoutPeers(freed.Peers, op.New[k].Location.Peers)
		}
		if err := a.freeBlocks(freed); err != nil {
			return err
		}
	}

	ages := recordAgeComparer{r: a.tx, inShadow: n.Ino.IsShadow()}
	for _, e := range op.New {
		// Find the first old record that ends after the start of e.
		i, _ := slices.BinarySearchFunc(old, e.Off+1, func(rec extentRecord, off int64) int {
			if rec.End() < off {
				return -1
			}
			return 1
		})

		replacements, err := ages.replacementRecords(n, e, old[i:])
		for _, next := range replacements {
			switch {
			case err != nil:
			case old[i].Off == e.Off && old[i].Span == e.Span:
				err = a.addKeptRecord(n, next, old[i], isDamaged)
			default:
				err = add(n, next)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addKeptRecord adds next to n's map. It has the same span as old, and may name other peers. If the extent is shared,
// the new replicas get reference counts. Unless isDamaged is set, a new peer that has, or had, only another part of the
// extent is refused with fault.Conflict, because freed blocks may be about to be deleted there.
func (a *opApplier) addKeptRecord(n *loadedInode, next, old extentRecord, isDamaged bool) error {
	if len(withoutPeers(next.Location.Peers, old.Location.Peers)) > 0 {
		if err := a.checkHasMember(next.Location.Peers); err != nil {
			return err
		}
	}

	a.change.Added = append(a.change.Added, InodeExtentPair{n.Ino, next.Extent})
	next.shared = old.shared
	if !old.shared && isDamaged {
		return a.addRecord(n, next)
	} else if !old.shared {
		return cmp.Or(a.checkNoOtherPart(next, old), a.addRecord(n, next))
	}

	for _, p := range withoutPeers(next.Location.Peers, old.Location.Peers) {
		refs, err := a.loadRefCounts(next.Span.Extent, p)
		if err != nil {
			return err
		}
		run := blockset.Run{First: next.Span.First, End: next.Span.First + next.Span.Count}
		if !isDamaged && refs.stored && !refs.counts.blocks().Covers(run) {
			return fault.New("replace", fault.Conflict, "%s has, or had, a part of %v", p.Short(), refs.id)
		}
		if err := a.addRefs(next.Span, []cluster.PeerID{p}); err != nil {
			return err
		}
	}
	return a.addRecord(n, next)
}

// checkNoOtherPart returns fault.Conflict if an unshared record gets a new peer that has, or had, another part of the
// same extent for other files. That peer's store cannot have taken this part, too. The check begins at level.Safety.
func (a *opApplier) checkNoOtherPart(next, old extentRecord) error {
	for _, p := range withoutPeers(next.Location.Peers, old.Location.Peers) {
		formatLevel, err := a.inodeFormat.levelIn(a.tx)
		if err != nil || formatLevel < level.Safety {
			return err
		}
		if _, counted, err := a.tx.Get(refCountsKey(next.Span.Extent, p)); err != nil || counted {
			return cmp.Or[error](err,
				fault.New("replace", fault.Conflict, "%s has, or had, a part of %v", p.Short(), next.Span.Extent))
		}
	}
	return nil
}

// matches reports whether rec is the record that a view has returned as e. It ignores the peers and the key of a
// stripe, which views add and records do not store.
func (rec extentRecord) matches(e extent.Extent) bool {
	if rec.striped() {
		e.Location = placement.ExtentLocation{Data: e.Location.Data, Parity: e.Location.Parity}
	}
	return rec.Same(e)
}

func (a *opApplier) loadRecord(ino Ino, end int64) (extentRecord, bool, error) {
	return getRecord(a.tx, ino, end)
}

// getRecord returns the record of a file that ends at the offset end, and whether there is one. It may be doomed.
func getRecord(r stateReader, ino Ino, end int64) (extentRecord, bool, error) {
	b, ok, err := r.Get(extentKey(ino, end))
	if err != nil || !ok {
		return extentRecord{}, false, err
	}
	rec, err := decodeRecord(end, b)
	return rec, err == nil, err
}

// coverSameBytes reports whether two maps cover the same bytes, with tails in the same places.
func coverSameBytes(x, y extent.Map) bool { return slices.Equal(coveredRanges(x), coveredRanges(y)) }

// contiguousByteRange is a range of bytes without a gap or tail inside.
type contiguousByteRange struct {
	off, end int64
	tail     uint16
}

// coveredRanges returns the bytes that m covers, in as few ranges as possible.
func coveredRanges(m extent.Map) (list []contiguousByteRange) {
	for _, e := range m {
		if k := len(list) - 1; k >= 0 && list[k].end == e.Off && list[k].tail == 0 {
			list[k].end = e.End()
			list[k].tail = e.Tail
			continue
		}
		list = append(list, contiguousByteRange{e.Off, e.End(), e.Tail})
	}
	return list
}

// indexOfPiece returns the index in list of the record with e's span at e's offset, or -1.
func indexOfPiece(list []extent.Extent, e extent.Extent) int {
	return slices.IndexFunc(list, func(x extent.Extent) bool { return x.Span == e.Span && x.Off == e.Off })
}

// checkNoPartialReuse returns fault.Invalid if a new record uses blocks of an old one without being the same piece at
// the same offset, or if it names an old shard. replaceExtents would free these blocks although they are in use.
func checkNoPartialReuse(list []extent.Extent, old []extentRecord) error {
	spans := map[blockstore.ID][]extent.Extent{}
	for _, rec := range old {
		spans[rec.Span.Extent] = append(spans[rec.Span.Extent], rec.Extent)
	}

	for _, e := range list {
		oldPieces := spans[e.Span.Extent]
		if len(oldPieces) > 0 && oldPieces[0].Location.IsStriped() {
			return fault.New("replace", fault.Invalid, "%v is a shard", e.Span.Extent)
		}
		if indexOfPiece(oldPieces, e) >= 0 {
			continue
		}
		for _, o := range oldPieces {
			if e.Span.First < o.Span.First+o.Span.Count && o.Span.First < e.Span.First+e.Span.Count {
				return fault.New("replace", fault.Invalid, "extent %v is kept in part", e.Span.Extent)
			}
		}
	}
	return nil
}

// withoutPeers returns a new list of the peers in ps that are not excluded.
func withoutPeers(ps, excluded []cluster.PeerID) (rest []cluster.PeerID) {
	for _, p := range ps {
		if !slices.Contains(excluded, p) {
			rest = append(rest, p)
		}
	}
	return rest
}
