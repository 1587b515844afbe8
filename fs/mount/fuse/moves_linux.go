package fuse

import (
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// Two mounts may rename the same file to the same new name, as programs do to claim a job. Only one may succeed. But
// the second mount's kernel may look up the old name before the first rename, and the new name after it. It then finds
// the same inode under both names, and reports success without sending a RENAME.
//
// So if a look-up within a rename finds a file that another mount has just renamed, the reply contains a fake inode.
// That is an inode number that was never used before, with the attributes of the real inode. The kernel then sees two
// different files and sends the RENAME, which fails because the old name is gone. No other program sees the fake inode,
// because the reply forbids caching the name. Directories and symbolic links are never replaced in this way. They may
// be on the path to the renamed file, and a fake inode has no content.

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
	lastExpiry      time.Time              // end of the last entry
	allRenamedUntil time.Time              // until then every inode counts as renamed
	expiryByInode   map[meta.Ino]time.Time // until when each of these counts as renamed
}

// NoteRenamed implements coherence.Kernel.
func (s *Server) NoteRenamed(ino meta.Ino) {
	m := &s.raw.renames
	m.mu.Lock()
	defer m.mu.Unlock()

	now := time.Now()
	m.lastExpiry = now.Add(renameRetention)
	m.nonEmpty.Store(true)
	if len(m.expiryByInode) >= recentRenamesMax {
		maps.DeleteFunc(m.expiryByInode, func(_ meta.Ino, until time.Time) bool {
			return now.After(until.Add(lookupTimeMax))
		})
	}

	switch {
	case ino == 0 || len(m.expiryByInode) >= recentRenamesMax:
		m.allRenamedUntil = m.lastExpiry
		m.expiryByInode = nil
	case m.expiryByInode == nil:
		m.expiryByInode = map[meta.Ino]time.Time{ino: m.lastExpiry}
	default:
		m.expiryByInode[ino] = m.lastExpiry
	}
}

// wasJustRenamed reports whether another mount had just renamed ino when the look-up was asked.
func (r *recentRenames) wasJustRenamed(ino meta.Ino, requestedAt time.Time) bool {
	if !r.nonEmpty.Load() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.lastExpiry.Add(lookupTimeMax)) {
		r.expiryByInode = nil
		r.nonEmpty.Store(false)
		return false
	}
	return requestedAt.Before(r.allRenamedUntil) || requestedAt.Before(r.expiryByInode[ino])
}

// fakeInodeIfRacing puts a fake inode number into the answer to a rename's look-up if necessary, and reports whether it
// did.
func (r *rawFS) fakeInodeIfRacing(e *vfs.Entry, thread uint32, requestedAt time.Time) bool {
	ino := e.Inode.Ino
	// With fewer than two references, the kernel knows the inode by no other name.
	if e.Inode.Type == meta.Dir || e.Inode.Type == meta.Symlink || r.refs.count(ino) < 2 {
		return false
	}
	if !r.renames.wasJustRenamed(ino, requestedAt) || !isInRename(thread) {
		return false
	}

	e.Inode.Ino = meta.Ino(fakeBit | r.renames.lastFakeIno.Add(1))
	e.EntryUntil = 0
	r.refs.Add(e.Inode.Ino)
	r.refs.Drop(ino)
	return true
}

// isInRename reports whether a thread is in rename(2) or a variant of it. It returns false if the daemon may not
// inspect the thread.
func isInRename(thread uint32) bool {
	for range 100 {
		b, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(thread), 10) + "/syscall")
		if err != nil {
			return false
		}
		number, _, _ := strings.Cut(string(b), " ")
		if n, err := strconv.Atoi(number); err == nil {
			return n == unix.SYS_RENAMEAT || n == unix.SYS_RENAMEAT2 || n == sysRename
		}
		// "running": the thread has sent its request and is about to wait for the reply.
		time.Sleep(20 * time.Microsecond)
	}
	return false
}
