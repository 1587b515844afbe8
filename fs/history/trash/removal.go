package trash

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// dirRemovalLagMax is the longest time between the removal of a tree's files and that of its empty directories.
const dirRemovalLagMax = meta.Time(time.Minute)

// treeUndeleteCandidates holds the past of one tree: the entries that could come back into it, and its losses. Both
// have the oldest first. Entries without an origin form the removal 0.
type treeUndeleteCandidates struct {
	*UserView
	entries []PathEntry
	losses  []meta.DroppedNames

	chosenRemovals map[uint32]bool // the removals to undo
	oldestChosen   meta.TrashEntry // their oldest entry
}

// undeleteCandidates returns the history of the removed directory top, or if top is empty that of the live one at
// req.Path. items are the entries below that path.
func (v *UserView) undeleteCandidates(
	top PathEntry, req RestoreRequest, items []PathEntry,
) (h *treeUndeleteCandidates, err error) {
	h = &treeUndeleteCandidates{UserView: v, chosenRemovals: map[uint32]bool{}}

	insideByDir := map[meta.Ino]bool{}
	var inside func(meta.Ino) bool
	inside = func(dir meta.Ino) bool {
		isInside, ok := insideByDir[dir]
		if ok {
			return isInside
		}
		insideByDir[dir] = false
		if e, removed := v.removedDirs[dir]; removed {
			isInside = dir == top.Ino || (!cluster.IsStaged(e.Name) && inside(e.Dir))
		} else if top.Ino == 0 {
			d, failed := v.lookupDir(dir)
			isInside = d.inTree && fspath.IsWithin(d.path, req.Path)
			err = cmp.Or(err, failed)
		}
		insideByDir[dir] = isInside
		return isInside
	}
	h.entries = slices.DeleteFunc(items, func(it PathEntry) bool { return !inside(it.Dir) })
	if top.Ino != 0 && top.Type != meta.Dir {
		return h, err
	}

	remainingRemovals := map[uint32]bool{top.Origin.Removal: true}
	for _, it := range h.entries {
		remainingRemovals[it.Origin.Removal] = true
	}

	byDir := map[meta.Ino][]meta.DroppedNames{}
	err = cmp.Or(err, v.view.EachDroppedNames(func(dir meta.Ino, l meta.DroppedNames) {
		_, removed := v.removedDirs[dir]
		later := len(h.entries) > 0 && l.Last.Compare(h.entries[0].Key) > 0
		if l.Time >= req.Since && (removed || later || remainingRemovals[l.Removal] || req.Since != 0) {
			byDir[dir] = append(byDir[dir], l)
		}
	}))

	for dir, list := range byDir {
		if inside(dir) {
			d, failed := v.lookupDir(dir)
			err = cmp.Or(err, failed)
			if d.reachable && v.allowed(d.access, acl.MayRead) {
				h.losses = append(h.losses, list...)
			}
		}
	}
	slices.SortFunc(h.losses, func(a, b meta.DroppedNames) int { return a.Last.Compare(b.Last) })
	return h, err
}

func isDeliberate(it PathEntry) bool {
	return it.Origin.Kind == meta.Deliberate || it.Origin.Kind == meta.Unrecorded
}

// mayBeUserWork reports whether a program has removed a file of its own that may still be somebody's work: unlike most
// locks, it has bytes and no other name.
func (v *UserView) mayBeUserWork(entry PathEntry) (bool, error) {
	if entry.Origin.Kind != meta.OwnFile {
		return false, nil
	}
	st, err := v.view.Stat(entry.Ino)
	return st.Size > 0 && st.Nlink == 0, err
}

// isNameTaken reports whether the name of an entry is in use.
func (v *UserView) isNameTaken(entry PathEntry) (bool, error) {
	if !entry.parentDir.inTree {
		return false, nil
	}
	_, err := v.view.Lookup(entry.Dir, entry.Name)
	if errors.Is(err, fault.NotExist) {
		return false, nil
	}
	return err == nil, err
}

// chooseFrom adds the removal of an entry, and all that were under way during it or came after it.
func (c *treeUndeleteCandidates) chooseFrom(e meta.TrashEntry) {
	c.chosenRemovals[e.Origin.Removal] = true
	c.oldestChosen = e
	firstEntryOf := map[uint32]*meta.TrashEntry{}
	for i, it := range slices.Backward(c.entries) {
		if isDeliberate(it) || (it.Origin == e.Origin && it.Origin.Kind == meta.OwnFile) {
			firstEntryOf[it.Origin.Removal] = &c.entries[i].TrashEntry
		}
	}

	include := func(removal uint32) {
		c.chosenRemovals[removal] = true
		if first := firstEntryOf[removal]; first != nil && first.Key.Compare(c.oldestChosen.Key) < 0 {
			c.oldestChosen = *first
		}
	}

	include(e.Origin.Removal)
	for _, it := range slices.Backward(c.entries) {
		if isDeliberate(it) && it.Key.Compare(c.oldestChosen.Key) >= 0 {
			include(it.Origin.Removal)
		}
	}
}

