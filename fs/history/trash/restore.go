package trash

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// RestoreRequest says what to restore. Paths are clean and absolute.
type RestoreRequest struct {
	Path  string
	ID    string    // one of the entries with that path; "": the newest
	To    string    // the new path, or a directory that takes it; "": the old path
	Since meta.Time // if it is not 0, all removals since then are undone, and no earlier one
	All   bool      // every name that was ever removed comes back
}

// RestorePlan is the way to restore a file or a tree.
type RestorePlan struct {
	Path  string        // that it will have
	Steps []RestoreStep // a directory comes before its entries
	Left  []SkippedEntry

	Narrowing *meta.SetAttr // if it is set, it must be applied before the steps, to keep the top entry closed

	Earlier int // names that only RestoreRequest.All would bring back
	Missing int // names of the removal that the trash no longer has
}

// RestoreStep gives one entry a name.
type RestoreStep struct {
	PathEntry
	To meta.NameInDir
}

// SkippedEntry is an entry that stays in the trash, with everything below it.
type SkippedEntry struct {
	Path  string
	Cause fault.Kind // fault.Exist or Permission
}

// restorePlanner makes one RestorePlan.
type restorePlanner struct {
	*UserView
	RestorePlan
	chosenByDir map[meta.Ino]map[string]*PathEntry // the chosen entry of each name in each directory
	// the shared folder that each planned directory will be part of, or 0
	sharedFolderOf map[meta.Ino]meta.Ino

	unreadable map[meta.TrashKey]bool // versions below the path
}

// PlanRestore plans to bring back the entry at a path, with the tree that it had before its removal. If the path has no
// entry and is a directory in the tree, it plans to undo the last removal below. No step replaces anything.
//
// Errors: fault.NotExist (also for an entry that the user may not see), Exist, Permission, NotDir, Invalid.
func (v *UserView) PlanRestore(ctx context.Context, req RestoreRequest) (RestorePlan, error) {
	p := restorePlanner{
		UserView:       v,
		chosenByDir:    map[meta.Ino]map[string]*PathEntry{},
		sharedFolderOf: map[meta.Ino]meta.Ino{},
	}
	var top PathEntry
	var items []PathEntry
	removedFromLiveDir := false // something was removed from a directory that is still in the tree

	err := v.Each(ctx, req.Path, func(it PathEntry) error {
		switch {
		case it.Time < req.Since:
		case it.Path != req.Path && (IsInternalName(it.asRemoved().Name) || it.InMarkerDir() || isOverwritten(it)):
		case it.Path != req.Path:
			items = append(items, it.asRemoved())
			removedFromLiveDir = removedFromLiveDir || it.parentDir.inTree
		case req.ID == "" && isOverwritten(it) && top.Ino != 0 && !top.Origin.Replaced(): // a removed file comes first
		case req.ID == "" || req.ID == ID(it.Key):
			top = it
		}
		return nil
	})

	if err == nil {
		err = v.checkReadable(ctx, top)
	}
	if err == nil {
		err = p.findUnreadable(ctx, items)
	}
	if err == nil {
		err = p.chooseEntries(top, req, items)
	}

	switch {
	case err != nil:
	case top.Ino != 0:
		err = p.planEntry(top, req.To)
	case req.ID != "":
		recent := ""
		if req.Since != 0 {
			recent = " within that time"
		}
		err = fault.Advise(fault.New("restore", fault.NotExist, "the trash has no entry with the ID %q for %q%s",
			req.ID, req.Path, recent), "dfsctl trash list --all shows the IDs")
	case removedFromLiveDir && req.To == "":
		err = p.planBelow(req.Path)
	case removedFromLiveDir:
		err = fault.Advise(fault.New("restore", fault.Invalid, "the directory %q was not removed", req.Path),
			"the same command without --to, or with the path of something that was removed from it")
	default:
		err = fault.Advise(fault.New("restore", fault.NotExist, "%q is not in the trash", req.Path),
			"dfsctl trash list")
	}

	slices.SortFunc(p.Left, func(a, b SkippedEntry) int { return strings.Compare(a.Path, b.Path) })
	return p.RestorePlan, err
}

// findUnreadable notes the versions that the user may not read.
func (p *restorePlanner) findUnreadable(ctx context.Context, items []PathEntry) error {
	p.unreadable = map[meta.TrashKey]bool{}
	if p.user.UID == 0 {
		return nil
	}

	// Most files are the user's own. One scan finds them much faster than a look-up of each.
	inos := make([]meta.Ino, len(items))
	for i := range items {
		inos[i] = items[i].Ino
	}
	slices.Sort(inos)
	owned := make(map[meta.Ino]bool, len(inos))
	err := p.view.StatEach(slices.Compact(inos), func(_ int, n meta.Inode) { owned[n.Ino] = n.UID == p.user.UID })
	if err != nil {
		return err
	}

	for _, it := range items {
		if owned[it.Ino] && isOpenToOwner(it) {
			continue
		}
		err := p.checkReadable(ctx, it)
		if fault.KindOf(err) == fault.Permission {
			p.unreadable[it.Key] = true
		} else if err != nil {
			return err
		}
	}
	return nil
}

