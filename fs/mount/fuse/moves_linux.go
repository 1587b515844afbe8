package fuse

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/procstat"
)

// Two mounts may rename the same file to the same new name, as programs do to claim a job. Only one may succeed. But
// the second mount's kernel may look up the old name before the first rename, and the new name after it. It then finds
// the same inode under both names, and reports success without sending a RENAME.
//
// So if a look-up within a rename finds a file that another mount has just renamed, the reply contains a fake inode.
// That is an inode number that was never used before, with the attributes of the real inode. The kernel then sees two
// different files and sends the RENAME, which fails because the old name is gone. No other program sees the fake inode,
// because the reply forbids caching the name.
//
// A fake inode has no content, so it cannot stand for a directory or symbolic link on the path to the renamed file. And
// the daemon cannot always see whether a thread is in a rename. moves_retry_linux.go handles these cases.

const (
	recentRenamesMax = 4096             // maximum inodes remembered; with more, all count as renamed
	renameRetention  = 10 * time.Second // longer than the time between the two look-ups of a rename
	// lookupTimeMax is longer than a look-up takes, even with a recall.
	lookupTimeMax = 2 * time.Minute
	fakeBit       = 1 << 63 // distinguishes fake inode numbers from real ones
)

// recentRenames remembers inodes that other mounts have just renamed. See coherence.Kernel.
type recentRenames struct {
	nonEmpty    atomic.Bool   // false if the maps are empty: look-ups are frequent, and renames by others are rare
	lastFakeIno atomic.Uint64 // number of the last fake inode

	mu              sync.Mutex
	lastExpiry      time.Time // end of the last entry
	allRenamedUntil time.Time // until then every inode counts as renamed
	renamedInodes   map[meta.Ino]renamedInode

	movesByNewName  map[meta.NameInDir][]*remoteMove
	retriesByThread map[uint32]*lookupRetry
}

// renamedInode has the recent renames of one inode.
type renamedInode struct {
	until     time.Time // it counts as renamed until then
	unsettled int       // renames for which NoteRenameSettled is missing
}

var _ coherence.RenameSettlingKernel = (*Server)(nil)

// NoteRenamed implements coherence.Kernel.
func (s *Server) NoteRenamed(rename meta.FileChangeEvent) {
	ino := rename.Ino
	m := &s.raw.renames
	m.mu.Lock()
	defer m.mu.Unlock()

	now := time.Now()
	m.lastExpiry = now.Add(renameRetention)
	m.nonEmpty.Store(true)
	if ino != 0 {
		m.addMove(rename, now, &s.raw.refs)
	}
	if len(m.renamedInodes) >= recentRenamesMax {
		maps.DeleteFunc(m.renamedInodes, func(_ meta.Ino, n renamedInode) bool {
			return now.After(n.until.Add(lookupTimeMax))
		})
	}

	switch {
	case ino == 0 || len(m.renamedInodes) >= recentRenamesMax:
		m.allRenamedUntil = m.lastExpiry
		m.renamedInodes = nil
	case m.renamedInodes == nil:
		m.renamedInodes = map[meta.Ino]renamedInode{ino: {m.lastExpiry, 1}}
	default:
		earlier := m.renamedInodes[ino]
		if now.After(earlier.until.Add(lookupTimeMax)) {
			earlier.unsettled = 0
		}
		m.renamedInodes[ino] = renamedInode{m.lastExpiry, earlier.unsettled + 1}
	}
}

// NoteRenameSettled implements coherence.RenameSettlingKernel. A local rename may span several remote ones, so the
// inode counts as renamed until all of them are settled.
func (s *Server) NoteRenameSettled(ino meta.Ino) {
	m := &s.raw.renames
	m.mu.Lock()
	defer m.mu.Unlock()

	if n := m.renamedInodes[ino]; n.unsettled > 1 {
		m.renamedInodes[ino] = renamedInode{n.until, n.unsettled - 1}
	} else {
		delete(m.renamedInodes, ino)
	}
}

// wasJustRenamed reports whether another mount had just renamed ino when the look-up was asked.
func (r *recentRenames) wasJustRenamed(ino meta.Ino, requestedAt time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.lastExpiry.Add(lookupTimeMax)) {
		r.renamedInodes = nil
		r.movesByNewName = nil
		r.retriesByThread = nil
		r.nonEmpty.Store(false)
		return false
	}
	return requestedAt.Before(r.allRenamedUntil) || requestedAt.Before(r.renamedInodes[ino].until)
}

// lookupVerdict says how to answer a look-up.
type lookupVerdict uint8

const (
	answerTruly lookupVerdict = iota
	answerFakeInode
	answerStale
)

// judgeLookup decides how to answer a look-up that has found st, so that a rename that has lost a race fails.
func (r *rawFS) judgeLookup(request requestStamp, name meta.NameInDir, st *meta.Inode) lookupVerdict {
	if !r.renames.nonEmpty.Load() {
		return answerTruly
	}

	// With fewer than two references, the kernel knows the inode by no other name.
	mayRace := r.renames.wasJustRenamed(st.Ino, request.began) && r.refs.count(st.Ino) >= 2
	isFirst := mayRace && r.renames.isFirstLookup(request, name, st.Ino)
	canFake := st.Type != meta.Dir && st.Type != meta.Symlink
	if isFirst || (mayRace && canFake) {
		call := systemCallOf(request.thread)
		if call == renameCall && canFake {
			return answerFakeInode
		}
		// If the kernel has this name already, ESTALE would detach the mounts below it.
		isFirst = isFirst && call != otherCall && !r.nestedMounts.SearchThrottled().Names[name.Name]
	}

	verdict, watchedDirs := r.renames.decideRetry(request, name, st.Ino, isFirst)
	for _, dir := range watchedDirs {
		if r.notifier.invalInode(dir, -1, 0) != nil {
			r.renames.unwatch(request.thread, dir)
		}
	}
	return verdict
}

// fakeInode puts a fake inode number into the answer to a look-up.
func (r *rawFS) fakeInode(e *vfs.Entry) {
	ino := e.Inode.Ino
	e.Inode.Ino = meta.Ino(fakeBit | r.renames.lastFakeIno.Add(1))
	e.EntryUntil = 0
	r.refs.Add(e.Inode.Ino)
	r.refs.Drop(ino)
}

// systemCall is the kind of call that a thread is in.
type systemCall uint8

const (
	unknownCall systemCall = iota
	renameCall             // rename(2) or a variant of it
	otherCall
)

// systemCallOf is a variable for tests, whose daemon may always inspect the threads of its own process.
var systemCallOf = readSystemCall

// readSystemCall returns unknownCall if the daemon may not inspect the thread.
func readSystemCall(thread uint32) systemCall {
	number, known := procstat.SystemCall(thread)
	switch {
	case !known:
		return unknownCall
	case number == unix.SYS_RENAMEAT || number == unix.SYS_RENAMEAT2 || number == sysRename:
		return renameCall
	}
	return otherCall
}