// newestMatching returns the newest entry that meets a condition and whose name is free, or an empty one. It prefers
// deliberate removals to doubtful ones.
func (c *treeUndeleteCandidates) newestMatching(matches func(PathEntry) bool) (found meta.TrashEntry, err error) {
	for _, it := range slices.Backward(c.entries) {
		if !matches(it) {
			continue
		}
		ok := isDeliberate(it)
		taken := false
		if !ok && found.Ino == 0 {
			ok, err = c.mayBeUserWork(it)
		}
		if ok {
			taken, err = c.isNameTaken(it)
		}
		if ok && !taken {
			found = it.TrashEntry
		}
		if err != nil || (isDeliberate(it) && !taken) {
			break
		}
	}
	return found, err
}

// chooseLast chooses the removal of top, or for a live directory the last one that can be undone.
func (c *treeUndeleteCandidates) chooseLast(top PathEntry) (err error) {
	last := top.TrashEntry
	if last.Ino == 0 {
		last, err = c.newestMatching(func(it PathEntry) bool { return it.parentDir.inTree })
	}
	if err != nil || last.Ino == 0 {
		return err
	}

	c.chooseFrom(last)
	emptiedDirs := map[meta.Ino]bool{top.Ino: true}
	for _, it := range c.entries {
		if isDeliberate(it) && c.chosenRemovals[it.Origin.Removal] && it.Type != meta.Dir {
			return nil
		}
		emptiedDirs[it.Ino] = it.Type == meta.Dir
	}

	if c.missingNames(false) > 0 || last.Type != meta.Dir {
		return nil
	}

	// The removal took only directories, so another command has emptied them.
	since := c.oldestChosen.Time - dirRemovalLagMax
	last, err = c.newestMatching(func(it PathEntry) bool {
		return it.Type != meta.Dir && it.Time >= since && emptiedDirs[it.Dir]
	})
	if n := len(c.losses) - 1; n >= 0 && c.losses[n].Time >= since && c.losses[n].Last.Compare(last.Key) > 0 {
		c.chooseFrom(meta.TrashEntry{Key: c.losses[n].Last, Origin: meta.RemovalOrigin{Removal: c.losses[n].Removal}})
	} else if last.Ino != 0 {
		c.chooseFrom(last)
	}
	return err
}

// RemovalBegan returns when the removal began that PlanRestore would undo for the entry of a directory.
func (v *UserView) RemovalBegan(ctx context.Context, top PathEntry) (meta.Time, error) {
	var items []PathEntry
	err := v.Each(ctx, top.Path, func(it PathEntry) error {
		items = append(items, it)
		return nil
	})
	if err != nil {
		return 0, err
	}

	candidates, err := v.undeleteCandidates(top, RestoreRequest{Path: top.Path}, items)
	if err == nil {
		err = candidates.chooseLast(top)
	}
	began := cmp.Or(candidates.oldestChosen.Time, top.Time)
	for _, l := range candidates.losses {
		if candidates.chosenRemovals[l.Removal] {
			began = min(began, l.Time)
		}
	}
	return began, err
}

// missingNames returns the number of names that the trash has dropped since the chosen removals began, or at all.
func (c *treeUndeleteCandidates) missingNames(all bool) (names int) {
	for _, l := range c.losses {
		if all || c.chosenRemovals[l.Removal] || (len(c.chosenRemovals) > 0 && l.Last.Compare(c.oldestChosen.Key) > 0) {
			names += int(l.Names)
		}
	}
	return names
}

// isWanted reports whether a restore tries to bring an entry back.
func (c *treeUndeleteCandidates) isWanted(entry PathEntry, req RestoreRequest) (bool, error) {
	switch {
	case req.All:
		return true, nil
	case len(c.chosenRemovals) == 0 && entry.parentDir.inTree && !entry.Origin.Temporary():
		// the answer says that the names are taken
		return c.isNameTaken(entry)
	case req.Since == 0 && (!c.chosenRemovals[entry.Origin.Removal] || entry.Key.Compare(c.oldestChosen.Key) < 0):
		return false, nil
	case isDeliberate(entry):
		return true, nil
	}
	return c.mayBeUserWork(entry)
}

// chooseEntries fills p.below with the entries that shall come back, and counts the others.
func (p *restorePlanner) chooseEntries(top PathEntry, req RestoreRequest, items []PathEntry) error {
	candidates, err := p.undeleteCandidates(top, req, items)
	if err == nil {
		err = candidates.chooseLast(top)
	}
	if err != nil {
		return err
	}

	unchosen := map[meta.NameInDir]PathEntry{}
	for i, it := range candidates.entries {
		switch wanted, err := candidates.isWanted(it, req); {
		case err != nil:
			return err
		case !wanted:
			unchosen[it.NameInDir] = it
		case p.chosenByDir[it.Dir] == nil:
			p.chosenByDir[it.Dir] = map[string]*PathEntry{it.Name: &candidates.entries[i]}
		default:
			p.chosenByDir[it.Dir][it.Name] = &candidates.entries[i]
		}
	}

	for _, it := range unchosen {
		if taken, err := p.isNameTaken(it); err != nil {
			return err
		} else if !taken && p.chosenByDir[it.Dir][it.Name] == nil {
			p.Earlier++
		}
	}
	p.Missing = candidates.missingNames(req.Since != 0)
	return nil
}
