package fuse

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/fault"
)

// This file gives long names to old files. DESIGN.md of fs/coherence has the rules.

// oldFileAge is how long a file must be unchanged to get a long name. A younger one is likely to change again.
const oldFileAge = time.Minute

var _ coherence.PruningKernel = (*Server)(nil)

// UseLongNames implements coherence.PruningKernel. Call it after UseEvents and before Run.
func (s *Server) UseLongNames(names coherence.LongTTLDentryGranter) *coherence.LongTTLDentryTable {
	r := s.raw
	if s.Guard() != nil && r.events == nil && mount.Device(s.deviceFD).CanPrune() {
		r.longNames = names
		r.refs.longNames.Record = s.recordLongName
	}
	return &r.refs.longNames
}

// recordLongName notes a mark for the guard and for the next daemon.
func (s *Server) recordLongName(ino meta.Ino) (erase func()) {
	element := s.guard.LongNameFiles().Add(uint64(ino))
	if element == nil {
		return nil
	}
	record := s.raw.ledger.Add(ledger.RecordContent{Kind: ledger.Mark, Ino: uint64(ino)})
	return func() {
		element.Store(0)
		s.raw.ledger.Remove(record)
	}
}

// isOldAndUnused reports whether st is a regular file that has one name, is old, and is not in use.
func (r *rawFS) isOldAndUnused(st *meta.Inode) bool {
	if st.Type != meta.File || st.Nlink != 1 || st.Ino.InSnapshot() {
		return false
	}
	old := r.allFilesOld || time.Since(time.Unix(0, int64(st.Ctime))) >= oldFileAge
	return old && !r.fs.InUse(st.Ino)
}

// nameChangeCount must precede the look-up of a name that may become long.
func (r *rawFS) nameChangeCount() uint64 {
	if r.longNames == nil {
		return 0
	}
	return r.longNames.NameChanges()
}

// tryLongName reports whether the result of a look-up gets a long name, and then marks its file.
func (r *rawFS) tryLongName(name meta.NameInDir, e *vfs.Entry, changes uint64, user *accessChecker) bool {
	if r.longNames == nil || !r.isOldAndUnused(&e.Inode) || user.isPrivateDir(uint64(name.Dir)) {
		return false
	}
	return r.remainingTTL(e.EntryUntil) > 0 && r.longNames.GrantLongName(e.Inode.Ino, name, changes)
}

// longNameExpiry returns the end of the validity of a file's long name, or 0.
func (r *rawFS) longNameExpiry(ino meta.Ino) time.Duration {
	if r.longNames == nil {
		return 0
	}
	return r.refs.longNames.Until(ino)
}

// longNameTTL returns how long a file's long name is still valid.
func (r *rawFS) longNameTTL(ino meta.Ino) time.Duration { return r.remainingTTL(r.longNameExpiry(ino)) }

// extendAttrTTL lets attributes that may be cached for the time left last as long as their file's long name.
func (r *rawFS) extendAttrTTL(st *meta.Inode, left time.Duration) time.Duration {
	if longTTL := r.longNameTTL(st.Ino); longTTL > left && r.isOldAndUnused(st) && r.longNames.MayGrantLongName() {
		return longTTL
	}
	return left
}

// beginNameChange tells the driver that the kernel learns of a change of these names from a reply. Call end before the
// reply.
func (r *rawFS) beginNameChange(names ...meta.NameInDir) (end func()) {
	if r.longNames == nil {
		return func() {}
	}
	r.longNames.BeginNameChange(names...)
	return func() { r.longNames.EndNameChange(names...) }
}

// hideLongNames ends the long names in a directory that a squashed root may no longer enter. It must precede each reply
// with the attributes of dir, which the kernel needs before it uses a name there.
func (r *rawFS) hideLongNames(dir *meta.Inode) {
	if r.longNames == nil || !isPrivate(dir) || r.isSquashed == nil || !r.isSquashed() {
		return
	}
	for _, ino := range r.refs.longNames.Revoke(dir.Ino) {
		r.notifier.prune(ino)
	}
}

// prune ignores errors, because no result of this notify says whether the names are gone.
func (n *kernelNotifier) prune(ino meta.Ino) {
	_ = n.send(func(d mount.Device) error { return d.Prune(uint64(ino)) })
}

// Prune implements coherence.PruningKernel.
func (s *Server) Prune(ino meta.Ino) { s.notifier.prune(ino) }

// ShortenName implements coherence.PruningKernel. It fails while a read or write of the file is stuck. The reply with
// the long name may then wait for a page (mayWaitForPages), and would make the name long again.
func (s *Server) ShortenName(name meta.NameChange) (done bool) {
	isStuck := func(c *requestCtx) bool {
		return c.node == name.Child && (c.opcode == opRead || c.opcode == opWrite) && time.Since(c.began) > settleTime/2
	}
	if slices.ContainsFunc(s.raw.waitingRequests.all(), isStuck) {
		return false
	}
	return s.invalEntry(name.Dir, name.Name, true) == nil && s.InvalInode(name.Child, -1, 0) == nil
}

// endLongNames leaves no long name to the next daemon, which may be of a version without them. No request may run, and
// the kernel must have dropped all attributes.
func (s *Server) endLongNames() error {
	marks := &s.raw.refs.longNames
	if !marks.Any() {
		return nil
	}

	if s.HasNestedMounts() { // the driver ends them one by one
		return fault.New("mount", fault.Busy, "a file system has just been mounted inside the drive")
	}
	if err := s.ExpireNames(); err != nil {
		return err
	}

	for _, ino := range marks.All() {
		marks.Forget(ino)
	}
	return nil
}

// awaitLongNames returns when the kernel has no long name of the last daemon. If the names could not be expired, it
// prunes their files. The ledger has no names, so for a file in use it can only wait.
func (s *Server) awaitLongNames(ctx context.Context) {
	l := s.raw.ledger
	end := time.Now().Add(coherence.MarkLifetime)
	for record, e := range l.All(ledger.Mark) {
		for !s.namesExpired && !s.pruneAndCheckGone(meta.Ino(e.Ino)) && time.Now().Before(end) {
			if !clock.Sleep(ctx, pageDropTimeout) {
				return
			}
			s.expireInheritedNames()
		}
		l.Remove(record)
	}
}

// pruneAndCheckGone prunes a file, and reports whether the kernel has forgotten it. No reply may be on its way.
func (s *Server) pruneAndCheckGone(ino meta.Ino) bool {
	s.Prune(ino)
	return s.notifier.invalInode(ino, -1, 0) == unix.ENOENT
}
