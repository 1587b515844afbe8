package synced

import (
	"cmp"
	"slices"
)

type sideIno struct {
	side pairSide
	ino  uint64
}

// findMoves decides on the renames of one side at whose two names the other side has done nothing.
func (p *planner) findMoves(top *diffItem, unmovable map[string]bool) {
	vanishedByInode := map[sideIno]*diffItem{}
	p.visitOneSided(top, func(it *diffItem, lackingSide pairSide) {
		if it.base != absentNode {
			vanishedByInode[sideIno{lackingSide, it.base.info[lackingSide].Ino}] = it
		}
	})

	var dirs, files []planStep
	p.visitOneSided(top, func(it *diffItem, target pairSide) {
		source := target.other()
		from := vanishedByInode[sideIno{source, it.current[source].Ino}]
		if from == nil || it.base != absentNode {
			return
		}
		if !isSameEntry(it, from.base, source) { // it may have been renamed and edited
			previous := from.current
			previous[source] = from.base.info[source]
			it.withheldPerms = permsDeniedOnlyOn(target, previous)
			return
		}

		it.withheldPerms = 0o077 &^ from.current[target].Perm
		if unmovable[from.path()] {
			return
		}
		if s := (planStep{op: opMove, target: target, item: it, from: from}); it.hasBytes() {
			files = append(files, s)
		} else {
			dirs = append(dirs, s)
		}
	})

	// Directories come first, because their moves take their files along.
	for _, s := range append(dirs, files...) {
		p.considerMove(s)
	}
	findSuccessors(top, vanishedByInode)
}

// visitOneSided visits the items that only one side has. A git directory moves only as a whole.
func (p *planner) visitOneSided(it *diffItem, visit func(it *diffItem, lacking pairSide)) {
	if p.isDecided(it) {
		return
	}
	for _, s := range sides {
		if it.current[s].Kind == Absent && it.current[s.other()].Kind != Absent {
			visit(it, s)
		}
	}
	if it.holdReason == nil && !it.isGitDir && !it.hasBytes() {
		for _, child := range it.children {
			p.visitOneSided(child, visit)
		}
	}
}

// isSameEntry reports whether an item is the file or directory of a node. Numbers of inodes are used again, so they
// alone prove nothing: a directory must still have one of its files.
func isSameEntry(it *diffItem, n *lastSyncedTreeNode, s pairSide) bool {
	return n != absentNode && it.current[s].sameButMode(n.info[s]) &&
		(n.kind() != Dir || slices.ContainsFunc(it.children, func(k *diffItem) bool {
			return isSameEntry(k, n.child(k.name), s)
		}))
}

// considerMove accepts a move, leaves it to a later pass, or drops it. The moves of one pass do not overlap.
func (p *planner) considerMove(s planStep) {
	isMoving := func(it *diffItem) bool { return p.moveSources[it] || p.decidedSteps[it].op == opMove }
	isMovingOrWaiting := func(it *diffItem) bool { return isMoving(it) || it.holdReason == errWaitsForOther }
	maybeWriter := cmp.Or(s.from.maybeWriterError(), s.item.maybeWriterError())
	switch {
	case p.moveSources[s.from]: // a further hard link
	case s.from.anyBelow(func(it *diffItem) bool { return p.decidedSteps[it].op == opMove }):
		// each would wait for the other
	case maybeWriter != nil, isInUse(s.from.holdReason), isInUse(s.item.holdReason),
		s.from.anyAbove(isMovingOrWaiting), s.item.anyAbove(isMovingOrWaiting), s.from.anyBelow(isMoving):
		for _, end := range []*diffItem{s.from, s.item} {
			if end.holdReason == nil && !end.anyAbove(isMovingOrWaiting) {
				end.holdReason = cmp.Or(maybeWriter, errWaitsForOther)
			}
		}
	case s.item.anyBelow((*diffItem).isBlocked), s.from.anyBelow(func(it *diffItem) bool {
		return it.holdReason != nil || it.changed(s.target)
	}):
	default:
		p.decidedSteps[s.item] = s
		p.moveSources[s.from] = true
	}
}

// holdStrandedMoves holds the old name of each move that has got no step, because a directory above its new name must
// wait. Otherwise only the next whole scan would look at the old name again.
func (p *planner) holdStrandedMoves() {
	for _, s := range p.syncPlan[stageMove] {
		delete(p.moveSources, s.from)
	}
	for from := range p.moveSources {
		from.holdReason = errWaitsForOther
	}
}

// maybeWriterError returns the ErrMaybeWriter of an item at or below this one. It ends by itself, so a rename can wait
// for that.
func (it *diffItem) maybeWriterError() error {
	for it := range it.subtree() {
		if isMaybeWriter(it.holdReason) {
			return it.holdReason
		}
	}
	return nil
}
