package trash

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// sequelWithin is the longest time between the removal of a tree's files and that of its empty directories.
const sequelWithin = meta.Time(time.Minute)

// treeUndeleteCandidates is the past of one tree: the entries that could come back into it, and its losses. Both have
// the oldest first. Entries without an origin form the removal 0.
type treeUndeleteCandidates struct {
	*UserView
	entries []PathEntry
	losses  []meta.PurgedTrashEntryCount

	chosen map[uint32]bool // the removals to undo
	first  meta.TrashEntry // their oldest entry
}

// undeleteCandidates returns the history of the removed directory top, or if top is empty that of the live one at
// req.Path. items are the entries below that path.
func (v *UserView) undeleteCandidates(
	top PathEntry, req RestoreRequest, items []PathEntry,
) (h *treeUndeleteCandidates, err error) {
	h = &treeUndeleteCandidates{UserView: v, chosen: map[uint32]bool{}}

	known := map[meta.Ino]bool{}
	var inside func(meta.Ino) bool
	inside = func(dir meta.Ino) bool {
		is, ok := known[dir]
		if ok {
			return is
		}
		known[dir] = false
		if e, removed := v.removed[dir]; removed {
			is = dir == top.Ino || (!cluster.IsStaged(e.Name) && inside(e.Dir))
		} else if top.Ino == 0 {
			d, failed := v.lookupDir(dir)
			is = d.live && strings.HasPrefix(d.path+"/", strings.TrimSuffix(req.Path, "/")+"/")
			err = cmp.Or(err, failed)
		}
		known[dir] = is
		return is
	}
	h.entries = slices.DeleteFunc(items, func(it PathEntry) bool { return !inside(it.Dir) })
	if top.Ino != 0 && top.Type != meta.Dir {
		return h, err
	}

	left := map[uint32]bool{top.Origin.Removal: true}
	for _, it := range h.entries {
		left[it.Origin.Removal] = true
	}

	byDir := map[meta.Ino][]meta.PurgedTrashEntryCount{}
	err = cmp.Or(err, v.view.EachDroppedNames(func(dir meta.Ino, l meta.PurgedTrashEntryCount) {
		_, removed := v.removed[dir]
		later := len(h.entries) > 0 && l.Last.Compare(h.entries[0].Key) > 0
		if l.Time >= req.Since && (removed || later || left[l.Removal] || req.Since != 0) {
			byDir[dir] = append(byDir[dir], l)
		}
	}))

	for dir, list := range byDir {
		if inside(dir) {
			d, failed := v.lookupDir(dir)
			err = cmp.Or(err, failed)
			if d.reached && v.allowed(d.access, acl.MayRead) {
				h.losses = append(h.losses, list...)
			}
		}
	}
	slices.SortFunc(h.losses, func(a, b meta.PurgedTrashEntryCount) int { return a.Last.Compare(b.Last) })
	return h, err
}

func isDeliberate(it PathEntry) bool {
	return it.Origin.Kind == meta.Deliberate || it.Origin.Kind == meta.Unrecorded
}

// mayBeUserWork reports whether a program has removed a file of its own that may still be somebody's work: unlike most
// locks, it has bytes and no other name.
func (v *UserView) mayBeUserWork(it PathEntry) (bool, error) {
	if it.Origin.Kind != meta.OwnFile {
		return false, nil
	}
	st, err := v.view.Stat(it.Ino)
	return st.Size > 0 && st.Nlink == 0, err
}

// isNameTaken reports whether the name of an entry is in use.
func (v *UserView) isNameTaken(it PathEntry) (bool, error) {
	if !it.parentDir.live {
		return false, nil
	}
	_, err := v.view.Lookup(it.Dir, it.Name)
	if errors.Is(err, fault.NotExist) {
		return false, nil
	}
	return err == nil, err
}

