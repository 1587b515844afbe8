package delegate

import (
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// In a tree with commit=writeback, acquired inodes are treated like those of a new directory: they get the flag
// hasWriteBack instead of inOldDir. Wherever that is not safe, an inode is demoted, which swaps the flags back for the
// rest of its delegation. DESIGN.md has the reasons.

// isInWriteBackTree is meta.StateView.InWriteBackTree for a caller that grants something. An error grants nothing.
func isInWriteBackTree(v *meta.StateView, ino meta.Ino) bool {
	in, err := v.InWriteBackTree(ino)
	return in && err == nil
}

// mayBeInWriteBackTree is meta.StateView.InWriteBackTree for a caller that takes a precaution. An error calls for it.
func mayBeInWriteBackTree(v *meta.StateView, ino meta.Ino) bool {
	in, err := v.InWriteBackTree(ino)
	return in || err != nil
}

// InWriteBackTree implements vfs.Delegations.
func (m *Manager) InWriteBackTree(ino meta.Ino) bool {
	v := m.lockedView()
	defer v.Close()
	return mayBeInWriteBackTree(v, ino)
}

// lockedView is view for a caller that does not hold mu.
func (m *Manager) lockedView() *meta.StateView {
	m.lock()
	defer m.mu.Unlock()
	return m.view()
}

// IsCreationQueued implements vfs.Delegations.
func (m *Manager) IsCreationQueued(ino meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	return m.delegations[ino] != nil && !m.delegations[ino].confirmed
}

// promote gives write-back caching to those newly acquired inodes that may have it. The caller holds mu.
func (m *Manager) promote(candidates []acquireCandidate) {
	v := m.view()
	defer v.Close()
	if hasRules, _ := v.HasWriteBackRules(); !hasRules {
		return
	}

	inTree := map[meta.Ino]bool{}
	for _, c := range candidates {
		held := m.delegations[c.ino]
		st, err := v.Stat(c.ino)
		if held == nil || err != nil {
			continue
		}

		home := st.HomeDir()
		if _, known := inTree[home]; !known {
			inTree[home] = isInWriteBackTree(v, home)
		}
		// An op under way may give a file another name, or may have truncated it without a version.
		if !inTree[home] || (st.Type != meta.Dir && (st.Nlink != 1 || m.opsViaLog[c.ino] > 0 || m.isInUse(c.ino))) {
			continue
		}

		if st.Type == meta.File {
			names, _, err := v.Names(c.ino)
			if err != nil || len(names) != 1 {
				continue
			}
			held.lastKnown = meta.LastKnownFileAttrs{Name: names[0].Name, UID: st.UID, GID: st.GID, Size: st.Size}
		}
		held.hasWriteBack = true
		held.inOldDir = false
		held.byRule = true
		held.rulesSeen = m.ruleChanges
		if m.opts.Promoted != nil {
			m.opts.Promoted()
		}
	}
}

func (m *Manager) isInUse(ino meta.Ino) bool { return m.opts.InUse != nil && m.opts.InUse(ino) }

// demote makes the inode's changes wait for the log, as in any acquired directory.
func (d *delegation) demote() {
	d.hasWriteBack = false
	d.inOldDir = true
	d.byRule = false
}

// checkRule returns the delegation of ino, or nil. It first demotes the inode if its rule has ended. The caller holds
// mu.
func (m *Manager) checkRule(ino meta.Ino) *delegation {
	held := m.delegations[ino]
	if held == nil || !held.byRule || held.rulesSeen == m.ruleChanges {
		return held
	}

	v := m.view()
	defer v.Close()
	held.rulesSeen = m.ruleChanges
	if !isInWriteBackTree(v, ino) {
		held.demote()
	}
	return held
}

// filesLosingRule returns the files that have write-back caching only by a rule, and that op gives a second name or
// moves out of their tree. The caller holds mu.
func (m *Manager) filesLosingRule(op meta.Op, touched touchedInodes) (files []meta.Ino) {
	byRule := func(ino meta.Ino) bool { return m.delegations[ino] != nil && m.delegations[ino].byRule }
	leaves := func(ino, dir meta.Ino) bool {
		if !byRule(ino) || m.isDir(ino) {
			return false
		}
		v := m.view()
		defer v.Close()
		return !isInWriteBackTree(v, dir)
	}

	switch o := op.(type) {
	case meta.Link:
		if byRule(o.Ino) {
			files = append(files, o.Ino)
		}
	case meta.Rename:
		if o.OldDir != o.NewDir && leaves(touched.source, o.NewDir) {
			files = append(files, touched.source)
		}
		if o.OldDir != o.NewDir && o.Flags&meta.RenameExchange != 0 && leaves(touched.replaced, o.OldDir) {
			files = append(files, touched.replaced)
		}
	}
	return files
}

// leavesTree reports whether op moves or links a file out of the tree that gives it write-back caching. Such an op goes
// through the log. The caller holds mu.
func (m *Manager) leavesTree(op meta.Op, touched touchedInodes) bool {
	if len(m.filesLosingRule(op, touched)) == 0 {
		return false
	}
	link, isLink := op.(meta.Link)
	if !isLink {
		return true
	}
	v := m.view()
	defer v.Close()
	return !isInWriteBackTree(v, link.Dir)
}

// demoteFilesOf demotes the result of filesLosingRule. The caller holds mu.
func (m *Manager) demoteFilesOf(op meta.Op, touched touchedInodes) {
	for _, ino := range m.filesLosingRule(op, touched) {
		m.delegations[ino].demote()
	}
}

// demoteIfResized demotes a file whose size op sets through the log, where no try tells whether a version is certain.
// The caller holds mu.
func (m *Manager) demoteIfResized(op meta.Op) {
	attrs, _ := op.(meta.SetAttr)
	if held := m.delegations[attrs.Ino]; attrs.Mask&meta.SetSize != 0 && held != nil && held.byRule {
		held.demote()
	}
}

// inTreeOrder wraps a function that proposes ops, so that they keep their order with the changes that write-back trees
// have answered early.
func (m *Manager) inTreeOrder(submit submitOpFunc) submitOpFunc {
	return func(ctx context.Context, op meta.Op) (meta.Result, error) {
		if err := m.awaitEarlierChanges(ctx, op); err != nil {
			return meta.Result{}, err
		}
		return submit(ctx, op)
	}
}

// awaitEarlierChanges returns when the log has what must precede op. In a write-back tree, a change of a name follows
// the closed files and queued ops of that tree, and a change of a file follows the queued changes of names.
func (m *Manager) awaitEarlierChanges(ctx context.Context, op meta.Op) error {
	if meta.TraitsOf(op).Effect == meta.Contents {
		m.lock()
		lastNameOp, isQueued := m.lastNameOp, m.lastNameOp > m.lastAppliedOp
		m.mu.Unlock()
		if isQueued && slices.ContainsFunc(meta.Touches(op).Inos, m.InWriteBackTree) {
			return m.waitApplied(ctx, lastNameOp)
		}
	}

	trees, err := m.treesWithNameChange(op)
	if err != nil || len(trees) == 0 {
		return err
	}

	if m.opts.LogClosedIn != nil {
		isInTrees := func(ino meta.Ino) bool { return len(m.selectInTrees(trees, ino)) > 0 }
		if err := m.opts.LogClosedIn(ctx, isInTrees); err != nil {
			return err
		}
	}

	m.lock()
	queued := slices.Collect(maps.Keys(m.lastOpOn))
	m.mu.Unlock()
	return m.WaitLoggedFor(ctx, m.selectInTrees(trees, queued...)...)
}

// treesWithNameChange returns the tops of the write-back trees in which op changes a name, the name of the top, or
// links a file.
func (m *Manager) treesWithNameChange(op meta.Op) (trees []meta.Ino, err error) {
	uses := meta.Touches(op)
	if !meta.TraitsOf(op).Effect.ChangesNames() || (uses.New.Name == meta.Nameless && len(uses.Inos) == 0) {
		return nil, nil
	}

	v := m.lockedView()
	defer v.Close()
	if hasRules, err := v.HasWriteBackRules(); !hasRules {
		return nil, err
	}

	inos := append(uses.Inos, uses.New.Dir)
	for _, name := range uses.Old {
		inos = append(inos, name.Dir)
		if ino, err := v.Child(name.Dir, name.Name); err == nil {
			inos = append(inos, ino)
		}
	}

	for _, ino := range inos {
		st, err := v.Stat(ino)
		if err != nil { // the op reports errors
			continue
		}
		top, err := v.WriteBackTop(st.HomeDir())
		if err != nil {
			return nil, err
		}
		if top != 0 {
			trees = append(trees, top)
		}
	}
	return trees, nil
}

// selectInTrees returns those of inos that are in one of the write-back trees, or cannot be read.
func (m *Manager) selectInTrees(trees []meta.Ino, inos ...meta.Ino) []meta.Ino {
	v := m.lockedView()
	defer v.Close()

	isInTrees := map[meta.Ino]bool{} // by directory
	return slices.DeleteFunc(inos, func(ino meta.Ino) bool {
		st, err := v.Stat(ino)
		if err != nil {
			return errors.Is(err, fault.NotExist)
		}

		dir := st.HomeDir()
		if _, known := isInTrees[dir]; !known {
			top, err := v.WriteBackTop(dir)
			isInTrees[dir] = err != nil || slices.Contains(trees, top)
		}
		return !isInTrees[dir]
	})
}

// mustLogInTree reports whether the caller of a tried op must wait for the log although its inode is in a write-back
// tree: the op cuts data of which no version is certain, or takes access away. after and change are the results of the
// try. A truncated file is demoted, so that its close waits too. The caller holds mu.
func (m *Manager) mustLogInTree(op meta.Op, after *meta.Inode, change *meta.Change) bool {
	attrs, _ := op.(meta.SetAttr)
	setsACL := isACLChange(op)
	if !setsACL && attrs.Mask&(meta.SetSize|meta.SetRights) == 0 {
		return false
	}
	held := m.delegations[after.Ino]
	if held == nil || !held.confirmed { // the log knows nothing of the inode yet
		return false
	}

	v := m.view()
	defer v.Close()
	if !mayBeInWriteBackTree(v, after.Ino) {
		return false
	}

	const asksForFallback = meta.KeepOld | meta.Saving // a shortage may drop any other version
	before, err := v.Stat(after.Ino)
	hasVersion := change.KeepsVersion && attrs.Mask&asksForFallback == asksForFallback
	if err != nil || (after.Size < before.Size && !hasVersion) {
		held.demote()
		return true
	}

	// The overlay may have an equal change that still waits, so the log's own state counts too.
	state := meta.NewView(m.metadata.Newest())
	defer state.Close()
	logged, err := state.Stat(after.Ino)
	hasACL := (logged.Special|before.Special|after.Special)&(meta.HasAccessACL|meta.HasDefaultACL) != 0
	return err != nil || (setsACL && hasACL) || takesAccessAway(&before, after) || takesAccessAway(&logged, after)
}

func isACLChange(op meta.Op) bool {
	switch o := op.(type) {
	case meta.SetXattr:
		return meta.IsACL(o.Name)
	case meta.RemoveXattr:
		return meta.IsACL(o.Name)
	}
	return false
}

// takesAccessAway reports whether somebody may lose a right by a change of the mode or the owner.
func takesAccessAway(before, after *meta.Inode) bool {
	const sticky, groupBits = 0o1000, 0o070 // the sticky bit restricts when it is set
	// Linux ignores an ACL while its mask is empty, and an entry of an ACL can deny.
	enablesACL := before.Special&meta.HasAccessACL != 0 && before.Mode&groupBits == 0 && after.Mode&groupBits != 0
	return before.UID != after.UID || before.GID != after.GID || (before.Mode^sticky)&^(after.Mode^sticky) != 0 ||
		enablesACL
}
