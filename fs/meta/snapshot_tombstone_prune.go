package meta

import (
	"bytes"
	"slices"
)

// A tombstone is needed while a snapshot contains its inode, or another tombstone refers to it. The history has a
// version of a deleted inode for as long as a snapshot contains it. So each tombstone can be judged on its own, and
// must be judged again only when it loses a version or a reference.

// pruneTombstonesMax is the most tombstones that one PruneHistory lists.
const pruneTombstonesMax = DropMax / 2

// tombstoneOfKey returns the inode whose tombstone may have become unneeded by a write or deletion of k, or 0.
func tombstoneOfKey(k string) Ino {
	switch kind := kindOfKey(k); {
	case kind == 'H' && k[2] == 'i', kind == 'I' && k[2] != vacancyKind && k[2] != namesakeKind:
		return Ino(uint64At([]byte(k), 3))
	}
	return 0
}

// tombstoneDrop is the plan to delete an unneeded tombstone.
type tombstoneDrop struct {
	dropped *tombstone

	// If predecessor is not 0, its tombstone absorbs the dropped one, and so changes from before to merged.
	predecessor    Ino
	before, merged *tombstone
}

// planTombstoneDrop returns how to delete the tombstone of an inode, or nil if there is none or it must stay.
func planTombstoneDrop(r stateReader, ino Ino) (*tombstoneDrop, error) {
	t, err := getTombstone(r, ino)
	if err != nil || t == nil {
		return nil, err
	}
	drop := &tombstoneDrop{dropped: t}

	// Readers ignore the tombstone of an inode that was restored from the trash.
	if n, _, err := getInode(r, ino); err != nil || n.Nlink > 0 {
		return drop, err
	}

	inSnapshot := false
	err = r.Scan(versionPrefix(inodeKey(ino)), nil, func(_, _ []byte) bool {
		inSnapshot = true
		return false
	})
	if err != nil || inSnapshot {
		return nil, err
	}

	var referrers []Ino
	prefix := referencePrefix(ino)
	err = r.Scan(prefix, nil, func(k, _ []byte) bool {
		referrers = append(referrers, Ino(uint64At(k, len(prefix))))
		return len(referrers) < 2
	})
	if err != nil || len(referrers) == 0 {
		return drop, err
	}

	// Without merging, each save of a file would add a tombstone to the chain that its readers must follow.
	if len(referrers) > 1 || t.vacancy != 0 {
		return nil, nil
	}
	drop.predecessor = referrers[0]
	drop.before, err = getTombstone(r, drop.predecessor)
	if err != nil || drop.before == nil {
		return nil, err
	}
	drop.merged = drop.before.absorb(drop.predecessor, ino, t)
	if drop.merged == nil {
		return nil, nil
	}
	return drop, nil
}

// absorb returns a tombstone for the inode self that requires the same rights as t, but no longer refers to ino, whose
// tombstone is next. It returns nil if ino is a directory of t, or if the result would be too large.
func (t tombstone) absorb(self, ino Ino, next *tombstone) *tombstone {
	if slices.ContainsFunc(t.lastStates, func(s lastState) bool { return s.dir == ino }) {
		return nil
	}

	for _, s := range next.lastStates {
		if !slices.ContainsFunc(t.lastStates, s.equal) {
			t.lastStates = append(slices.Clip(t.lastStates), s)
		}
	}
	for _, successor := range next.successors {
		t = t.withSuccessor(successor)
	}
	t.successors = slices.DeleteFunc(slices.Clone(t.successors), func(s Ino) bool { return s == ino || s == self })

	// One place among the successors stays free for the inode that fills a vacancy.
	if len(t.lastStates) > lastStatesMax || len(t.successors) >= successorsMax {
		return nil
	}
	return &t
}

// pruneTombstones deletes those of the tombstones that are still unneeded, and reports whether the op must be repeated.
// As far as its budget allows, it continues with the tombstones to which the deleted ones have referred.
func (a *opApplier) pruneTombstones(inos []Ino) (more bool, _ error) {
	queue := slices.Clone(inos)
	for i := 0; i < len(queue) && i < 2*pruneTombstonesMax; i++ {
		if a.history.isOverBudget() {
			return i < len(inos), nil
		}
		drop, err := planTombstoneDrop(a.tx, queue[i])
		if err != nil {
			return false, err
		}
		if drop == nil {
			continue
		}

		if drop.predecessor != 0 {
			if err := a.replaceTombstone(drop.predecessor, drop.before, drop.merged); err != nil {
				return false, err
			}
		}
		if err := a.replaceTombstone(queue[i], drop.dropped, nil); err != nil {
			return false, err
		}
		for _, target := range drop.dropped.references() {
			if !slices.Contains(queue[i:], target) {
				queue = append(queue, target)
			}
		}
	}
	return false, nil
}

// findUnneededTombstones returns the next inodes whose tombstones can be dropped, and advances the pass. It judges
// p.pendingTombstones if that list is complete, and otherwise all tombstones from p.resumeKey on.
func (p *HistoryPruner) findUnneededTombstones(r stateReader) (unneeded []Ino, err error) {
	var candidates []Ino
	var next []byte
	if p.onlyPendingKeys {
		n := min(len(p.pendingTombstones), pruneTombstonesMax)
		candidates, p.pendingTombstones = p.pendingTombstones[:n], p.pendingTombstones[n:]
		if len(p.pendingTombstones) > 0 {
			next = p.resumeKey
		}
	} else {
		err = r.Scan(tombstonePrefix(), p.resumeKey, func(k, _ []byte) bool {
			if len(candidates) == pruneTombstonesMax {
				next = bytes.Clone(k)
				return false
			}
			candidates = append(candidates, Ino(uint64At(k, 3)))
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	p.resumeKey = next

	for _, ino := range candidates {
		drop, err := planTombstoneDrop(r, ino)
		if err != nil {
			return nil, err
		}
		if drop != nil {
			unneeded = append(unneeded, ino)
		}
	}
	return unneeded, nil
}
