package meta

import (
	"slices"

	"dfs/cluster/level"
	"dfs/fs/acl"
)

// The inode that now has the path of a deleted one is its heir, and the deleted inode is a predecessor of the heir. A
// vacancy connects the two only if one directory has passed the name on at a deletion. It does not if a directory on
// the path was replaced, or if the predecessor was moved away first.
//
// Readers find an heir by its path (closureCheck.heirsOf). Since level.Level28, an heir that leaves that path is
// recorded in the tombstones of its predecessors, so that its rights continue to count.

// Limits of the work for one name. They are part of the format.
const (
	predecessorsMax     = 256       // of one name; the newest count
	chainReadsMax       = 1024      // tombstones that are read to find out whether an heir is recorded already
	predecessorBytesMax = 256 << 10 // written to the tombstones of the predecessors
)

func predecessorPrefix(dir Ino) []byte {
	return appendUint64(append(keyPrefix('I'), predecessorKind), uint64(dir))
}

func predecessorKey(dir, predecessor Ino) []byte {
	return appendUint64(predecessorPrefix(dir), uint64(predecessor))
}

// recordsHeirs reports whether the op must record heirs.
func (a *opApplier) recordsHeirs() (bool, error) {
	if writes, err := a.writesTombstones(); err != nil || !writes {
		return false, err
	}
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return formatLevel >= level.Level28, err
}

// markReplacingDir marks the directory n if another one had its new name before: in a snapshot, or as previous.
// Predecessors are searched only below marked directories.
func (a *opApplier) markReplacingDir(n, dir *loadedInode, name string, previous Ino) error {
	if n.Type != Dir || n.saveTracking.replacedAnother {
		return nil
	}
	if records, err := a.recordsHeirs(); err != nil || !records {
		return err
	}

	former, err := a.formerInodesAt(dir.Ino, firstCursor(dir.hasFoldedKeys, name), Dir)
	if previous != n.Ino || slices.ContainsFunc(former, func(ino Ino) bool { return ino != n.Ino }) {
		n.saveTracking.replacedAnother = true
		n.dirty = true
	}
	return err
}

// indexDirSuccessors updates the keys that lead from a directory to the tombstones that have it as a successor, for a
// change of the tombstone of ino from old to t. It marks the new successors like markReplacingDir.
func (a *opApplier) indexDirSuccessors(ino Ino, old, t *tombstone) error {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.Level28 {
		return err
	}

	before, after := old.dirSuccessors(), t.dirSuccessors()
	a.history.bytesWritten += keyBytes * (len(before) + len(after))
	for _, dir := range before {
		if slices.Contains(after, dir) {
			continue
		}
		if err := a.tx.Delete(predecessorKey(dir, ino)); err != nil {
			return err
		}
	}

	for _, dir := range after {
		if slices.Contains(before, dir) {
			continue
		}
		n, err := a.peekInode(dir)
		if err == nil && n.Nlink > 0 && !n.saveTracking.replacedAnother {
			err = a.updateHiddenFields(dir, func(n *Inode) { n.saveTracking.replacedAnother = true })
		}
		if err != nil {
			return err
		}
		if err := a.tx.Set(predecessorKey(dir, ino), nil); err != nil {
			return err
		}
	}
	return nil
}

// dirSuccessors returns the successors of t if it is the tombstone of a directory. t may be nil.
func (t *tombstone) dirSuccessors() []Ino {
	if t == nil || t.typ != Dir {
		return nil
	}
	return t.successors
}

// recordHeir records n, which leaves a name in dir, in the tombstones of its predecessors there. If n keeps a name, it
// becomes their successor. Otherwise they get its permissions. movedTo is its new directory, or 0.
func (a *opApplier) recordHeir(n, dir *loadedInode, name string, movedTo Ino) error {
	if records, err := a.recordsHeirs(); err != nil || !records {
		return err
	}
	perms, err := accessOf(a.tx, &n.Inode)
	if err != nil || (n.Nlink == 0 && deniesNobody(perms, n.Type)) {
		return err
	}
	if may, err := a.mayChangePredecessors(&n.Inode, perms, name); err != nil || !may {
		return err
	}

	search := predecessorSearch{applier: a}
	predecessors, err := search.ofName(&dir.Inode, name, n.Type)
	if err != nil {
		return err
	}

	chains := successorChains{applier: a, target: n.Ino, leads: map[Ino]bool{}}
	limit := a.history.bytesWritten + predecessorBytesMax
	for _, ino := range predecessors {
		isRecorded, err := chains.leadFrom(ino)
		if err != nil || a.history.bytesWritten > limit {
			return err
		}
		if isRecorded {
			continue
		}

		old, err := getTombstone(a.tx, ino)
		if err != nil {
			return err
		}

		if t := old.withHeir(&n.Inode, lastState{perms, movedTo}); t != nil {
			if err := a.replaceTombstone(ino, old, t); err != nil {
				return err
			}
		}
	}
	return nil
}

