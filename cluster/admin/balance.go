package admin

import (
	"context"
	"time"
)

// Verbs for Rebalance.
const (
	RebalancePlan   = "plan"   // decide what would move now, and move nothing
	RebalanceStart  = "start"  // move now, and from then on by itself again
	RebalanceStatus = "status" // change nothing
	RebalanceStop   = "stop"   // move nothing until somebody starts it
)

// States of Balancing.
const (
	BalancingIdle    = "idle"    // it begins by itself
	BalancingRuns    = "running" // data moves
	BalancingWaits   = "waiting" // it goes on after repair
	BalancingStopped = "stopped" // somebody has stopped it
)

// Balancing is how far balancing is. Every peer knows that from the log.
type Balancing struct {
	State      string `json:"state"`
	MovedBytes int64  `json:"moved_bytes"` // in this run, or the last one
	LeftBytes  int64  `json:"left_bytes"`  // of this run

	SecondsLeft *float64   `json:"seconds_left,omitempty"` // absent: unknown
	Began       *time.Time `json:"began,omitempty"`
	Ended       *time.Time `json:"ended,omitempty"`
	Note        string     `json:"note,omitempty"` // how the last run ended, unless all was even
}

// Rebalance is the answer to all verbs.
type Rebalance struct {
	Schema int `json:"schema"`
	Balancing
	ApartPercent float64         `json:"apart_percent"` // how many points of fill the farthest peers are apart
	Peers        []RebalancePeer `json:"peers"`
	Moves        []RebalanceMove `json:"moves,omitempty"` // plan only
}

// RebalancePeer is how full a member is.
type RebalancePeer struct {
	Peer          string  `json:"peer"`
	Name          string  `json:"name"`
	StoredBytes   int64   `json:"stored_bytes"`
	CapacityBytes int64   `json:"capacity_bytes"`
	FillPercent   float64 `json:"fill_percent"`
	ThenBytes     int64   `json:"then_bytes"` // after the moves of the plan
	ThenPercent   float64 `json:"then_percent"`
}

// RebalanceMove is the data that one member gives another; both by name.
type RebalanceMove struct {
	From    string `json:"from"`
	To      string `json:"to"`
	Extents int    `json:"extents"`
	Bytes   int64  `json:"bytes"`
}

// RebalanceHandler evens out the data on the peers.
type RebalanceHandler interface {
	// Rebalance carries out a verb and returns how things are then. Start and stop return at once.
	Rebalance(ctx context.Context, verb string) (Rebalance, error)
}

var rebalanceVerb = registerVerb(verbSpec[RebalanceHandler, Rebalance]{
	name:              "rebalance",
	allowedBelowFloor: func(q verbArgs) bool { return q.Text == RebalanceStop },
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "rebalance " + q.Text}, q.Text == RebalanceStart || q.Text == RebalanceStop
	},
	answer: func(h RebalanceHandler, r verbCall) (Rebalance, error) { return h.Rebalance(r.ctx, r.Text) },
})

func (c *Client) Rebalance(ctx context.Context, verb string) (Rebalance, error) {
	return rebalanceVerb.call(ctx, c, verbArgs{Text: verb})
}
