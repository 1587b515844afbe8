package synced

import "slices"

// A rename, a touch and a chmod move a file's ctime just as a write does. The drive's version of the bytes tells them
// apart, so that the file need not be downloaded for its hash. A version is always taken before the bytes are read or
// checked, so it may be too old for its hash, but never too new.

// fetchVersions stores the drive's version of each path in its place.
func (r *syncRound) fetchVersions(destinations map[string]*uint64) {
	for paths := range slices.Chunk(sortedKeys(destinations), batchFiles) {
		for i, version := range r.trees[drive].Versions(paths) {
			*destinations[paths[i]] = version
		}
	}
}

// findVersions gives a version to each item whose file on the drive is to be hashed.
func (r *syncRound) findVersions(items []*diffItem) {
	destinations := map[string]*uint64{}
	for _, it := range items {
		if it.current[drive].Kind == File && it.needsHash(drive) {
			destinations[it.path()] = &it.version
		}
	}
	r.fetchVersions(destinations)
}

// hasBaseVersion reports whether the drive's file still has the bytes of the base.
func (it *diffItem) hasBaseVersion() bool {
	now := it.current[drive]
	was := it.base.info[drive]
	return it.version != 0 && it.version == it.base.version && now.Ino == was.Ino && now.Size == was.Size
}

// syncedState returns the item's entry for the case that both sides have the bytes of the source.
func (it *diffItem) syncedState(source pairSide) lastSyncedFileState {
	e := lastSyncedFileState{info: it.current, hash: it.hash(source), version: it.version}
	if it.untouchedOn(drive) {
		e.version = it.base.version
	}
	return e
}

// fetchCopyVersions gives versions to the copies with a target: those of their sources, or of their synced drafts.
func (b *stepBatch) fetchCopyVersions(target pairSide) {
	destinations := map[string]*uint64{}
	for j := range b.liveSteps {
		if j.op == opCopyFile && j.target == target && j.item.current[j.source()].Kind == File {
			destinations[[...]string{local: j.path, drive: j.draftPath}[target]] = &j.change.version
		}
	}
	b.fetchVersions(destinations)
}

// addMissingVersions completes a base that an older dfs has written, once after it was loaded.
func (r *syncRound) addMissingVersions() error {
	if r.base.hasVersions {
		return nil
	}

	r.base.hasVersions = true
	var unversioned []string
	r.base.top.walk(".", func(path string, n *lastSyncedTreeNode) {
		_, intended := r.base.intents[path]
		if n.kind() == File && n.info[drive].Size > 0 && n.version == 0 && !intended {
			unversioned = append(unversioned, path)
		}
	})

	slices.Sort(unversioned)
	for paths := range slices.Chunk(unversioned, batchFiles) {
		var changes []baselinePathUpdate
		for i, version := range r.trees[drive].Versions(paths) {
			c := baselinePathUpdate{path: paths[i], lastSyncedFileState: r.base.find(paths[i]).lastSyncedFileState}
			c.version = version
			if version != 0 && r.expectUnchanged(drive, c.path, c.info[drive]) == nil {
				changes = append(changes, c)
			}
		}
		if err := r.save(changes, false); err != nil {
			return err
		}
	}
	return nil
}
