// Package echo tells inotify of the changes of other machines.
//
// FUSE has no notify for events: the kernel reports only the calls that it has seen. So a process, dfs-echo, repeats
// each change through the mount, and the daemon answers its requests without any effect (fuse/echo_linux.go).
//
//	Queue         the events from the log that wait for their turn
//	Replayer      finds out which of them are watched, and turns these into steps
//	HelperRunner  runs dfs-echo, gives it one Step at a time, and recognises its requests
//	Main          is dfs-echo
//
// An event is dropped rather than risk a change or a stale answer. DESIGN.md has the rules.
package echo

import "dfs/fs/meta"

// The values of the setting that turn events on.
const (
	Watched = "watched" // events for the watches that /proc shows
	All     = "all"     // events for all inodes that the kernel knows
)

// CallKind is the kind of a Step.
type CallKind uint8

// The calls, with the events that they cause.
const (
	Create CallKind = iota + 1 // CREATE
	Remove                     // DELETE
	Move                       // MOVED_FROM and MOVED_TO
	Touch                      // ATTRIB
	Close                      // ATTRIB, MODIFY and CLOSE_WRITE
)

// Attribute is the extended attribute whose removal causes ATTRIB. The kernel checks no rights for such a name, and no
// file can have it.
const Attribute = "system.dfs-echo"

// Step is one repeated change.
type Step struct {
	Call     CallKind
	Ino      meta.Ino
	Dir      bool         // Ino is a directory
	From, To StepLocation // the old name and the present one
	DataGen  uint64       // for Close: the version of the bytes that is known to be closed
	Insist   bool         // the way to the places may lead through names that still wait for their own events
}

// StepLocation is a name. The zero value is none.
type StepLocation struct {
	meta.NameInDir
	Path string // of its directory, relative to the mount point
}

// RefusalReason is the reason why the daemon has refused a Step.
type RefusalReason string

// The reasons.
const (
	Early    RefusalReason = "a name on the way waits for its own event"
	Outdated RefusalReason = "the event is no longer true"
	InUse    RefusalReason = "the event could disturb a program"
	Busy     RefusalReason = "a program is in the directory"
)

func (r RefusalReason) Error() string { return string(r) }

// CanReplayClose reports whether a file may get CLOSE_WRITE, unless it is a program.
func CanReplayClose(n *meta.Inode) bool {
	return n.Type == meta.File &&
		n.Size > 0 && // the creator of an empty file may not have its handle yet, and so looks as if it had finished
		n.Loss.DataGen != n.DataGen // otherwise a power cut has taken its end
}

// IsExecutable reports whether anybody may run a file.
func IsExecutable(n *meta.Inode) bool { return n.Type == meta.File && n.Mode&0o111 != 0 }

// FileWriterSessions names the mounts that may still write to a file.
type FileWriterSessions struct {
	Session uint64 // of the latest change; 0 if no mount has made it, as in a restore from the trash
	Others  bool   // any other mount may write, too
}
