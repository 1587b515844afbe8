package synced

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"dfs/net/fault"
)

// AllowRemovals lets the next round do the removals for which the last one has paused.
func (p *FolderPair) AllowRemovals() error {
	if p.Report().Cause != TooManyRemovals {
		return fault.Advise(errors.New("no removals wait for a decision"), "dfsctl sync list shows the folder's state")
	}
	p.mayRemove = true
	p.afterDecision()
	return nil
}

// Keep ends a pause so that the next round gives each side the files that it lacks.
func (p *FolderPair) Keep(ctx context.Context) error {
	err := p.withTrees(ctx, (*syncRound).keepBothSides)
	if err == nil {
		p.userChoseKeep = p.notes.Paused
		p.deletionDetector = massDeletionDetector{}
		p.afterDecision()
	}
	return err
}

func (p *FolderPair) afterDecision() {
	p.Hint(".")
	p.clearRoundFailure()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.removalsPause = nil
}

func (r *syncRound) keepBothSides() error {
	err := r.loadBase()
	if err == nil {
		err = r.checkRoots()
	}

	if _, paused := errors.AsType[*PauseError](err); paused {
		return r.resetPair()
	}
	if err != nil || !r.notes.Paused {
		return err
	}

	if _, err := r.settleIntents(); err != nil {
		return err
	}
	top := r.newDiffScanner(r.base).scan(nil)
	if err := errors.Join(top.holdReason, context.Cause(r.ctx), r.saveNotes(r.trees[local])); err != nil {
		return err
	}
	return r.saveInBatches(protectRemovedFiles(top, func(string) bool { return true }, true))
}

func (r *syncRound) saveInBatches(changes []baselinePathUpdate) error {
	for batch := range slices.Chunk(changes, batchFiles) {
		if err := r.save(batch, false); err != nil {
			return err
		}
	}
	return nil
}

// mayHideChanges reports whether a scan may have missed something at or below a path with this problem.
func mayHideChanges(err error) bool {
	return err != nil && !isInUse(err) && !errors.Is(err, errWithheld)
}

// protectRemovedFiles returns the changes of the base after which the chosen files that one side has removed look new
// on the other. With refill, a file that one side has emptied looks as if the other had filled it.
func protectRemovedFiles(it *diffItem, chosen func(path string) bool, refill bool) (changes []baselinePathUpdate) {
	if it.base == absentNode || mayHideChanges(it.holdReason) {
		return nil
	}
	for _, s := range sides {
		current := it.current[s]
		other := it.current[s.other()]
		switch {
		case !chosen(it.path()):
		case refill && current.Kind == Absent && it.needsModesOn(s):
			if other.Kind == File { // it looks edited, which wins over the removal
				edited := lastSyncedFileState{info: it.base.info}
				edited.info[s.other()].Ctime = 0
				return []baselinePathUpdate{{path: it.path(), lastSyncedFileState: edited}}
			}
		case current.Kind == Absent, (current.Kind == Dir) != (it.base.kind() == Dir):
			return []baselinePathUpdate{{path: it.path()}}
		case refill && current.Kind == File && current.Size == 0 && it.base.info[s].Size > 0 && other.Size > 0:
			empty := lastSyncedFileState{info: it.base.info, hash: sha256.Sum256(nil)}
			empty.info[local].Size = 0
			empty.info[drive].Size = 0
			return []baselinePathUpdate{{path: it.path(), lastSyncedFileState: empty}}
		}
	}

	if it.isGitDir && !(&gitRepo{dir: it}).hasLostEssentialFiles() {
		return nil
	}
	for _, child := range it.children {
		changes = append(changes, protectRemovedFiles(child, chosen, refill)...)
	}
	return changes
}

// needsModesOn reports whether a removed item must stay in the base, because it would return to a side more open than
// it was. A directory returns with its entries.
func (it *diffItem) needsModesOn(s pairSide) bool {
	kind := it.current[s.other()].Kind
	if kind != it.base.kind() || mayHideChanges(it.holdReason) || it.isGitDir || it.inGit || kind == Symlink {
		return false
	}
	returns := func(kid *diffItem) bool { return kid.holdReason == nil && kid.current[s.other()].Kind != Absent }
	return (permsDeniedOnlyOn(s, it.base.info) != 0 && (kind == File || slices.ContainsFunc(it.children, returns))) ||
		slices.ContainsFunc(it.children, func(kid *diffItem) bool { return kid.needsModesOn(s) })
}

// resetPair gives up a base that no longer describes both sides. The local folder may be a copy of one that is still
// synced. Then the pair takes another id, so that the two do not share a marker.
func (r *syncRound) resetPair() error {
	serial, err := r.readMarker()
	if _, missing := errors.AsType[*PauseError](err); err != nil && !missing {
		return err
	}

	isOriginal := r.base != nil && r.roots[local].same(r.base.top.info[local]) && serial <= r.base.serial+1
	isCopy := err == nil && !isOriginal
	if err := ensureExists(r.trees[local], StateDir, FileInfo{Kind: Dir, Perm: 0o700}); err != nil {
		return err
	}

	if r.base == nil {
		r.base = newLastSyncedTree(r.roots, "")
	}
	if err := r.restrictNewTop(); err != nil {
		return err
	}

	s := r.newDiffScanner(r.base)
	top := s.scan(nil) // it also notes the directories that have carried patterns away
	r.notes.Precedence = nil
	if isOriginal {
		r.notes.Precedence, err = r.findPrecedence(top, serial)
		if err != nil {
			return err
		}
	}

	if isCopy {
		r.clearTempFiles(s.leftovers)
		r.notes.ID = NewID()
	}

	r.base = nil
	if err := context.Cause(r.ctx); err != nil {
		return err
	}
	if err := r.saveNotes(r.trees[local]); err != nil {
		return err
	}
	return r.resetBase()
}