// deniesNobody reports whether everybody may read an inode with these permissions, and search it if it is a directory.
func deniesNobody(perms acl.FilePerms, typ InodeType) bool {
	bits := uint32(0o444)
	if typ == Dir {
		bits = 0o555
	}
	return perms.Mode&bits == bits && len(perms.List) == 0
}

// withHeir returns a copy of t that also requires the rights to an heir, or nil if t does so already. s is the heir's
// state; if it has no directory, that of t is used.
func (t *tombstone) withHeir(heir *Inode, s lastState) *tombstone {
	// One place among the successors stays free for the inode that fills a vacancy.
	if heir.Nlink > 0 && len(t.successors) < successorsMax-1 {
		next := t.withSuccessor(heir.Ino)
		return &next
	}

	// Once the states are full, the last one gets permissions that deny everybody.
	kept := t.lastStates
	if s.dir == 0 {
		s.dir = kept[0].dir
	}
	if len(kept) == lastStatesMax && !slices.ContainsFunc(kept, s.equal) {
		s = lastState{dir: kept[0].dir}
		kept = kept[:lastStatesMax-1]
	}
	if slices.ContainsFunc(t.lastStates, s.equal) {
		return nil
	}

	next := *t
	next.lastStates = append(slices.Clip(kept), s)
	return &next
}

// successorChains finds out from which deleted inodes the successors lead to target.
type successorChains struct {
	applier *opApplier
	target  Ino
	leads   map[Ino]bool // the results so far
}

// leadFrom reports whether ino is the target, or is deleted and has successors that lead there. It may report false
// after chainReadsMax tombstones.
func (c *successorChains) leadFrom(ino Ino) (bool, error) {
	if leads, known := c.leads[ino]; known || ino == c.target || len(c.leads) >= chainReadsMax {
		return leads || ino == c.target, nil
	}
	c.leads[ino] = false

	if n, err := c.applier.peekInode(ino); err != nil || n.Nlink > 0 {
		return false, err
	}
	t, err := getTombstone(c.applier.tx, ino)
	if err != nil || t == nil {
		return false, err
	}
	for _, successor := range t.successors {
		if leads, err := c.leadFrom(successor); err != nil || leads {
			c.leads[ino] = leads
			return leads, err
		}
	}
	return false, nil
}

// predecessorSearch finds the predecessors of a name.
type predecessorSearch struct {
	applier *opApplier

	// The root is from before hasFoldedKeys, so a deleted directory may have used either hash for a name.
	mayHaveUnfoldedKeys bool
}

// ofName returns the deleted inodes of a type that snapshots have under a name in dir or in a predecessor of dir.
func (s *predecessorSearch) ofName(dir *Inode, name string, typ InodeType) ([]Ino, error) {
	dirs, err := s.ofDir(*dir)
	if err != nil {
		return nil, err
	}
	return s.under(dir, dirs, name, typ)
}

// ofDir returns the predecessors of a directory. These include the deleted directories that have it as a successor.
func (s *predecessorSearch) ofDir(dir Inode) (predecessors []Ino, err error) {
	path := []Inode{dir} // up to the root
	for dir.Ino != Root && dir.Ino != 0 && len(path) <= depthMax {
		if dir, err = s.applier.peekInode(dir.Parent); err != nil {
			return nil, err
		}
		path = append(path, dir)
	}
	s.mayHaveUnfoldedKeys = !dir.hasFoldedKeys

	for i := len(path) - 2; i >= 0; i-- {
		n, parent := &path[i], &path[i+1]
		if len(predecessors) == 0 && !n.saveTracking.replacedAnother {
			continue
		}

		entry, err := backlink{parent.Ino, n.backlink.cursor}.findDentry(s.applier.tx, n.Ino, nil)
		if err != nil {
			return nil, err
		}
		if !n.saveTracking.replacedAnother {
			parent = nil
		}
		predecessors, err = s.under(parent, predecessors, entry.name, Dir)
		if err == nil && n.saveTracking.replacedAnother {
			predecessors, err = s.addIndexed(predecessors, n.Ino)
		}
		if err != nil {
			return nil, err
		}
	}
	return predecessors, nil
}

