package admin

import (
	"context"
	"time"
)

// Verbs for a scrub.
const (
	ScrubStart  = "start"
	ScrubPause  = "pause"
	ScrubStatus = "status"
)

// Scrub is the members' progress in verifying their data.
type Scrub struct {
	Schema int         `json:"schema"`
	Peers  []ScrubPeer `json:"peers"`
}

// ScrubPeer is the progress of one member.
type ScrubPeer struct {
	Peer    string    `json:"peer"`
	Name    string    `json:"name"`
	State   string    `json:"state"` // running, paused, idle or unreachable
	Fast    bool      `json:"fast"`  // started by a person, not by itself
	Looked  int64     `json:"looked_bytes"`
	Total   int64     `json:"total_bytes"`
	Rate    int64     `json:"rate_bytes"` // per second
	ETA     int64     `json:"eta_seconds"`
	Extents uint64    `json:"extents"`
	Found   uint64    `json:"found"` // bad replicas found in this pass
	Passes  uint64    `json:"passes"`
	Began   time.Time `json:"began,omitzero"`
	Ended   time.Time `json:"ended,omitzero"`   // end of the last complete pass
	Resumes time.Time `json:"resumes,omitzero"` // a running pass waits for the upkeep hours until then
	Hours   string    `json:"hours,omitempty"`  // its --upkeep-hours, by its own clock
	Health
}

// Health counts the replicas found since the daemon started, and those that are bad now.
type Health struct {
	Rotten  uint64 `json:"rotten"`  // found with wrong bytes
	Missing uint64 `json:"missing"` // found missing
	Healed  uint64 `json:"healed"`
	Retired uint64 `json:"retired"` // created on another peer instead
	Waiting int    `json:"waiting"` // found and not yet healed
	Damaged int    `json:"damaged"` // of those: some block has no good replica left
	Pending int    `json:"pending"` // suspected, not confirmed
}

// Fsck is the result of a check of files.
type Fsck struct {
	Schema  int           `json:"schema"`
	Path    string        `json:"path"`
	Files   uint64        `json:"files"`
	Extents uint64        `json:"extents"`
	Bytes   int64         `json:"bytes"`
	Bad     uint64        `json:"bad_replicas"` // found during the check; their peers heal them
	Damaged []DamagedFile `json:"damaged"`
	More    bool          `json:"more"` // Damaged lists only a part

	DamagedFiles uint64 `json:"damaged_files,omitempty"` // listed or not
}

// DamagedMax is the largest number of files that IntegrityHandler.Fsck lists.
const DamagedMax = 10_000

// DamagedFile is a file with unreadable blocks.
type DamagedFile struct {
	Path   string         `json:"path"`
	Name   []byte         `json:"path_bytes,omitempty"` // the path itself, if it is not UTF-8
	Ino    uint64         `json:"ino"`
	Ranges []DamagedRange `json:"ranges"`

	InTrash bool `json:"in_trash,omitempty"` // it was removed from this path
}

// DamagedRange is a range of unreadable blocks. State is damaged (no good replica is left; overwriting heals it) or
// unreachable (a peer that may have a replica does not answer).
type DamagedRange struct {
	Offset int64  `json:"offset"`
	Bytes  int64  `json:"bytes"`
	State  string `json:"state"`
}

// Events holds events of a peer.
type Events struct {
	Schema int     `json:"schema"`
	Next   uint64  `json:"next"` // the number to pass as after in the next call
	Events []Event `json:"events"`
}

// Event is one event.
type Event struct {
	Seq  uint64            `json:"seq"`
	Time time.Time         `json:"time"`
	Kind string            `json:"kind"` // "replica rotten", "log damaged", ...
	Text string            `json:"text"`
	With map[string]string `json:"with,omitempty"`

	Severity string `json:"severity"` // see SeverityOf

	Peer   string `json:"peer,omitempty"`   // whose it is; absent until all peers know of it
	Number uint64 `json:"number,omitempty"` // the same on all peers; 0 until they know of it
}

// IntegrityHandler verifies stored data, and reports what the peer has noticed.
type IntegrityHandler interface {
	// Scrub sends verb ("start", "pause" or "status") to every reachable member, and returns the progress of each.
	Scrub(ctx context.Context, verb string) (Scrub, error)
	// Fsck asks the stores for every block of every file below path. It lists the blocks that no store has. With
	// quick the stores do not read the blocks. Fsck returns fault.NotExist.
	Fsck(ctx context.Context, path string, quick bool) (Fsck, error)
	// FsckParts is Fsck in parts, because a check may take a day and find millions of files. It calls send about once a
	// second, one call at a time, and ends if send fails.
	FsckParts(ctx context.Context, path string, quick bool, send func(FsckPart) error) error
	// Events returns this peer's events after a number, oldest first. The peer keeps the newest thousand.
	Events(ctx context.Context, after uint64) (Events, error)
}

var scrubVerb = registerVerb(verbSpec[IntegrityHandler, Scrub]{
	name:              "scrub",
	allowedIfRemoved:  always,
	allowedBelowFloor: func(q verbArgs) bool { return q.Text == ScrubPause },
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "scrub " + q.Text}, q.Text == ScrubStart || q.Text == ScrubPause
	},
	answer: func(h IntegrityHandler, r verbCall) (Scrub, error) { return h.Scrub(r.ctx, r.Text) },
})

func (c *Client) Scrub(ctx context.Context, verb string) (Scrub, error) {
	return scrubVerb.call(ctx, c, verbArgs{Text: verb})
}

var fsckVerb = registerVerb(verbSpec[IntegrityHandler, Fsck]{
	name:   "fsck",
	answer: func(h IntegrityHandler, r verbCall) (Fsck, error) { return h.Fsck(r.ctx, r.path(), r.Quick) },
})

func (c *Client) Fsck(ctx context.Context, path string, quick bool) (Fsck, error) {
	return fsckVerb.call(ctx, c, verbArgs{Path: Path(path), Quick: quick})
}

var eventsVerb = registerVerb(verbSpec[IntegrityHandler, Events]{
	name:      "events",
	isPassive: always,
	answer:    func(h IntegrityHandler, r verbCall) (Events, error) { return h.Events(r.ctx, r.After) },
})

func (c *Client) Events(ctx context.Context, after uint64) (Events, error) {
	return eventsVerb.call(ctx, c, verbArgs{After: after})
}