// isOpenToOwner reports whether the owner of an entry's file needs no further right to read it. Owners always get their
// removed and replaced files back, because somebody else may have renamed a private file over them.
func isOpenToOwner(entry PathEntry) bool { return entry.Successor == 0 || !isOverwritten(entry) }

// checkReadable returns fault.Permission for a version that the user may not read, and for a hard link whose file is
// out of their reach.
func (v *UserView) checkReadable(ctx context.Context, entry PathEntry) error {
	if entry.Ino == 0 || entry.Type == meta.Dir || v.user.UID == 0 {
		return nil
	}
	st, err := v.view.Stat(entry.Ino)
	if err != nil || (st.UID == v.user.UID && isOpenToOwner(entry)) {
		return err
	}

	var ok bool
	if entry.Successor == 0 {
		ok, err = v.canFollow(ctx, entry, st)
	} else {
		ok, err = v.MayRead(ctx, entry)
	}
	if err != nil || ok {
		return err
	}
	return fault.Advise(fault.New("restore", fault.Permission, "you may not read this version of %q", entry.Path),
		"ask its owner, or an admin")
}

// planBelow plans the entries of all directories that are in the tree.
func (p *restorePlanner) planBelow(dirPath string) error {
	p.Path = dirPath
	if len(p.chosenByDir) == 0 {
		return fault.Advise(fault.New("restore", fault.NotExist,
			"the trash has only temporary and replaced files from %q", dirPath),
			"dfsctl trash list --all shows them; --all restores them")
	}
	for _, dir := range slices.Sorted(maps.Keys(p.chosenByDir)) {
		if !p.dirs[dir].inTree {
			continue
		}
		if err := p.planEntriesOf(dir); err != nil {
			return err
		}
	}
	return nil
}

// planEntry plans an entry and its tree.
func (p *restorePlanner) planEntry(entry PathEntry, to string) (err error) {
	p.Path = entry.Path
	target := meta.NameInDir{Name: entry.Name}
	if to == "" {
		target.Dir, err = p.planPathTo(entry.Dir)
	} else {
		target, err = p.resolveTarget(entry, to)
	}

	if err == nil {
		err = p.addStep(entry, target, p.Path)
	}
	if err == nil && to != "" {
		err = p.planNarrowing(entry, target.Dir)
	}
	if err != nil {
		return err
	}
	if err := p.planEntriesOf(entry.Ino); err != nil || to == "" {
		return err
	}

	for _, s := range p.Steps[1:] {
		if err := p.checkNotShared(s.PathEntry); err != nil {
			return err
		}
	}
	return nil
}

// planPathTo returns the directory that will have the path of dir. It plans the removed directories on the way, without
// their other entries, unless new directories have their names and may stand in for them.
func (p *restorePlanner) planPathTo(dir meta.Ino) (meta.Ino, error) {
	e, removed := p.removedDirs[dir]
	if !removed {
		if !p.dirs[dir].inTree {
			return 0, fault.Advise(fault.New("restore", fault.NotExist, "its directory is gone"), "--to PATH")
		}
		return dir, nil
	}

	parent, err := p.planPathTo(e.Dir)
	if err != nil {
		return 0, err
	}
	if st, err := p.view.Lookup(parent, e.Name); err == nil && st.Type == meta.Dir {
		if ok, err := p.canSubstituteDir(st.Ino, dir); err != nil || ok {
			return st.Ino, err
		}
	}

	it, err := p.newEntry(e)
	if err != nil {
		return 0, err
	}
	return dir, p.addStep(it, meta.NameInDir{Dir: parent, Name: e.Name}, it.Path)
}

// canSubstituteDir reports whether a new directory has the owner of a removed one, and gives nobody else more rights.
func (p *restorePlanner) canSubstituteDir(created, removed meta.Ino) (bool, error) {
	a, err := p.lookupDir(created)
	if err != nil {
		return false, err
	}
	b, err := p.lookupDir(removed)
	if err != nil {
		return false, err
	}
	newPerms := a.access
	oldPerms := b.access
	wider := newPerms.Mode&^oldPerms.Mode&0o077 != 0 ||
		(oldPerms.Mode&^newPerms.Mode&acl.Sticky != 0 && newPerms.Mode&0o022 != 0)
	sameGroups := newPerms.GID == oldPerms.GID && slices.Equal(newPerms.List, oldPerms.List)
	return newPerms.UID == oldPerms.UID && !wider && (sameGroups || newPerms.Mode&0o077 == 0), nil
}