// under returns the deleted inodes of a type that snapshots have under a name: in liveDir, which may be nil, and in
// deletedDirs.
func (s *predecessorSearch) under(liveDir *Inode, deletedDirs []Ino, name string, typ InodeType) ([]Ino, error) {
	var places []backlink
	if liveDir != nil {
		places = append(places, backlink{liveDir.Ino, firstCursor(liveDir.hasFoldedKeys, name)})
	}
	for _, dir := range deletedDirs {
		places = append(places, backlink{dir, firstCursor(true, name)})
		if s.mayHaveUnfoldedKeys {
			places = append(places, backlink{dir, firstCursor(false, name)})
		}
	}

	var found []Ino
	for _, place := range places {
		former, err := s.applier.inodesInSnapshotsAt(place, typ)
		if err == nil {
			found, err = s.addDeleted(found, former)
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// addIndexed adds to found the deleted directories whose successors lead to dir.
func (s *predecessorSearch) addIndexed(found []Ino, dir Ino) ([]Ino, error) {
	chain := []Ino{dir}
	for i := 0; i < len(chain); i++ {
		var referrers []Ino
		prefix := predecessorPrefix(chain[i])
		err := s.applier.tx.Scan(prefix, nil, func(k, _ []byte) bool {
			referrers = append(referrers, Ino(uint64At(k, len(prefix))))
			return len(referrers) < predecessorsMax
		})
		if err == nil {
			chain, err = s.addDeleted(chain, referrers)
		}
		if err != nil {
			return nil, err
		}
	}
	return s.addDeleted(found, chain[1:])
}

// addDeleted adds to found those of inos that are deleted, once each and up to predecessorsMax.
func (s *predecessorSearch) addDeleted(found, inos []Ino) ([]Ino, error) {
	for _, ino := range inos {
		if len(found) == predecessorsMax || slices.Contains(found, ino) {
			continue
		}
		n, err := s.applier.peekInode(ino)
		if err != nil {
			return nil, err
		}
		if n.Nlink == 0 {
			found = append(found, ino)
		}
	}
	return found, nil
}

// inodesInSnapshotsAt is formerInodesAt without the inodes that had the name only between snapshots. The history of a
// name gets such an inode if its previous version was pruned. The versions of an inode are exact, so they decide.
func (a *opApplier) inodesInSnapshotsAt(place backlink, typ InodeType) (inos []Ino, _ error) {
	former, err := a.formerInodesAt(place.dir, place.cursor, typ)
	if err != nil {
		return nil, err
	}

	mayLeadToPlace := func(l backlink) bool {
		return l == (backlink{}) || slices.Equal(l.truncatedPrefix(), place.truncatedPrefix())
	}
	for _, ino := range former {
		links, err := a.backlinksInHistory(ino)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(links, mayLeadToPlace) {
			inos = append(inos, ino)
		}
	}
	return inos, nil
}

// formerInodesAt returns the inodes of a type that the history has in dir under the names with one hash, the newest
// first. first is the first cursor of that hash.
func (a *opApplier) formerInodesAt(dir Ino, first DirCursor, typ InodeType) (inos []Ino, _ error) {
	key := dentKey(dir, first)
	err := a.eachFormerEntry(key[:len(key)-1], func(e storedDentry) {
		if e.typ == typ {
			inos = append(inos, e.ino)
		}
	})
	slices.Reverse(inos)
	return inos, err
}

// eachFormerEntry calls fn with the entries that the history has for the keys of dentries with a prefix.
func (a *opApplier) eachFormerEntry(prefix []byte, fn func(storedDentry)) error {
	return scan(a.tx, historyKey(prefix), nil, func(k, b []byte) (bool, error) {
		version, err := decodeVersion(a.tx, k, b)
		if err != nil {
			return false, err
		}
		entry, err := decodeDent(DirCursor(uint64At(k, 11)), version.value)
		if entry.ino != 0 {
			fn(entry)
		}
		return err == nil, err
	})
}
