package delegate

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// While this mount is away, others may remove a file whose last bytes only this mount has. The state then no longer
// says whose they are. So each file in a new directory has a last known state, which outlasts the loss of its
// delegation. A file that this mount has removed itself has such a state without a name, and its bytes are not rescued.

// updateLastKnown updates the last known state of the file that op has changed to st. The caller holds mu.
func (m *Manager) updateLastKnown(op meta.Op, st *meta.Inode) {
	held := m.delegations[st.Ino]
	if held == nil || !held.hasWriteBack || st.Type != meta.File {
		return
	}
	held.lastKnown.UID = st.UID
	held.lastKnown.GID = st.GID
	held.lastKnown.Size = st.Size
	if _, e := nameGivenBy(op); e.Name != "" || st.Nlink == 0 {
		held.lastKnown.Name = e.Name
	}
}

// updateLastKnownAfter updates the last known states of all files of a local op. The caller holds mu.
func (m *Manager) updateLastKnownAfter(local *localOp) {
	m.updateLastKnown(local.op, &local.result.Inode)
	for _, ino := range local.orphaned { // a rename has replaced it
		if h := m.delegations[ino]; h != nil {
			h.lastKnown.Name = ""
		}
	}
}

// nameGivenBy returns the name that op gives to an inode, if any. Only a tried op always says which inode that is.
func nameGivenBy(op meta.Op) (meta.Ino, meta.NameInDir) {
	switch o := op.(type) {
	case meta.Create:
		return o.Ino, meta.NameInDir{Dir: o.Dir, Name: o.Name}
	case meta.Link:
		return o.Ino, meta.NameInDir{Dir: o.Dir, Name: o.Name}
	case meta.Rename:
		return o.Ino, meta.NameInDir{Dir: o.NewDir, Name: o.NewName}
	}
	return 0, meta.NameInDir{}
}

// keepLastKnown keeps the last known state of a delegation that is taken from this mount. The caller holds mu.
func (m *Manager) keepLastKnown(ino meta.Ino, held *delegation) {
	if held.lastKnown.Name != "" {
		m.lostFiles[ino] = held.lastKnown
	}
}

// forgetLostFiles drops the last known states of lost files whose changes have all reached the log.
func (m *Manager) forgetLostFiles() {
	m.lock()
	inos := slices.Collect(maps.Keys(m.lostFiles))
	m.mu.Unlock()
	if len(inos) == 0 || m.opts.InUse == nil {
		return
	}

	inos = slices.DeleteFunc(inos, m.opts.InUse) // first, because a flush queues its commit before it ends
	m.lock()
	defer m.mu.Unlock()
	for _, ino := range inos {
		if m.lastOpOn[ino] == 0 {
			delete(m.lostFiles, ino)
		}
	}
}

// Label implements vfs.FileLabels.
func (m *Manager) Label(ino meta.Ino) meta.LastKnownFileAttrs {
	m.lock()
	defer m.mu.Unlock()
	if h := m.delegations[ino]; h != nil && h.hasWriteBack {
		return h.lastKnown
	}
	return m.lostFiles[ino]
}

// RemovedByOthers implements vfs.FileLabels.
func (m *Manager) RemovedByOthers(ino meta.Ino) bool {
	m.lock()
	defer m.mu.Unlock()
	return m.lostFiles[ino].Name != "" && isNameless(m.view(), ino)
}

// isNameless reports whether ino is gone in v or has no name there. It closes v.
func isNameless(v *meta.StateView, ino meta.Ino) bool {
	defer v.Close()
	st, err := v.Stat(ino)
	return v.Index() > 0 && (errors.Is(err, fault.NotExist) || (err == nil && st.Nlink == 0))
}

// restoreLastKnown restores the last known states of the files that a journal writes to. It may no longer have the
// creation of a file. Such a file gets a name by its number, and the owner in the Options.
func (m *Manager) restoreLastKnown(leftover journal.Leftover, files FileReplayer, isLogged func(op uint64) bool) {
	m.lock()
	defer m.mu.Unlock()
	m.replayLastKnown(m.lostFiles, leftover, files, isLogged)
}

func (m *Manager) placeholderLastKnown(ino meta.Ino) meta.LastKnownFileAttrs {
	return meta.LastKnownFileAttrs{Name: fmt.Sprint("file-", ino), UID: m.opts.UID, GID: m.opts.GID, Size: meta.SizeMax}
}

// replayLastKnown applies the ops of a journal to the states in lastKnown, and deletes those of the files that they
// remove.
func (m *Manager) replayLastKnown(
	lastKnown map[meta.Ino]meta.LastKnownFileAttrs, leftover journal.Leftover, files FileReplayer,
	logged func(op uint64) bool,
) {
	extraLinks := map[meta.Ino]int{} // beyond the first name
	updateFile := func(ino meta.Ino, fn func(*meta.LastKnownFileAttrs)) {
		file, found := lastKnown[ino]
		if !found {
			file = m.placeholderLastKnown(ino)
		}
		fn(&file)
		lastKnown[ino] = file
	}

	for _, rec := range leftover.Records {
		if rec.Kind == kindOutdated {
			rec = readOutdated(rec)
		}
		if ino, kept := files.FileOf(rec); kept {
			updateFile(ino, func(*meta.LastKnownFileAttrs) {})
		}
		if rec.Kind != KindOp {
			continue
		}

		_, op := readCompletedOp(rec, logged)
		switch o := op.(type) {
		case meta.Create:
			lastKnown[o.Ino] = meta.LastKnownFileAttrs{UID: o.UID, GID: o.GID}
		case meta.Commit:
			updateFile(o.Ino, func(l *meta.LastKnownFileAttrs) { l.Set(o.Attrs); l.Size = max(l.Size, o.End) })
		case meta.SetAttr:
			updateFile(o.Ino, func(l *meta.LastKnownFileAttrs) { l.Set(o) })
		case meta.Link:
			extraLinks[o.Ino]++
		case meta.Unlink:
			extraLinks[o.Ino]--
		case meta.Rename:
			if o.Flags&meta.RenameExchange == 0 {
				extraLinks[o.Over]--
			}
		}

		if ino, e := nameGivenBy(op); ino != 0 {
			updateFile(ino, func(l *meta.LastKnownFileAttrs) { l.Name = e.Name })
		}
	}
	maps.DeleteFunc(lastKnown, func(ino meta.Ino, _ meta.LastKnownFileAttrs) bool { return extraLinks[ino] < 0 })
}
