package synced

import "slices"

// A renamed directory is scanned under both names, so each of its files would take two items. A large scan therefore
// keeps only an outline of the directories that one side lacks. That is enough to rename them, and for nothing else.

// outlineItemsMin is the number of items from which on a scan does so.
const outlineItemsMin = 20_000

// reduceToOutline drops the files of a scanned directory that cannot stop its rename, except for one by which to know
// it.
func (s *diffScanner) reduceToOutline(dir *diffItem) {
	present := local
	if dir.current[local].Kind == Absent {
		present = drive
	}

	s.items += len(dir.children)
	if !s.mayAbridge || s.items < s.round.outlineFrom || dir.current[present.other()].Kind != Absent || dir.git ||
		dir.inGit {
		return
	}

	matters := func(it *diffItem) bool {
		return it.held != nil || !it.hasBytes() || (dir.base != absentNode && !it.untouchedOn(present))
	}
	s.round.holdOpenFiles(&diffItem{children: slices.DeleteFunc(slices.Clone(dir.children), matters)})

	var kept []*diffItem
	sampled := false
	for _, it := range dir.children {
		if matters(it) || !sampled {
			kept = append(kept, it)
			sampled = sampled || !matters(it)
		}
	}
	dir.children, s.abridged = kept, s.abridged || len(kept) < len(dir.children)
}

// renamesOfDirs returns the part of a plan for which an outline is enough: these renames, and their new parents.
func (p *syncPlan) renamesOfDirs() *syncPlan {
	var part syncPlan
	parents := map[*diffItem]bool{}
	for _, s := range p[moving] {
		if s.op == move && !s.item.hasBytes() {
			part[moving] = append(part[moving], s)
			for dir := s.item.parent; dir != nil; dir = dir.parent {
				parents[dir] = true
			}
		}
	}
	part[makingDirs] = slices.DeleteFunc(p[makingDirs], func(s planStep) bool { return !parents[s.item] })
	return &part
}

// passOverOutline renames directories, and leaves all hints to the next pass, which scans in full.
func (r *syncRound) passOverOutline(p *syncPlan, h *subtreesToRescan) error {
	r.outlined = true
	r.again.Store(true)
	r.mu.Lock()
	r.hints.merge(h)
	r.mu.Unlock()
	return r.execute(p.renamesOfDirs())
}
