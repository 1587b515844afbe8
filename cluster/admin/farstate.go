package admin

import (
	"context"
	"time"
)

// FarStateDropper is implemented by nodes whose far peers keep an earlier state of the drive.
type FarStateDropper interface {
	// DropFarState gives up the states that a far peer has, and asks for a new one. It returns fault.Refused without
	// Yes, and without Force while the near peers may lack data.
	DropFarState(context.Context, DropStateAsk) (StateDropped, error)
}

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

func (a DropStateAsk) act() (act, bool) {
	what := "peer drop-state"
	if a.Force {
		what += " --force"
	}
	return act{what: what, on: Plain(a.Peer)}, a.Yes
}

func (c *control) dropFarState(ctx context.Context, q question) (any, error) {
	return withSchema(optional(c.node, func(d FarStateDropper) (StateDropped, error) {
		return d.DropFarState(ctx, q.DropState)
	}))
}

var _ FarStateDropper = (*Client)(nil)

func (c *Client) DropFarState(ctx context.Context, ask DropStateAsk) (d StateDropped, err error) {
	return d, c.askNewer(ctx, "drop-state", question{DropState: ask}, &d)
}
