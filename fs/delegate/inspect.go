package delegate

import (
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// touchedInodes lists the inodes that an op touches.
type touchedInodes struct {
	allDelegated     bool       // all inodes are delegated to this mount
	inos             []meta.Ino // all inodes, directories included
	source           meta.Ino   // the inode whose name the op removes or renames; 0 none
	replaced         meta.Ino   // the inode that a rename replaces; 0 none
	endedDelegations []meta.Ino // inodes whose delegation the op ends
}

// inspectOp returns the inodes that op touches. The caller holds mu. If a name does not exist, the op itself will
// report that.
func (m *Manager) inspectOp(op meta.Op) (touched touchedInodes, err error) {
	uses := meta.Touches(op)
	touched.inos = uses.Inos
	touched.endedDelegations = uses.Ending
	if uses.New.Dir != 0 {
		touched.inos = append([]meta.Ino{uses.New.Dir}, touched.inos...)
	}

	found, err := m.lookupNames(uses.Old)
	if err != nil {
		return touched, err
	}
	touched.inos = slices.Grow(touched.inos, 2*len(uses.Old))
	for i, e := range uses.Old {
		touched.inos = append(touched.inos, e.Dir)
		if found[i] != 0 {
			touched.inos = append(touched.inos, found[i])
		}
	}
	touched.source = found[0]
	touched.replaced = found[1]

	switch {
	case meta.TraitsOf(op).Route != meta.Batched || len(touched.endedDelegations) > 0:
		return touched, nil
	case uses.New.Dir != 0 && uses.New.Name == meta.Nameless && len(uses.Inos) == 0:
		// Mounts tell the leader which nameless files they have open, and the leader must already know the file when
		// that report arrives.
		return touched, nil
	case len(uses.Old) == 2 && uses.Old[0].Dir != uses.Old[1].Dir &&
		(m.isDir(touched.source) || m.isDir(touched.replaced)):
		return touched, nil // only the log can check that a directory is not moved below itself
	}
	if r, ok := op.(meta.Rename); ok && r.Flags&meta.RenameWhiteout != 0 {
		return touched, nil // the log gives the whiteout its inode number
	}

	if m.leavesTree(op, touched) {
		return touched, nil
	}

	touched.allDelegated = true
	for _, ino := range touched.inos {
		touched.allDelegated = touched.allDelegated && m.isDelegatedLocked(ino) && m.opsViaLog[ino] == 0
	}
	return touched, nil
}

// lookupNames returns the inodes of up to two names, or 0 for a name that does not exist.
func (m *Manager) lookupNames(names []meta.NameInDir) (found [2]meta.Ino, err error) {
	if len(names) == 0 {
		return found, nil
	}
	v := m.view()
	defer v.Close()
	for i, e := range names {
		found[i], err = v.Child(e.Dir, e.Name)
		if k := fault.KindOf(err); err != nil && k != fault.NotExist && k != fault.NotDir && k != fault.NameTooLong {
			return found, err
		}
	}
	return found, nil
}

func (m *Manager) isDir(ino meta.Ino) bool {
	if ino == 0 {
		return false
	}
	v := m.view()
	defer v.Close()
	st, err := v.Stat(ino)
	return err != nil || st.Type == meta.Dir
}

// view returns the newest state with the overlay. The caller holds mu.
func (m *Manager) view() *meta.StateView {
	r, index := m.metadata.Newest()
	m.dropAcceptedFromOverlay(r)
	return m.overlay.View(r, index)
}
