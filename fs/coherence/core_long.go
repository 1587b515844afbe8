package coherence

import (
	"slices"
	"time"

	"dfs/fs/meta"
)

// UseMarks makes Core keep its marks in a table that the kernel's side shares. Call it before
// GrantLongName.
func (m *Core) UseMarks(marks *LongTTLDentryTable) { m.marks = marks }

// NameChanges returns a number that grows with each change of any name. Unlike the other methods, it may be called
// concurrently.
func (m *Core) NameChanges() uint64 { return m.nameChanges.Load() }

// GrantLongName marks a file, and reports whether the kernel may get a long name of it. The name must have a short
// validity. changes is the result of NameChanges from before the name was read.
//
// GrantLongName refuses if any name has changed since. So each change of a long name finds the mark when
// Core records it.
func (m *Core) GrantLongName(ino meta.Ino, name meta.NameInDir, changes uint64, now time.Duration) bool {
	return changes == m.NameChanges() && m.nameRequests[name.Dir] == nil && m.marks.set(ino, name, now)
}

// BeginNameChange notes that the kernel has asked to link, remove or rename a file. The names are in the order of
// meta.Change.Names. The kernel locks their directories, so each directory has one such request at most.
func (m *Core) BeginNameChange(names ...meta.NameInDir) {
	request := make([]meta.NameChange, len(names))
	for i, name := range names {
		request[i] = meta.NameChange{Dir: name.Dir, Name: name.Name, Child: m.marks.fileAt(name)}
		m.nameRequests[name.Dir] = request
	}
}

// markedBeforeRequest returns the marked file that had a name when the running request about it began, or 0. The kernel
// keeps that name until the reply, even if the log already has the request's change and later ones.
func (m *Core) markedBeforeRequest(name meta.NameChange) meta.Ino {
	for _, requested := range m.nameRequests[name.Dir] {
		if sameName(requested, name) {
			return requested.Child
		}
	}
	return 0
}

func sameName(a, b meta.NameChange) bool { return a.Dir == b.Dir && a.Name == b.Name }

// EndNameChange undoes BeginNameChange. It counts as a change, because under a delegation the log has the change only
// later.
func (m *Core) EndNameChange(names ...meta.NameInDir) {
	m.nameChanges.Add(1)
	for _, name := range names {
		delete(m.nameRequests, name.Dir)
	}
}

// outdatesLongName reports whether the kernel may keep a wrong long name unless it is notified of c. That also holds
// for a change of this mount that has not come through the kernel, such as a restore.
func (m *Core) outdatesLongName(c meta.Change) bool {
	long := func(n meta.NameChange) bool { return m.marks.Has(n.Child) || m.markedBeforeRequest(n) != 0 }
	if !slices.ContainsFunc(c.Names, long) {
		return false
	}
	requested := slices.EqualFunc(c.Names, m.nameRequests[c.Names[0].Dir], sameName)
	return c.Session != m.session || !(c.Batched || requested)
}

// abandonNotify stops waiting for a blocked notify, because the short names of its directory have timed out. If the
// name may be a long one, the change waits for an Evict instead.
func (m *Core) abandonNotify(n *pendingNotify) {
	for _, ino := range slices.Compact(n.files[:]) {
		if m.marks.Has(ino) {
			m.queueNotify(n.change, Notify{Kind: Evict, Ino: ino, replaces: n.ID})
		}
	}
	m.completeNotify(n)
}

// IsBlocked reports whether the notify that an Evict replaces has still not returned. Otherwise the name is gone.
func (m *Core) IsBlocked(evict Notify) bool { return m.notifies[evict.replaces] != nil }
