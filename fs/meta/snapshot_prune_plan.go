package meta

import (
	"bytes"
	"cmp"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
)

// HistoryPruner finds the versions, shadows and tombstones that no snapshot needs, and plans the PruneHistory ops that
// drop them. Ops save history for the whole drive, so history is unneeded if it lies outside of the snapshots' trees,
// or if its snapshots were deleted. The zero value is ready.
//
// The pruner works in passes, and Next takes one step of a pass. History that a pass has kept stays needed until a
// snapshot is deleted. So a pass checks only the history that is newer than the previous pass, or that a deleted
// snapshot has needed. It need not read the other history; see Follow.
type HistoryPruner struct {
	lastPass    prunePass // the last complete pass
	currentPass prunePass // the pass in progress
	resumeKey   []byte    // where the current pass continues; nil before its first step

	onlyPendingKeys bool     // pendingKeys is complete, so the pass needs no scan unless a snapshot was deleted
	pendingKeys     []string // keys of the versions and shadows that are newer than the previous pass
	pendingUpTo     uint64   // the log index up to which pendingKeys was collected
	coversDeleted   bool     // pendingKeys also has all keys that the deleted snapshots have needed

	pendingTombstones []Ino // inodes whose tombstones may have become unneeded; complete if pendingKeys is
}

// Follow lets the next pass read only the history that has changed, and that of small snapshots that have been deleted.
// Call it before each pass or before none, and open the view for the first step afterwards.
func (p *HistoryPruner) Follow(changes *SnapshotChangeTracker) {
	p.pendingUpTo = changes.lastIndex.Load()
	changedKeys, everything := changes.changedKeys.Take(shadowsFirst)

	p.pendingTombstones = nil
	for _, k := range changedKeys {
		if ino := tombstoneOfKey(k); ino != 0 {
			p.pendingTombstones = append(p.pendingTombstones, ino)
		}
	}
	slices.Sort(p.pendingTombstones)
	p.pendingTombstones = slices.Compact(p.pendingTombstones)

	p.pendingKeys = slices.DeleteFunc(changedKeys, func(k string) bool { return kindOfKey(k) == 'I' })
	p.onlyPendingKeys = !everything && p.lastPass.index > 0
}

func shadowsFirst(a, b string) int { return cmp.Or(cmp.Compare(b[1], a[1]), cmp.Compare(a, b)) }

// prunePass is the log index at which a pass began, and the snapshots at that index.
type prunePass struct {
	index     uint64
	snapshots []Snapshot
	overtaken bool // one of them was deleted during the pass, which may have pruned a part of its history
}

// deletedFrom returns those snapshots of the pass that a later list lacks.
func (p *prunePass) deletedFrom(later []Snapshot) (deleted []Snapshot) {
	for _, s := range p.snapshots {
		if len(later) > 0 && later[0].Number == s.Number {
			later = later[1:]
		} else {
			deleted = append(deleted, s)
		}
	}
	return deleted
}

// pruneStepMax is the number of versions or shadows that one step reads.
const pruneStepMax = 4 * DropMax

// Next takes one step, and returns the op for it. done reports that the step has ended a pass. The caller must apply op
// completely, or else continue with a new HistoryPruner.
func (p *HistoryPruner) Next(v *StateView) (op PruneHistory, done bool, err error) {
	snapshots, err := readSnapshots(v.r)
	if err != nil {
		return op, false, err
	}

	if p.resumeKey == nil {
		// Shadows come first, because they hold the space.
		p.currentPass = prunePass{index: v.index, snapshots: snapshots}
		p.resumeKey = keyPrefix('Y')
		if err := p.addKeysOfDeleted(v); err != nil {
			return op, false, err
		}
	}
	p.currentPass.overtaken = len(p.currentPass.deletedFrom(snapshots)) > 0

	// History that a deleted snapshot has needed must be checked again.
	deletedSnapshots := p.lastPass.deletedFrom(p.currentPass.snapshots)
	needsCheck := func(index, after, upto uint64) bool {
		needed := func(s Snapshot) bool { return after < s.Number && s.Number <= upto }
		return index > p.lastPass.index || slices.ContainsFunc(deletedSnapshots, needed)
	}

	atTombstones := p.resumeKey[1] == 'I'
	switch membership := newSnapshotMembership(v.r, snapshots); {
	case atTombstones:
		op.Tombstones, err = p.findUnneededTombstones(v.r)
	case p.onlyPendingKeys && (len(deletedSnapshots) == 0 || p.coversDeleted):
		p.currentPass.index = max(p.lastPass.index, p.pendingUpTo)
		op, err = p.planPendingKeys(membership)
	case p.resumeKey[1] == 'Y':
		op.Shadows, err = p.planShadowMerges(membership, needsCheck)
	default:
		op.Versions, err = p.findUnneededVersions(membership, needsCheck)
	}

	// Tombstones come last, because they stay as long as the versions of their inodes.
	if p.resumeKey == nil && !atTombstones {
		p.resumeKey = tombstonePrefix()
	}

	if done = err == nil && p.resumeKey == nil; done {
		*p = HistoryPruner{lastPass: p.currentPass}
	}
	return op, done, err
}