// resolveTarget returns the new name for an entry that shall have the path "to", or go into that directory.
func (p *restorePlanner) resolveTarget(entry PathEntry, to string) (meta.NameInDir, error) {
	target := meta.NameInDir{Dir: meta.Root, Name: entry.Name}
	names := strings.FieldsFunc(to, func(r rune) bool { return r == '/' })
	p.Path = path.Join(to, entry.Name)

	for i, name := range names {
		if d, err := p.lookupDir(target.Dir); err != nil {
			return target, err
		} else if !p.allowed(d.access, acl.MaySearch) {
			return target, fault.Advise(fault.New("restore", fault.Permission, "%q", to), "--to with your own path")
		}
		st, err := p.view.Lookup(target.Dir, name)
		switch {
		case err == nil && st.Type == meta.Dir:
			target.Dir = st.Ino
		case err != nil && fault.KindOf(err) != fault.NotExist:
			return target, fault.Wrap("restore", err)
		case i == len(names)-1:
			target.Name = name
			p.Path = to
		default:
			return target, fault.Advise(fault.New("restore", fault.NotExist, "there is no directory %q", path.Dir(to)),
				"create it first")
		}
	}
	return target, nil
}

// addStep plans one entry. newPath is the path of its new name.
func (p *restorePlanner) addStep(entry PathEntry, to meta.NameInDir, newPath string) error {
	targetDir, err := p.lookupDir(to.Dir)
	if err != nil {
		return err
	}

	ok, err := p.mayRename(entry)
	if ok && entry.Type == meta.Dir && to.Dir != entry.Dir { // as in a rename, because its ".." changes
		var own *ancestorDir
		own, err = p.lookupDir(entry.Ino)
		ok = p.allowed(own.access, acl.MayWrite)
	}
	if err != nil {
		return err
	}

	if !ok || p.unreadable[entry.Key] || !targetDir.reachable ||
		!p.allowed(targetDir.access, acl.MayWrite|acl.MaySearch) {
		return fault.Advise(fault.New("restore", fault.Permission, "you may not put %q there", newPath),
			"ask its owner, or an admin")
	}

	if targetDir.inTree {
		if _, err := p.view.Lookup(to.Dir, to.Name); err == nil {
			return fault.Advise(fault.New("restore", fault.Exist, "never overwrites, and %q is taken", newPath),
				"the same command with --to and a new path")
		} else if fault.KindOf(err) != fault.NotExist {
			return err
		}
	}

	if err := p.checkSharedFolderEntry(entry, to.Dir, newPath); err != nil {
		return err
	}
	p.Steps = append(p.Steps, RestoreStep{entry, to})
	return nil
}

// checkSharedFolderEntry lets an entry into a shared folder only if the user could also copy it there.
func (p *restorePlanner) checkSharedFolderEntry(entry PathEntry, dir meta.Ino, newPath string) error {
	folder, planned := p.sharedFolderOf[dir]
	if !planned {
		folder = p.dirs[dir].sharedFolder
	}
	if folder == 0 && entry.parentDir.sharedFolder == 0 && entry.Type != meta.Dir {
		return nil
	}

	st, err := p.view.Stat(entry.Ino)
	if err != nil {
		return err
	}
	if st.StaysInside(folder) {
		return fault.Advise(fault.New("restore", fault.Permission, "%q has another name in a shared folder", newPath),
			"restore it within that folder, and copy it from there")
	}

	want := uint32(acl.MayRead)
	if st.Type == meta.Dir {
		want = want | acl.MaySearch
		p.sharedFolderOf[st.Ino] = folder
		if folder == 0 && st.Shared == st.Ino {
			p.sharedFolderOf[st.Ino] = st.Ino
		}
	}

	f, err := p.view.Access(st)
	if err == nil && folder != 0 && !p.allowed(f, want) {
		err = fault.Advise(fault.New("restore", fault.Permission, "you may not read %q, so you cannot share it",
			newPath),
			"ask its owner, or an admin")
	}
	return err
}

// planEntriesOf plans the chosen entries of a directory, under the old names. They come in the order of their removal,
// because an op reads neighbouring entries with one scan, but needs a look-up for each scattered one.
func (p *restorePlanner) planEntriesOf(dir meta.Ino) error {
	byRemoval := func(a, b *PathEntry) int { return a.Key.Compare(b.Key) }
	for _, it := range slices.SortedFunc(maps.Values(p.chosenByDir[dir]), byRemoval) {
		err := p.addStep(*it, it.NameInDir, it.Path)
		switch kind := fault.KindOf(err); {
		case err == nil && it.Type == meta.Dir:
			err = p.planEntriesOf(it.Ino)
		case kind == fault.Exist || kind == fault.Permission:
			p.Left = append(p.Left, SkippedEntry{it.Path, kind})
			err = nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}
