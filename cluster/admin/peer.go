package admin

import (
	"context"
	"errors"
	"strings"
	"time"

	"dfs/net/fault"
)

// RemoveAsk is a request to remove a member, with the permitted consequences.
type RemoveAsk struct {
	Peer      string `json:"peer"`       // name, id or the beginning of an id
	Yes       bool   `json:"yes"`        // remove it even if it is present
	ForceLost bool   `json:"force_lost"` // remove it even if it holds data that no other peer has
	DryRun    bool   `json:"dry_run"`    // only report the consequences
	Cancel    bool   `json:"cancel"`     // cancel a removal that has not finished

	AlsoLost []string `json:"also_lost,omitempty"` // further absent members that will not come back

	Now bool `json:"now,omitempty"` // treat it like an absent member, even if it is present
}

// Removal describes the consequences of removing a member.
type Removal struct {
	Schema      int      `json:"schema"`
	ID          string   `json:"id"`
	Name        string   `json:"name"`
	State       string   `json:"state"`
	Removed     bool     `json:"removed"`
	HeldExtents uint64   `json:"held_extents"` // replicas on it
	HeldBytes   int64    `json:"held_bytes"`
	LostExtents uint64   `json:"lost_extents"` // of those: extents that no other present peer has
	LostBytes   int64    `json:"lost_bytes"`
	Files       []string `json:"files,omitempty"` // some files that contain lost extents

	Survivors []string `json:"survivors,omitempty"` // names of other absent members that may have the lost extents

	Tokens []Token `json:"tokens,omitempty"` // after RemoveAsk.Now: the tokens with which it could join again

	SparedTasks []SparedTask `json:"spared_tasks,omitempty"` // ran there, and the request did not wait for them
	Backups     []Backup     `json:"backups,omitempty"`      // the member made them
}

// PeerInfo holds all known facts about one member.
type PeerInfo struct {
	Schema int `json:"schema"`
	PeerStatus
	Addrs  []string `json:"addrs"` // all known addresses, the most promising first
	Host   string   `json:"host"`
	Joined uint64   `json:"joined"` // log index of its admission
	Leader bool     `json:"leader"`
	Lease  bool     `json:"lease"`      // on the leader: its mount may answer
	Log    uint64   `json:"log_index"`  // on the leader: newest index in its log
	Behind uint64   `json:"log_behind"` // on the leader: entries that it lacks
	RTTNS  int64    `json:"rtt_ns"`     // of a round trip from this peer; 0: unknown
	// between it and others by the peer that was asked, since its start
	Relayed     uint64 `json:"relayed_bytes"`
	RelayedNow  int    `json:"relayed_connections,omitempty"` // that peer relays this many for it now
	HeldExtents uint64 `json:"held_extents"`                  // replicas that the maps place on it
	HeldBytes   int64  `json:"held_bytes"`
	OnlyExtents uint64 `json:"only_extents"` // of those: extents that no other member has
	OnlyBytes   int64  `json:"only_bytes"`
	Batched     bool   `json:"log_batched,omitempty"` // on the leader: it rests, and gets the log in batches

	CopiesWanted  int `json:"copies_wanted"`  // the most that the layouts ask for of its data
	CopiesWithout int `json:"copies_without"` // the copies that the other members can hold now

	BlockedBy []UnmetFile `json:"blocked_by,omitempty"` // of a draining peer, as in Drain

	SparedTasks []SparedTask `json:"spared_tasks,omitempty"` // a drain or removal waits for them
}

// MemberHandler describes and removes members.
type MemberHandler interface {
	// PeerInfo describes a member. The argument is its name, its id or the beginning of its id. It returns
	// fault.NotExist.
	PeerInfo(ctx context.Context, peer string) (PeerInfo, error)
	// RemovePeer ends another member's membership. A dead member is removed immediately. Any other member is removed
	// after its spared tasks have ended, all its data is copied and its vote given to another. RemovePeer returns
	// fault.Refused when data would be lost or the member is present.
	RemovePeer(ctx context.Context, ask RemoveAsk) (Removal, error)
	// Leave ends this peer's membership after its spared tasks. It returns fault.Refused when that would lose data, or
	// when ctx has ended and the peer stays a member.
	Leave(ctx context.Context) error
}

var peerInfoVerb = registerVerb(verbSpec[MemberHandler, PeerInfo]{
	name:   "peer",
	access: everybody,
	answer: func(h MemberHandler, r verbCall) (PeerInfo, error) {
		info, err := h.PeerInfo(r.ctx, r.Text)
		if err == nil && info.State == "draining" && info.HeldExtents > 0 && info.CopiesWithout < info.CopiesWanted {
			info.BlockedBy = r.drainBlockers(info.Name)
		}
		return info, err
	},
})

func (c *Client) PeerInfo(ctx context.Context, peer string) (PeerInfo, error) {
	return peerInfoVerb.call(ctx, c, verbArgs{Text: peer})
}

var removePeerVerb = registerVerb(verbSpec[MemberHandler, Removal]{
	name:              "remove",
	allowedIfRemoved:  always,
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		if q.Remove == nil || q.Remove.DryRun {
			return auditedClusterChange{}, false
		}
		flags := flagIf(q.Remove.Now, "--now") + flagIf(q.Remove.ForceLost, "--force-lost") +
			flagIf(q.Remove.Cancel, "--cancel")
		return auditedClusterChange{command: "peer remove" + flags, target: q.Remove.Peer}, true
	},
	answer: func(h MemberHandler, r verbCall) (Removal, error) {
		if r.Remove == nil || r.Remove.Peer == "" {
			return Removal{}, fault.New("peer remove", fault.Invalid, "which peer?")
		}
		return h.RemovePeer(r.ctx, *r.Remove)
	},
})

func (c *Client) RemovePeer(ctx context.Context, ask RemoveAsk) (Removal, error) {
	return removePeerVerb.call(ctx, c, verbArgs{Remove: &ask})
}

var leaveVerb = registerVerb(verbSpec[MemberHandler, noReply]{
	name:              "leave",
	allowedIfRemoved:  always,
	allowedBelowFloor: always,
	action: func(verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "leave", ownerAllowed: true, isFinal: true}, true
	},
	answer: func(h MemberHandler, r verbCall) (noReply, error) { return nil, leaveWithin(r.ctx, h, r.Timeout) },
})

// leaveWithin applies the timeout in the daemon, so that the answer comes when the outcome is known.
func leaveWithin(ctx context.Context, h MemberHandler, timeout time.Duration) error {
	if timeout <= 0 {
		return h.Leave(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	err := h.Leave(ctx)
	if ctx.Err() == nil || !errors.Is(err, fault.Refused) {
		return err
	}
	cause := strings.TrimPrefix(fault.Text(err), "leave: ")
	timedOut := fault.New("leave", fault.Timeout, "the time is up, and this peer stays a member: %s", cause)
	return fault.Advise(timedOut, "%s", fault.NextStep(err))
}

func (c *Client) Leave(ctx context.Context) error { return c.LeaveWithin(ctx, 0) }

// LeaveWithin is like Leave, but gives up with fault.Timeout after timeout. 0 means no limit.
func (c *Client) LeaveWithin(ctx context.Context, timeout time.Duration) error {
	return leaveVerb.send(ctx, c, verbArgs{Timeout: timeout}, nil)
}
