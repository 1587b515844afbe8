package admin

import "context"

// LockedMax is the largest number of files in a Locks.
const LockedMax = 10_000

// Locks is the output of `dfsctl lock list`.
type Locks struct {
	Schema int          `json:"schema"`
	Files  []LockedFile `json:"files"`
	More   bool         `json:"more"` // there are more than LockedMax
}

// LockedFile is a file with locks or waiting requests.
type LockedFile struct {
	Path    string `json:"path,omitempty"`       // "": it was removed, or the caller may not see it
	Name    []byte `json:"path_bytes,omitempty"` // the path itself, if it is not UTF-8
	Ino     uint64 `json:"ino"`
	Held    []Lock `json:"held"`    // by offset
	Waiting []Lock `json:"waiting"` // in order of arrival
}

// Kinds and modes of locks.
const (
	LockRange  = "range" // fcntl
	LockWhole  = "flock"
	LockShared = "shared"
	LockExcl   = "exclusive"
)

// Lock is one lock, or a request for one.
type Lock struct {
	Kind    string `json:"kind"`
	Mode    string `json:"mode"`
	Offset  uint64 `json:"offset"`
	Length  uint64 `json:"length"` // 0: to the end of the file, however long it grows
	Peer    string `json:"peer"`   // the mount's peer; empty if the session has ended
	PID     uint32 `json:"pid"`    // on that peer
	Session string `json:"session"`
}

var locksVerb = registerVerb(verbSpec[SessionHandler, Locks]{
	name:   "locks",
	access: fileOwner,
	answer: withPath(SessionHandler.Locks),
})

func (c *Client) Locks(ctx context.Context, path string) (Locks, error) {
	return locksVerb.call(ctx, c, verbArgs{Path: Path(path)})
}
