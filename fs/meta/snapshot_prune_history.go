package meta

import (
	"math"
	"slices"

	"dfs/blockstore/kv"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// PruneHistory drops history that no snapshot needs, as a HistoryPruner has planned. It skips versions and shadows that
// are gone. The op is bounded: repeat it while Result.More is true.
type PruneHistory struct {
	Versions [][]byte // the keys of the versions to delete, without the prefix of the history
	Shadows  []ShadowMerge

	// Tombstones lists inodes whose tombstones the op deletes, unless they are needed. Since level.Cooperation.
	Tombstones []Ino `json:",omitempty"`
}

// ShadowMerge says what becomes of the shadow that File has for the snapshot Number. Into is the newest snapshot that
// still needs the shadow, or 0 if there is none. The records that Into sees move to the shadow for Into, and the others
// are freed. If Into equals Number, the shadow stays and gets Layout. A shadow that the merge creates gets Layout too.
type ShadowMerge struct {
	File         Ino
	Number, Into uint64
	Layout       placement.Layout
}

// Empty reports whether p has no work.
func (p PruneHistory) Empty() bool { return len(p.Versions)+len(p.Shadows)+len(p.Tombstones) == 0 }

// The most versions and shadows in one PruneHistory.
const (
	pruneVersionsMax = ListMax
	pruneShadowsMax  = DropMax / 4
)

func (PruneHistory) kind() *opDescriptor { return pruneHistoryOp }

var pruneHistoryOp = registerOp(opSpec[PruneHistory]{
	number:   72,
	name:     "prune history",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *PruneHistory) {
		wire.List(f, &o.Versions, pruneVersionsMax, func(k *[]byte) { wire.Bytes(f, k, kv.MaxKey/2) })
		wire.List(f, &o.Shadows, pruneShadowsMax, func(m *ShadowMerge) {
			wire.Uints(f, &m.File)
			wire.Uints(f, &m.Number, &m.Into)
			wire.CheckedField(f, &m.Layout, placement.Layout.Append, placement.ReadLayout)
		})
		if f.More(len(o.Tombstones) > 0) {
			wire.List(f, &o.Tombstones, pruneTombstonesMax, func(ino *Ino) { wire.Uints(f, ino) })
		}
	},
	apply: (*opApplier).pruneHistory,
})

func (a *opApplier) pruneHistory(op PruneHistory) (Result, error) {
	for _, k := range op.Versions {
		k = append(keyPrefix('H'), k...)

		// A version that fills a whole value continues under a second key.
		b, found, err := a.tx.Get(k)
		if err == nil && len(b) == kv.MaxValue {
			err = a.tx.Delete(overflowKey(k))
		}
		if err == nil && found {
			err = a.tx.Delete(k)
		}
		if err != nil {
			return Result{}, err
		}
	}

	merges, err := a.validMerges(op.Shadows)
	if err != nil {
		return Result{}, err
	}

	budget := pruneShadowsMax
	for _, m := range merges {
		if more, err := a.mergeShadow(m, &budget); err != nil || more {
			return Result{More: more}, err
		}
	}

	more, err := a.pruneTombstones(op.Tombstones)
	return Result{More: more}, err
}

// validMerges returns the merges without those into a snapshot that was deleted after they were planned. Records of
// different ages may have been joined since the deletion, and would displace the records in the shadow for that
// snapshot. The pass that follows the deletion plans these merges again.
func (a *opApplier) validMerges(merges []ShadowMerge) ([]ShadowMerge, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.Homes || len(merges) == 0 {
		return merges, err
	}
	snapshots, err := readSnapshots(a.tx)
	return slices.DeleteFunc(slices.Clone(merges), func(m ShadowMerge) bool {
		isTarget := func(s Snapshot) bool { return s.Number == m.Into }
		return 0 < m.Into && m.Into < m.Number && !slices.ContainsFunc(snapshots, isTarget)
	}), err
}

// mergeShadow carries out m for up to budget records, and subtracts their number from budget. It reports whether
// records remain.
func (a *opApplier) mergeShadow(m ShadowMerge, budget *int) (more bool, err error) {
	if m.Into > m.Number {
		return false, fault.New("prune", fault.Invalid, "snapshot %d is after %d", m.Into, m.Number)
	}
	shadow, err := a.loadShadow(m.File, m.Number)
	if err != nil || shadow == nil {
		return false, err
	}

	// The shadow's own snapshot still needs it, so only its layout changes.
	if m.Into == m.Number {
		failures := shadow.Layout.ToleratedFailures()
		shadow.Layout = m.Layout
		shadow.dirty = true
		if failures < m.Layout.ToleratedFailures() {
			return false, a.noteLag(failures, false)
		}
		return false, nil
	}

	list, more, err := a.firstOverlapping(shadow, 0, math.MaxInt64, *budget)
	if err != nil {
		return false, err
	}

	*budget -= len(list)
	for _, rec := range list {
		if err := a.dropRecord(shadow, rec); err != nil {
			return false, err
		}

		// The older snapshot sees only the records that were born before it.
		if rec.bornAfter < m.Into {
			err = a.moveToShadow(m.File, m.Into, m.Layout, rec)
		} else {
			err = a.freeBlocks(rec.toFreedSpan())
		}
		if err != nil {
			return false, err
		}
	}

	shadow.deleted = !more
	if more {
		return true, nil
	}
	return false, a.tx.Delete(shadowKey(m.File, m.Number))
}
