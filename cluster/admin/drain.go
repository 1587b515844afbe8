package admin

import (
	"context"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// MaintenanceMax is the longest maintenance: a member that is away for longer should be removed.
const MaintenanceMax = 30 * 24 * time.Hour

// Drain is which member is to be emptied, and how far that is.
type Drain struct {
	Schema      int    `json:"schema,omitempty"`
	Peer        string `json:"peer"`
	Undo        bool   `json:"undo,omitempty"` // it takes data again
	Look        bool   `json:"look,omitempty"` // change nothing
	State       string `json:"state,omitempty"`
	HeldExtents uint64 `json:"held_extents"` // replicas that are still on it
	HeldBytes   int64  `json:"held_bytes"`
	CopyBytes   int64  `json:"copy_bytes"` // part of it that still has too few copies elsewhere

	// The other peers are too few for the copies of some data, so that data stays.
	TooFewPeers bool        `json:"too_few_peers,omitempty"`
	BlockedBy   []UnmetFile `json:"blocked_by,omitempty"` // some files of that data that the caller may see

	SparedTasks []SparedTask `json:"spared_tasks,omitempty"` // the member is not empty until they have ended

	// of a member that leaves, once its data is copied
	Verification *cluster.Verification `json:"verification,omitempty"`

	SecondsLeft *float64 `json:"seconds_left,omitempty"` // at the speed of the last half minute; absent: unknown
}

// Maintenance is how long a member may be away without being repaired around.
type Maintenance struct {
	Schema int           `json:"schema,omitempty"`
	Peer   string        `json:"peer"`
	For    time.Duration `json:"for_ns"`          // 0 ends it
	Until  *time.Time    `json:"until,omitempty"` // of the answer
	Late   bool          `json:"late,omitempty"`  // of the answer: its copies are already being made elsewhere
}

// DrainHandler prepares for the absence of a member.
type DrainHandler interface {
	// MaintainPeer has the copies of a member not be made elsewhere for the given time, however long it is away.
	MaintainPeer(ctx context.Context, ask Maintenance) (Maintenance, error)
	// DrainPeer has all that a member holds moved to others, and gives it nothing new. It returns at once.
	DrainPeer(ctx context.Context, ask Drain) (Drain, error)
}

var maintenanceVerb = registerVerb(verbSpec[DrainHandler, Maintenance]{
	name:              "maintenance",
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		if q.Care == nil {
			return auditedClusterChange{}, false
		}
		return auditedClusterChange{command: "peer maintenance --for " + q.Care.For.String(), target: q.Care.Peer}, true
	},
	answer: func(h DrainHandler, r verbCall) (Maintenance, error) {
		if r.Care == nil {
			return Maintenance{}, fault.New("peer maintenance", fault.Invalid, "which peer?")
		}
		return h.MaintainPeer(r.ctx, *r.Care)
	},
})

func (c *Client) MaintainPeer(ctx context.Context, ask Maintenance) (Maintenance, error) {
	return maintenanceVerb.call(ctx, c, verbArgs{Care: &ask})
}

var drainVerb = registerVerb(verbSpec[DrainHandler, Drain]{
	name:              "drain",
	allowedBelowFloor: func(q verbArgs) bool { return q.Drain.Undo },
	action: func(q verbArgs) (auditedClusterChange, bool) {
		switch {
		case q.Drain == nil || q.Drain.Look:
			return auditedClusterChange{}, false
		case q.Drain.Undo:
			return auditedClusterChange{command: "peer undrain", target: q.Drain.Peer}, true
		}
		return auditedClusterChange{command: "peer drain", target: q.Drain.Peer}, true
	},
	answer: func(h DrainHandler, r verbCall) (Drain, error) {
		if r.Drain == nil {
			return Drain{}, fault.New("peer drain", fault.Invalid, "which peer?")
		}
		drain, err := h.DrainPeer(r.ctx, *r.Drain)
		if err == nil && drain.TooFewPeers {
			drain.BlockedBy = r.drainBlockers(drain.Peer)
		}
		return drain, err
	},
})

// drainBlockers names some files that block the drain of a peer. They only explain an answer, so an error gives none.
func (r verbCall) drainBlockers(peer string) []UnmetFile {
	h, err := handlerOf[UnmetLayoutHandler](r.node)
	if err != nil {
		return nil
	}
	files, _ := h.DrainBlockers(r.ctx, peer, unmetSearchTime)
	return files
}

func (c *Client) DrainPeer(ctx context.Context, ask Drain) (Drain, error) {
	return drainVerb.call(ctx, c, verbArgs{Drain: &ask})
}
