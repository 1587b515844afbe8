package delegate

import (
	"fmt"
	"path"
	"slices"

	"dfs/fs/meta"
)

// reportUndone passes the paths of refused changes that programs saw succeed to Options.Undone. Refused bytes are
// reported with their copies instead.
func (m *Manager) reportUndone(refused []refusedOp) {
	if m.opts.Undone == nil || len(refused) == 0 {
		return
	}
	v := meta.NewView(m.metadata.Newest())
	defer v.Close()
	var paths []string
	for _, r := range refused {
		if !r.awaited && !r.callerWaits {
			paths = append(paths, m.undonePaths(v, r.op)...)
		}
	}
	if len(paths) > 0 {
		slices.Sort(paths)
		m.opts.Undone(slices.Compact(paths))
	}
}

// undonePaths returns the paths that lack the effect of a refused op.
func (m *Manager) undonePaths(v *meta.StateView, op meta.Op) (paths []string) {
	uses := meta.Touches(op)
	_, commit := op.(meta.Commit)
	if (commit && !uses.AttrsOnly) || removedAnyway(v, op) {
		return nil
	}
	for _, e := range append(uses.Old, uses.New) {
		if e.Dir != 0 {
			paths = append(paths, path.Join(m.pathOf(v, e.Dir), e.Name))
		}
	}
	if len(paths) == 0 && uses.Overwrites != 0 {
		paths = append(paths, m.pathOf(v, uses.Overwrites))
	}
	return paths
}

// removedAnyway reports whether op is a removal, and others have removed both its name and its file.
func removedAnyway(v *meta.StateView, op meta.Op) bool {
	if meta.TraitsOf(op).Effect != meta.Removal {
		return false
	}
	name := meta.Touches(op).Old[0]
	if ino, _ := v.Child(name.Dir, name.Name); ino != 0 {
		return false
	}
	st, err := v.Stat(meta.Targets(op)[0])
	return err != nil || st.Nlink == 0
}

// pathOf names an inode for people, even if others have removed it.
func (m *Manager) pathOf(v *meta.StateView, ino meta.Ino) string {
	if p, err := v.Path(ino); err == nil && p != "" {
		return p
	}
	if name := m.Label(ino).Name; name != "" {
		return name
	}
	return fmt.Sprint("inode ", ino)
}

// isWrittenElsewhere reports whether the last bytes of a file have come from another peer.
func (m *Manager) isWrittenElsewhere(ino meta.Ino) bool {
	v := meta.NewView(m.metadata.Newest())
	defer v.Close()
	st, err := v.Stat(ino)
	if err != nil || st.Writer == 0 || st.Writer == m.opts.Session {
		return false
	}
	journals, err := v.Journals()
	ours := func(j meta.SessionJournalLocation) bool { return j.Session == st.Writer && j.Peer == m.opts.Peer }
	return err == nil && !slices.ContainsFunc(journals, ours)
}
