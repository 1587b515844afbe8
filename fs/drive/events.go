package drive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs/locking"
	"dfs/net/procstat"
)

// The text of an event reaches the daemon's log, the other peers and their hooks. So it has no names of files. These
// are details of the event, which stay on this peer.

// eventRepeatPause is the pause between two events about one file, because its programs try again and again.
const eventRepeatPause = 10 * time.Minute

// fileEventLimiter has the times of recent events about files.
type fileEventLimiter struct {
	mu         sync.Mutex
	lastRaised map[meta.Ino]time.Time
}

// allow reports whether an event about ino may be raised now, and records it.
func (l *fileEventLimiter) allow(ino meta.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.lastRaised, func(_ meta.Ino, at time.Time) bool { return time.Since(at) >= eventRepeatPause })
	_, recent := l.lastRaised[ino]
	if !recent {
		l.lastRaised[ino] = time.Now()
	}
	return !recent
}

// databaseEvents returns a locking.Options.DatabaseInUse that raises events.
func (d *Mount) databaseEvents() func(meta.Ino, lock.Lock) {
	limiter := fileEventLimiter{lastRaised: map[meta.Ino]time.Time{}}
	return func(ino meta.Ino, holder lock.Lock) {
		if !limiter.allow(ino) {
			return
		}
		text := "a database is open on %s (process %d), and works on one machine at a time; close it there, or " +
			"share an SQLite database with PRAGMA journal_mode=DELETE"
		if holder.Whole {
			text = "a directory is locked on %s (process %d), so a program that has locked it here cannot write to " +
				"it; close the program there"
		}
		d.Events.Add("database in use", fmt.Sprintf(text, d.machineOf(holder.Owner.Session), holder.PID),
			"file", d.pathOf(ino))
	}
}

// lockLimitEvents returns a locking.Options.LimitReached that raises events.
func (d *Mount) lockLimitEvents() func(locking.ReachedLimit) {
	limiter := fileEventLimiter{lastRaised: map[meta.Ino]time.Time{}}
	return func(limit locking.ReachedLimit) {
		if !limiter.allow(limit.File) {
			return
		}

		program := fmt.Sprintf("process %d", limit.PID)
		if limit.Session != d.Store.Session.ID.Load() {
			program += " on " + d.machineOf(limit.Session)
		} else if name := procstat.Describe(limit.PID).Name; name != "" {
			program = fmt.Sprintf("%q (%s)", name, program)
		}

		text := fmt.Sprintf("so further requests fail with ENOLCK; %s has %d of them", program, limit.Locks)
		if limit.File == 0 {
			d.Events.Add("too many locks", fmt.Sprintf("this machine has reached its limit of %d locks, %s",
				meta.SessionLocksMax, text))
		} else {
			d.Events.Add("too many locks", fmt.Sprintf("a file has reached its limit of %d locks, %s",
				meta.FileLocksMax, text), "file", d.pathOf(limit.File))
		}
	}
}

// reportRescued raises the event for late changes that are kept under another name.
func (d *Mount) reportRescued(ino meta.Ino, partial bool) {
	text := "while this machine was offline, others changed or removed a file or directory that it had just written; " +
		"its version is kept under another name, which dfsctl events shows on this machine"
	if partial {
		text += "; it may be partial, without the data that had arrived earlier"
	}
	d.Events.Add("file rescued", text, "file", d.pathOf(ino))
}

// pathsPerEvent limits the size of an event.
const pathsPerEvent = 100

// reportRefusedChanges implements delegate.Options.Undone.
func (d *Mount) reportRefusedChanges(paths []string) {
	for chunk := range slices.Chunk(paths, pathsPerEvent) {
		d.Events.Add("changes refused", "while this machine was offline, others changed files that it had just "+
			"removed, renamed or changed; their changes stay, and dfsctl events shows the paths on this machine",
			"files", strings.Join(chunk, ", "))
	}
}

// machineOf names the peer of a session for people.
func (d *Mount) machineOf(session uint64) string {
	var s state.Session
	err := d.Store.ReadFacts(func(v state.View) (err error) {
		s, err = v.Session(session)
		return err
	})
	if err != nil {
		return "another machine"
	}
	return d.Roster.NameOf(s.Peer)
}

// pathOf names a file for people.
func (d *Mount) pathOf(ino meta.Ino) string { return d.pathOr(ino, "") }

// pathOr is pathOf with a name for the case that the log has none.
func (d *Mount) pathOr(ino meta.Ino, name string) string {
	if v, err := d.Store.NewestFullView(); err == nil {
		defer v.Close()
		if paths, err := v.Paths(ino); err == nil && paths[0] != "" {
			return paths[0]
		}
	}
	return cmp.Or(name, fmt.Sprint("inode ", ino))
}
