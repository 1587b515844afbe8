package synced

import "slices"

// A renamed directory is scanned under both names, so each of its files would take two items. A large scan therefore
// keeps only an outline of the directories that one side lacks. That is enough to rename them, and for nothing else.

// outlineItemsMin is the number of items from which on a scan does so.
const outlineItemsMin = 20_000

// reduceToOutline drops the files of a scanned directory that cannot stop its rename, except for one by which to know
// it.
func (s *diffScanner) reduceToOutline(dir *diffItem) {
	presentSide := local
	if dir.current[local].Kind == Absent {
		presentSide = drive
	}

	s.itemCount += len(dir.children)
	if !s.mayUseOutline || s.itemCount < s.round.outlineThreshold || dir.current[presentSide.other()].Kind != Absent ||
		dir.isGitDir || dir.inGit {
		return
	}

	mayBlockRename := func(it *diffItem) bool {
		return it.holdReason != nil || !it.hasBytes() || (dir.base != absentNode && !it.untouchedOn(presentSide))
	}
	s.round.holdOpenFiles(&diffItem{children: slices.DeleteFunc(slices.Clone(dir.children), mayBlockRename)})

	var kept []*diffItem
	sampled := false
	for _, it := range dir.children {
		if mayBlockRename(it) || !sampled {
			kept = append(kept, it)
			sampled = sampled || !mayBlockRename(it)
		}
	}
	dir.children, s.usedOutline = kept, s.usedOutline || len(kept) < len(dir.children)
}

// renamesOfDirs returns the part of a plan for which an outline is enough: these renames, and their new parents.
func (p *syncPlan) renamesOfDirs() *syncPlan {
	var part syncPlan
	parents := map[*diffItem]bool{}
	for _, s := range p[stageMove] {
		if s.op == opMove && !s.item.hasBytes() {
			part[stageMove] = append(part[stageMove], s)
			for dir := s.item.parent; dir != nil; dir = dir.parent {
				parents[dir] = true
			}
		}
	}
	part[stageMakeDirs] = slices.DeleteFunc(p[stageMakeDirs], func(s planStep) bool { return !parents[s.item] })
	return &part
}

// passOverOutline renames directories, and leaves all hints to the next pass, which scans in full.
func (r *syncRound) passOverOutline(p *syncPlan, h *subtreesToRescan) error {
	r.usedOutline = true
	r.needsAnotherPass.Store(true)
	r.mu.Lock()
	r.hints.merge(h)
	r.mu.Unlock()
	return r.execute(p.renamesOfDirs())
}
