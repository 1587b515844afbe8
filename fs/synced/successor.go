package synced

import "errors"

// A rename that cannot travel as such becomes a copy and a removal. If a program delays the copy, the removal waits
// too. Otherwise the other side would have the file under neither name.

// removalAwaitsCopyError is the errWaitsForOther of an old name. Its value is the new path.
type removalAwaitsCopyError string

func (removalAwaitsCopyError) Error() string { return errWaitsForOther.Error() }
func (removalAwaitsCopyError) Unwrap() error { return errWaitsForOther }

// findSuccessors links the names that one side has lost to the new names of their inodes. An inode whose number was
// used again merely delays a removal.
func findSuccessors(it *diffItem, gone map[sideIno]*diffItem) {
	for _, s := range sides {
		if from := gone[sideIno{s, it.current[s].Ino}]; from != nil && from.base.kind() == it.current[s].Kind {
			from.linkSuccessor(it)
		}
	}
	if !it.isGitDir {
		for _, kid := range it.children {
			findSuccessors(kid, gone)
		}
	}
}

// linkSuccessor also links the files of a directory by their names, because a save may have given them new inodes.
func (it *diffItem) linkSuccessor(successor *diffItem) {
	if it.checkSuccessor() != nil {
		return
	}
	it.successor = successor
	if err := it.checkSuccessor(); err != nil && (it.holdReason == nil || it.holdReason == errWaitsForOther) {
		it.holdReason = err
	}
	for _, kid := range it.children {
		if next := successor.child(kid.name); next != nil {
			kid.linkSuccessor(next)
		}
	}
}

// checkSuccessor fails if a program keeps the item's successor from travelling. Other failures do not count, because a
// full disk may need the removal first.
func (it *diffItem) checkSuccessor() error {
	if it.successor.anyAbove(func(it *diffItem) bool {
		return isInUse(it.holdReason) || isRace(it.holdReason) || isMaybeWriter(it.holdReason)
	}) {
		return removalAwaitsCopyError(it.successor.path())
	}
	return nil
}

func isMaybeWriter(err error) bool { return errors.Is(err, ErrMaybeWriter) }

// hintSuccessors adds both names of each waiting rename. Alone, the old name would look like a removal. The caller
// holds p.mu.
func (p *FolderPair) hintSuccessors() {
	for old, pr := range p.problems {
		if next, is := errors.AsType[removalAwaitsCopyError](pr.err); is {
			p.hints.add(old)
			p.hints.add(string(next))
		}
	}
}
