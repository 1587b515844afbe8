package trash

import (
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// planNarrowing plans to close an entry that moves to another path, as far as that path is more open than its own. The
// error is fault.Permission if no mode keeps it closed. A symbolic link opens nothing.
func (p *restorePlanner) planNarrowing(entry PathEntry, targetDir meta.Ino) error {
	if entry.Type == meta.Symlink {
		return nil
	}
	st, err := p.view.Stat(entry.Ino)
	if err != nil {
		return err
	}
	file, err := p.view.Access(st)
	if err != nil {
		return err
	}
	dir, err := p.view.Stat(targetDir)
	if err != nil {
		return err
	}

	before := acl.PathPerms{File: file, Way: append(p.ancestorPerms(entry.parentDir), entry.DirAccess())}
	after := acl.PathPerms{IsDir: entry.Type == meta.Dir, Way: p.ancestorPerms(p.dirs[targetDir])}
	withdrawals := acl.Withdrawals[:]
	if st.Nlink > 0 || (p.user.UID != 0 && p.user.UID != st.UID) { // the mode is also that of its other names
		withdrawals = withdrawals[:1]
	}
	for _, bits := range withdrawals {
		narrowed := file
		narrowed.Mode &^= bits
		// A shared folder gives its group access whatever the mode says, so a narrower mode may not be enough.
		after.File = dir.AccessInside(st.AccessInside(narrowed, st.Type), st.Type)
		if after.WiderThan(before, p.user.UID) {
			continue
		}
		if bits != 0 {
			p.Narrowing = &meta.SetAttr{Ino: st.Ino, Mask: meta.SetMode, Mode: narrowed.Mode}
		}
		return nil
	}
	return moreReadersError(p.Path)
}

// checkNotShared refuses a private entry of a tree that moves into a shared folder, because the group would get it.
func (p *restorePlanner) checkNotShared(entry PathEntry) error {
	folder := p.sharedFolderOf[entry.Dir]
	if folder == 0 || entry.Type == meta.Symlink {
		return nil
	}
	st, err := p.view.Stat(entry.Ino)
	if err != nil || st.Shared == folder {
		return err
	}
	file, err := p.view.Access(st)
	if err != nil {
		return err
	}
	top, err := p.view.Stat(folder)
	if err != nil {
		return err
	}

	now := acl.PathPerms{File: top.AccessInside(file, st.Type), IsDir: st.Type == meta.Dir}
	if now.WiderThan(acl.PathPerms{File: file}, p.user.UID) {
		return moreReadersError(entry.Path)
	}
	return nil
}

func moreReadersError(at string) error {
	return fault.Advise(fault.New("restore", fault.Permission, "more people could read %q than before", at),
		"the same command with --to in a private folder; to share it, move it from there")
}

// ancestorPerms returns the rights to a directory and to those above it, also as they were when one of them was
// removed.
func (v *UserView) ancestorPerms(d *ancestorDir) []acl.FilePerms {
	var perms []acl.FilePerms
	for ; d != nil && len(perms) < pathMax; d = d.parent { // damage may have made a circle
		perms = append(perms, d.access)
		if d.removal != nil {
			perms = append(perms, accessAtRemoval(*d.removal, d.parent))
		}
	}
	return perms
}
