package admin

import (
	"context"
	"time"
)

// Sessions is the output of `dfsctl session list`.
type Sessions struct {
	Schema   int       `json:"schema"`
	Sessions []Session `json:"sessions"` // by peer
}

// Session is one life of a peer's daemon in the cluster. Its locks and delegations are released when it ends.
type Session struct {
	ID    string    `json:"id"`
	Peer  string    `json:"peer"`
	Since time.Time `json:"since"`
	State string    `json:"state"` // the peer's state, as seen by the answering peer
	Locks uint64    `json:"locks"` // file locks held or waited for
	Alone int       `json:"alone"` // files and directories delegated to its mount
}

// Users is the output of `dfsctl lsof`.
type Users struct {
	Schema int      `json:"schema"`
	Path   string   `json:"path"`
	Name   []byte   `json:"path_bytes,omitempty"` // the path itself, if it is not UTF-8
	Ino    uint64   `json:"ino"`
	Open   []User   `json:"open"`   // by peer and process
	Silent []string `json:"silent"` // peers that did not answer: their open files are unknown
}

// User is a program that has a file open. A program that received the open file from another program is reported as
// that other program.
type User struct {
	Peer    string `json:"peer"`
	PID     uint32 `json:"pid"`     // on that peer; 0: unknown
	Program string `json:"program"` // empty if it has ended
	Mode    string `json:"mode"`    // r, w or rw
}

// SessionHandler reports which mounts and programs use the drive.
type SessionHandler interface {
	// Locks returns the locks held on the file and the requests that wait for one; "" selects every file. It returns
	// fault.NotExist or fault.IsDir.
	Locks(ctx context.Context, path string) (Locks, error)
	// Sessions returns the open sessions of all mounts.
	Sessions(ctx context.Context) (Sessions, error)
	// EvictSession ends the session whose id begins with id. It releases the session's locks and delegations. If the
	// session's peer is alive, EvictSession returns fault.Refused unless yes is true; that peer's daemon then begins a
	// new session. EvictSession returns fault.NotExist if no session matches, and fault.Invalid if several do.
	EvictSession(ctx context.Context, id string, yes bool) (Session, error)
	// Users asks every peer which programs have the file or directory open. It returns fault.NotExist.
	Users(ctx context.Context, path string) (Users, error)
}

var sessionsVerb = registerVerb(verbSpec[SessionHandler, Sessions]{
	name:   "sessions",
	answer: withoutArgs(SessionHandler.Sessions),
})

func (c *Client) Sessions(ctx context.Context) (Sessions, error) {
	return sessionsVerb.call(ctx, c, verbArgs{})
}

var evictVerb = registerVerb(verbSpec[SessionHandler, Session]{
	name:              "evict",
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "session evict", target: q.Text}, true
	},
	answer: func(h SessionHandler, r verbCall) (Session, error) { return h.EvictSession(r.ctx, r.Text, r.Yes) },
})

func (c *Client) EvictSession(ctx context.Context, id string, yes bool) (Session, error) {
	return evictVerb.call(ctx, c, verbArgs{Text: id, Yes: yes})
}

var usersVerb = registerVerb(verbSpec[SessionHandler, Users]{
	name:   "users",
	access: fileOwner,
	answer: withPath(SessionHandler.Users),
})

func (c *Client) Users(ctx context.Context, path string) (Users, error) {
	return usersVerb.call(ctx, c, verbArgs{Path: Path(path)})
}
