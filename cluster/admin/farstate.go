package admin

import (
	"context"
	"time"
)

// DropStateAsk has the arguments of `dfsctl peer drop-state`.
type DropStateAsk struct {
	Peer  string `json:"peer"`
	Yes   bool   `json:"yes,omitempty"`
	Force bool   `json:"force,omitempty"`
}

// StateDropped is its output.
type StateDropped struct {
	Schema int       `json:"schema"`
	State  time.Time `json:"state"` // the moment that the newest dropped state showed
	Peers  []string  `json:"peers"` // names of the far peers that had one, and have none now
}

// FarStateHandler manages the states that far peers keep.
type FarStateHandler interface {
	// DropFarState gives up the states that a far peer has, and asks for a new one. It returns fault.Refused without
	// Yes, and without Force while the near peers may lack data.
	DropFarState(ctx context.Context, ask DropStateAsk) (StateDropped, error)
}

var dropStateVerb = registerVerb(verbSpec[FarStateHandler, StateDropped]{
	name:              "drop-state",
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		ask := q.DropState
		return auditedClusterChange{command: "peer drop-state" + flagIf(ask.Force, "--force"), target: ask.Peer},
			ask.Yes
	},
	answer: func(h FarStateHandler, r verbCall) (StateDropped, error) { return h.DropFarState(r.ctx, r.DropState) },
})

func (c *Client) DropFarState(ctx context.Context, ask DropStateAsk) (StateDropped, error) {
	return dropStateVerb.call(ctx, c, verbArgs{DropState: ask})
}
