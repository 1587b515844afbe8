package trash

import (
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// planNarrowing plans to close an entry that moves to another path, as far as that path is more open than its own. The
// error is fault.Permission if no mode keeps it closed. A symbolic link opens nothing.
func (p *restorePlanner) planNarrowing(it PathEntry, into meta.Ino) error {
	if it.Type == meta.Symlink {
		return nil
	}
	st, err := p.view.Stat(it.Ino)
	if err != nil {
		return err
	}
	file, err := p.view.Access(st)
	if err != nil {
		return err
	}
	dir, err := p.view.Stat(into)
	if err != nil {
		return err
	}

	before := acl.FileAndAncestorPerms{File: file, Way: append(p.ancestorPerms(it.parentDir), it.DirAccess())}
	after := acl.FileAndAncestorPerms{IsDir: it.Type == meta.Dir, Way: p.ancestorPerms(p.dirs[into])}
	withdrawals := acl.Withdrawals[:]
	if st.Nlink > 0 || (p.who.UID != 0 && p.who.UID != st.UID) { // the mode is also that of its other names
		withdrawals = withdrawals[:1]
	}
	for _, bits := range withdrawals {
		closed := file
		closed.Mode &^= bits
		after.File = dir.AccessInside(st.AccessInside(closed, st.Type), st.Type) // it is still shared when it is closed
		if after.WiderThan(before, p.who.UID) {
			continue
		}
		if bits != 0 {
			p.Narrowing = &meta.SetAttr{Ino: st.Ino, Mask: meta.SetMode, Mode: closed.Mode}
		}
		return nil
	}
	return moreReadersError(p.Path)
}

// checkNotShared refuses a private entry of a tree that moves into a shared folder, because the group would get it.
func (p *restorePlanner) checkNotShared(it PathEntry) error {
	folder := p.shared[it.Dir]
	if folder == 0 || it.Type == meta.Symlink {
		return nil
	}
	st, err := p.view.Stat(it.Ino)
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

	now := acl.FileAndAncestorPerms{File: top.AccessInside(file, st.Type), IsDir: st.Type == meta.Dir}
	if now.WiderThan(acl.FileAndAncestorPerms{File: file}, p.who.UID) {
		return moreReadersError(it.Path)
	}
	return nil
}

func moreReadersError(at string) error {
	return fault.Advise(fault.New("restore", fault.Permission, "more people could read %q than before", at),
		"the same command with --to in a private folder; to share it, move it from there")
}

// ancestorPerms returns the rights to a directory and to those above it, also as they were when one of them was
// removed.
func (v *UserView) ancestorPerms(d *ancestorPathAndAccess) []acl.FilePerms {
	var way []acl.FilePerms
	for ; d != nil && len(way) < pathMax; d = d.parent { // damage may have made a circle
		way = append(way, d.access)
		if d.removal != nil {
			way = append(way, accessAtRemoval(*d.removal, d.parent))
		}
	}
	return way
}