// chooseFrom adds the removal of an entry, and all that were under way during it or came after it.
func (c *treeUndeleteCandidates) chooseFrom(e meta.TrashEntry) {
	c.chosen[e.Origin.Removal] = true
	c.first = e
	began := map[uint32]*meta.TrashEntry{}
	for i, it := range slices.Backward(c.entries) {
		if isDeliberate(it) || (it.Origin == e.Origin && it.Origin.Kind == meta.OwnFile) {
			began[it.Origin.Removal] = &c.entries[i].TrashEntry
		}
	}

	include := func(removal uint32) {
		c.chosen[removal] = true
		if first := began[removal]; first != nil && first.Key.Compare(c.first.Key) < 0 {
			c.first = *first
		}
	}

	include(e.Origin.Removal)
	for _, it := range slices.Backward(c.entries) {
		if isDeliberate(it) && it.Key.Compare(c.first.Key) >= 0 {
			include(it.Origin.Removal)
		}
	}
}

// newestMatching returns the newest entry that meets a condition and whose name is free, or an empty one. It prefers
// deliberate removals to doubtful ones.
func (c *treeUndeleteCandidates) newestMatching(meets func(PathEntry) bool) (found meta.TrashEntry, err error) {
	for _, it := range slices.Backward(c.entries) {
		if !meets(it) {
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
		last, err = c.newestMatching(func(it PathEntry) bool { return it.parentDir.live })
	}
	if err != nil || last.Ino == 0 {
		return err
	}

	c.chooseFrom(last)
	emptied := map[meta.Ino]bool{top.Ino: true}
	for _, it := range c.entries {
		if isDeliberate(it) && c.chosen[it.Origin.Removal] && it.Type != meta.Dir {
			return nil
		}
		emptied[it.Ino] = it.Type == meta.Dir
	}

	if c.missingNames(false) > 0 || last.Type != meta.Dir {
		return nil
	}

	// The removal took only directories, so another command has emptied them.
	since := c.first.Time - sequelWithin
	last, err = c.newestMatching(func(it PathEntry) bool {
		return it.Type != meta.Dir && it.Time >= since && emptied[it.Dir]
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

	h, err := v.undeleteCandidates(top, RestoreRequest{Path: top.Path}, items)
	if err == nil {
		err = h.chooseLast(top)
	}
	began := cmp.Or(h.first.Time, top.Time)
	for _, l := range h.losses {
		if h.chosen[l.Removal] {
			began = min(began, l.Time)
		}
	}
	return began, err
}

// missingNames returns the number of names that the trash has dropped since the chosen removals began, or at all.
func (c *treeUndeleteCandidates) missingNames(all bool) (names int) {
	for _, l := range c.losses {
		if all || c.chosen[l.Removal] || (len(c.chosen) > 0 && l.Last.Compare(c.first.Key) > 0) {
			names += int(l.Names)
		}
	}
	return names
}

// isWanted reports whether a restore tries to bring an entry back.
func (c *treeUndeleteCandidates) isWanted(it PathEntry, req RestoreRequest) (bool, error) {
	switch {
	case req.All:
		return true, nil
	case len(c.chosen) == 0 && it.parentDir.live && !it.Origin.Temporary(): // the answer says that the names are taken
		return c.isNameTaken(it)
	case req.Since == 0 && (!c.chosen[it.Origin.Removal] || it.Key.Compare(c.first.Key) < 0):
		return false, nil
	case isDeliberate(it):
		return true, nil
	}
	return c.mayBeUserWork(it)
}

// chooseEntries fills p.below with the entries that shall come back, and counts the others.
func (p *restorePlanner) chooseEntries(top PathEntry, req RestoreRequest, items []PathEntry) error {
	h, err := p.undeleteCandidates(top, req, items)
	if err == nil {
		err = h.chooseLast(top)
	}
	if err != nil {
		return err
	}

	others := map[meta.NameInDir]PathEntry{}
	for _, it := range h.entries {
		switch wanted, err := h.isWanted(it, req); {
		case err != nil:
			return err
		case !wanted:
			others[it.NameInDir] = it
		case p.below[it.Dir] == nil:
			p.below[it.Dir] = map[string]PathEntry{it.Name: it}
		default:
			p.below[it.Dir][it.Name] = it
		}
	}

	for _, it := range others {
		if taken, err := p.isNameTaken(it); err != nil {
			return err
		} else if !taken && p.below[it.Dir][it.Name].Ino == 0 {
			p.Earlier++
		}
	}
	p.Missing = h.missingNames(req.Since != 0)
	return nil
}
