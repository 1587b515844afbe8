package admin

import (
	"context"
	"time"
)

// Recovery describes a peer that may be the best survivor of its cluster.
type Recovery struct {
	Schema      int        `json:"schema"`
	Peer        string     `json:"peer"` // name of this peer
	Epoch       string     `json:"epoch"`
	Index       uint64     `json:"index"`             // newest entry of its log
	Written     *time.Time `json:"written,omitempty"` // when that entry was proposed, by its proposer's clock
	Unreachable []string   `json:"unreachable"`       // names of the members that do not answer
	Survivors   []Survivor `json:"survivors"`         // the other members that answer
	LostExtents uint64     `json:"lost_extents"`      // extents without a copy on this peer or another survivor
	LostBytes   int64      `json:"lost_bytes"`
	Files       []string   `json:"files,omitempty"` // some files that contain lost extents
	// its drive is not open, so it cannot tell which data would be lost
	Unread  bool   `json:"unread,omitempty"`
	Rival   string `json:"rival,omitempty"` // the peer that recovered the cluster without this one
	Refused string `json:"refused,omitempty"`
	Next    string `json:"next,omitempty"` // the command to run instead
	Begun   bool   `json:"begun"`          // the daemon ends now, and restarts the cluster

	Different []string `json:"different,omitempty"` // names of the members with a different history
	Restored  string   `json:"restored,omitempty"`  // name of the member that began the second history, if known

	Newest string `json:"newest,omitempty"` // name of the survivor with newer changes, if that is why it is refused

	FarState *FarOffer `json:"far_state,omitempty"`

	LateSync bool `json:"late_sync,omitempty"` // this peer syncs its log late, see Warning
}

// Warning says why the peer may lack changes that its own mount has shown, or returns "".
func (r Recovery) Warning() string {
	if !r.LateSync {
		return ""
	}
	return r.Peer + " had neither a vote nor copies: if it lost power, the last changes that it showed may be missing"
}

// FarOffer is an earlier state of the whole drive that a far peer has, and that a recovery turns into a snapshot.
type FarOffer struct {
	Time     time.Time `json:"time"`
	Snapshot string    `json:"snapshot"`       // its name; its directory is the top of the drive
	Gaps     bool      `json:"gaps,omitempty"` // the far peer may have lost some of its bytes
}

// Survivor is another member that answers.
type Survivor struct {
	Peer  string `json:"peer"`
	Index uint64 `json:"index"` // newest entry of its log; 0: unknown
}

// Rejoin describes data that this peer has and the others lack.
type Rejoin struct {
	Schema  int        `json:"schema"`
	Peer    string     `json:"peer"`
	Epoch   string     `json:"epoch"`            // this peer's epoch
	To      string     `json:"to"`               // the others' epoch
	By      []string   `json:"by"`               // names of peers in the others' epoch
	Entries uint64     `json:"entries"`          // changes that only this peer's log has
	Missed  bool       `json:"missed,omitempty"` // it missed several recoveries, so the number of changes is unknown
	More    bool       `json:"more,omitempty"`   // there were more such changes, which its log no longer has
	Since   *time.Time `json:"since,omitempty"`  // time of the first of these changes

	Different bool `json:"different,omitempty"` // this peer and the others have different histories

	UnsentChanges uint64 `json:"unsent_changes,omitempty"` // changes that are only in this peer's journal
	UnsentFiles   uint64 `json:"unsent_files,omitempty"`   // files closed here whose bytes are only in the journal
	UnsentUnknown bool   `json:"unsent_unknown,omitempty"` // the journal may have more than these

	Open []string `json:"open,omitempty"` // files whose last writes are only in memory, so that the rejoin loses them

	Recovered bool   `json:"recovered,omitempty"` // the others' epoch is the later one
	Obstacle  string `json:"obstacle,omitempty"`  // then: why this peer does not rejoin by itself
	Doubt     string `json:"doubt,omitempty"`     // then: why the recovered drive may be the wrong one
	Already   bool   `json:"already,omitempty"`   // it has rejoined by itself, so nothing is left to do

	Followers []string `json:"followers,omitempty"` // running peers that must return to the earlier epoch, too

	Aside string `json:"aside,omitempty"` // directory to which log, state and journal are moved
	Begun bool   `json:"begun"`
}

// HasOwnChanges reports whether the log or the state may have changes that the others lack.
func (r Rejoin) HasOwnChanges() bool { return r.Entries > 0 || r.More || r.Missed }

// HasUnsent reports whether the mount may have changes that no log has.
func (r Rejoin) HasUnsent() bool { return r.UnsentChanges+r.UnsentFiles > 0 || r.UnsentUnknown }

// OpenWarning returns lines for people that name the Open files. There must be some.
func (r Rejoin) OpenWarning() string { return UnsentFiles{Open: r.Open}.Describe(0) }

// RecoveryHandler recovers a cluster that has lost the majority of its voters for good.
type RecoveryHandler interface {
	// Recover describes this peer's data. With yes it makes the daemon restart the cluster from this peer. If that is
	// refused, the document gives the reason. Otherwise the daemon ends, and must be started again.
	Recover(ctx context.Context, yes bool) (Recovery, error)
	// Rejoin describes data that only this peer has, because the other members were recovered without it. With yes it
	// makes the daemon move that data aside and join their cluster again. The argument epoch selects one of several
	// clusters; "" selects the only one.
	Rejoin(ctx context.Context, epoch string, yes bool) (Rejoin, error)
}

var recoverVerb = registerVerb(verbSpec[RecoveryHandler, Recovery]{
	name:              "recover",
	allowedIfRemoved:  always,
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		// all admins may be lost
		return auditedClusterChange{command: "cluster recover", ownerAllowed: true, isFinal: true}, q.Yes
	},
	answer: func(h RecoveryHandler, r verbCall) (Recovery, error) { return h.Recover(r.ctx, r.Yes) },
})

func (c *Client) Recover(ctx context.Context, yes bool) (Recovery, error) {
	return recoverVerb.call(ctx, c, verbArgs{Yes: yes})
}

var rejoinVerb = registerVerb(verbSpec[RecoveryHandler, Rejoin]{
	name:              "rejoin",
	allowedIfRemoved:  always,
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "cluster rejoin", target: q.Text, ownerAllowed: true, isFinal: true}, q.Yes
	},
	answer: func(h RecoveryHandler, r verbCall) (Rejoin, error) { return h.Rejoin(r.ctx, r.Text, r.Yes) },
})

func (c *Client) Rejoin(ctx context.Context, epoch string, yes bool) (Rejoin, error) {
	return rejoinVerb.call(ctx, c, verbArgs{Text: epoch, Yes: yes})
}