// addKeysOfDeleted adds the history of the inodes in the deleted snapshots to p.pendingKeys, unless that is more than
// the work of one step. A deleted snapshot can still be read if nothing has been pruned since, and if another snapshot
// has made the ops save history all the time.
func (p *HistoryPruner) addKeysOfDeleted(v *StateView) error {
	deleted := p.lastPass.deletedFrom(p.currentPass.snapshots)
	readable := !p.lastPass.overtaken && len(deleted) < len(p.lastPass.snapshots)
	if len(deleted) == 0 || !readable || !p.onlyPendingKeys {
		return nil
	}

	inos, complete, err := v.InodesIn(deleted, pruneStepMax)
	if err != nil || !complete {
		return err
	}

	var keys []string
	for _, ino := range inos {
		prefixes := [][]byte{shadowPrefix(ino)}
		for _, kind := range []byte(inodeKeyKinds) {
			prefixes = append(prefixes, historyKey(appendUint64(keyPrefix(kind), uint64(ino))))
		}

		for _, prefix := range prefixes {
			err := v.r.Scan(prefix, nil, func(k, _ []byte) bool {
				if number := uint64At(k, len(k)-8); number >= deleted[0].Number {
					keys = append(keys, string(k))
				}
				return len(keys) <= pruneStepMax
			})
			if err != nil || len(keys) > pruneStepMax {
				return err
			}
		}
	}

	p.pendingKeys = append(p.pendingKeys, keys...)
	slices.SortFunc(p.pendingKeys, shadowsFirst)
	p.pendingKeys = slices.Compact(p.pendingKeys)
	p.coversDeleted = true
	return nil
}

// Outdated reports whether a snapshot has been deleted since the last pass began.
func (p *HistoryPruner) Outdated(v *StateView) (bool, error) {
	snapshots, err := readSnapshots(v.r)
	return len(p.lastPass.deletedFrom(snapshots)) > 0, err
}

// pruneCandidateFilter reports whether a pass must check a version or a shadow. That was saved at the log index
// "index", and serves the snapshots with numbers in (after, upto].
type pruneCandidateFilter func(index, after, upto uint64) bool

// planPendingKeys returns the op for the next of p.pendingKeys, and removes these from the list.
func (p *HistoryPruner) planPendingKeys(membership *snapshotMembership) (op PruneHistory, err error) {
	for n := 0; len(p.pendingKeys) > 0 && n < pruneStepMax && err == nil; n++ {
		if len(op.Versions) == pruneVersionsMax || len(op.Shadows) == pruneShadowsMax {
			break
		}
		err = membership.planKey([]byte(p.pendingKeys[0]), &op)
		p.pendingKeys = p.pendingKeys[1:]
	}
	if len(p.pendingKeys) == 0 {
		p.resumeKey = nil
	}
	return op, err
}

// planKey adds the version or shadow under the key k to op, if it still exists and must be dropped or merged.
func (sm *snapshotMembership) planKey(k []byte, op *PruneHistory) error {
	b, found, err := sm.state.Get(k)
	if err != nil || !found || bytes.HasPrefix(k, overflowKey(keyPrefix('H'))) {
		return err
	}

	if k[1] == 'Y' {
		s, err := decodeShadow(k, b)
		if err != nil {
			return err
		}
		m, needed, err := sm.planMerge(s)
		if needed {
			op.Shadows = append(op.Shadows, m)
		}
		return err
	}

	versionedKey, number := splitVersionKey(k)
	after, err := sm.lastVersionBefore(slices.Concat([]byte{tag}, versionedKey), number)
	if err != nil {
		return err
	}

	neededBy, err := sm.newestContaining(Ino(uint64At(k, 3)), after, number)
	if neededBy == 0 {
		op.Versions = append(op.Versions, k[2:])
	}
	return err
}

// planShadowMerges returns the merges for the next shadows from p.resumeKey on, and advances that key.
func (p *HistoryPruner) planShadowMerges(
	membership *snapshotMembership, needsCheck pruneCandidateFilter,
) (list []ShadowMerge, err error) {
	// After the last shadow, the pass continues with the versions. Those of extended attributes sort first.
	next := append(keyPrefix('H'), 'a')
	examined := 0
	err = scan(membership.state, keyPrefix('Y'), p.resumeKey, func(k, b []byte) (more bool, err error) {
		examined++
		if examined > pruneStepMax || len(list) == pruneShadowsMax {
			next = bytes.Clone(k)
			return false, nil
		}
		s, err := decodeShadow(k, b)
		if err != nil || !needsCheck(s.index, 0, s.number) {
			return true, err
		}
		m, needed, err := membership.planMerge(s)
		if needed {
			list = append(list, m)
		}
		return true, err
	})
	p.resumeKey = next
	return list, err
}

// findUnneededVersions returns the keys of the next unneeded versions from p.resumeKey on, and advances that key. A
// step always begins with the first version of a key, because the snapshots that read a version follow from the version
// before it.
func (p *HistoryPruner) findUnneededVersions(
	membership *snapshotMembership, needsCheck pruneCandidateFilter,
) (list [][]byte, err error) {
	var next, key []byte
	examined := 0
	prevVersion := uint64(0)
	err = scan(membership.state, keyPrefix('H'), p.resumeKey, func(k, b []byte) (more bool, err error) {
		versionedKey, number := splitVersionKey(k)
		examined++
		if !bytes.Equal(versionedKey, key) {
			key = bytes.Clone(versionedKey)
			prevVersion = 0
		}

		if len(list) == pruneVersionsMax || (examined > pruneStepMax && prevVersion == 0) {
			next = slices.Concat(keyPrefix('H'), key)
			return false, nil
		}

		after := prevVersion
		prevVersion = number
		v, err := decodeVersion(membership.state, k, b)
		if err != nil || !needsCheck(v.index, after, number) {
			return true, err
		}

		neededBy, err := membership.newestContaining(Ino(uint64At(k, 3)), after, number)
		if neededBy == 0 {
			list = append(list, bytes.Clone(k[2:]))
		}
		return true, err
	})
	p.resumeKey = next
	return list, err
}

// BytesHeldBy returns how many bytes only the given snapshots hold, counted without replicas. Deleting these snapshots
// frees the bytes, except for those that a clone shares.
func (v *StateView) BytesHeldBy(snapshots []Snapshot) (size int64, err error) {
	membership, err := v.membershipExcluding(snapshots)
	if err != nil || len(snapshots) == 0 {
		return 0, err
	}

	err = scan(v.r, keyPrefix('Y'), nil, func(k, b []byte) (more bool, err error) {
		s, err := decodeShadow(k, b)
		if err != nil {
			return false, err
		}

		// A shadow is freed except for the records that the newest remaining snapshot sees.
		neededBy, err := membership.newestContaining(s.file, 0, s.number)
		if err != nil || neededBy == s.number {
			return true, err
		}

		n, err := v.Stat(s.ino)
		if err != nil || neededBy == 0 {
			size += int64(n.Blocks) * blockstore.Size
			return true, err
		}
		return true, scanRecords(v.r, &n, 0, func(rec extentRecord) bool {
			if rec.bornAfter >= neededBy && !rec.isFarOnly() {
				size += rec.Span.Bytes()
			}
			return true
		})
	})
	return size, err
}

// planMerge returns what becomes of a shadow. needed is false if the shadow stays as it is.
func (sm *snapshotMembership) planMerge(
	s shadowIndexEntry,
) (m ShadowMerge, needed bool, err error) {
	m = ShadowMerge{File: s.file, Number: s.number}
	m.Into, err = sm.newestContaining(s.file, 0, s.number)
	if err != nil || m.Into == 0 {
		return m, true, err
	}
	n, _, err := getInode(sm.state, s.ino)
	if err == nil {
		m.Layout, err = sm.shadowLayout(m.Into, s.file, n.Layout, presentLayout)
	}
	return m, m.Into != m.Number || m.Layout != n.Layout, err
}

func presentLayout(n *Inode) (placement.Layout, error) { return n.Layout, nil }

// shadowLayout returns the layout that the shadow of a file should have. While the file has a name, that is the file's
// layout. If the file is gone, and had the redundancy of its directory, the shadow follows the present redundancy of
// the nearest surviving directory. Otherwise the result is current. layoutOf gives the layouts of live inodes.
func (sm *snapshotMembership) shadowLayout(
	snapshot uint64, file Ino, current placement.Layout, layoutOf func(*Inode) (placement.Layout, error),
) (placement.Layout, error) {
	var oldRedundancy placement.Redundancy
	for ino, depth := file, 0; ino != 0 && depth < depthMax; depth++ {
		inSnapshot, found, err := getInode(snapshotReader{sm.state, snapshot}, ino)
		if err != nil || !found || (ino != file && inSnapshot.Layout.Redundancy() != oldRedundancy) {
			return current, err
		}
		n, _, err := getInode(sm.state, ino)
		switch {
		case err != nil:
			return current, err
		case n.Nlink > 0 && ino == file:
			return layoutOf(&n)
		case n.Nlink > 0:
			dirLayout, err := layoutOf(&n)
			return current.As(dirLayout.Redundancy()), err
		}
		oldRedundancy = inSnapshot.Layout.Redundancy()
		ino = inSnapshot.backlink.dir
	}
	return current, nil
}
