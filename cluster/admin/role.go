package admin

import (
	"context"

	"dfs/net/fault"
)

// PeerRole is a member and its role: admin, user or reader.
type PeerRole struct {
	Schema int    `json:"schema,omitempty"`
	Peer   string `json:"peer"`
	Role   string `json:"role"`
}

var setRoleVerb = describe(spec[PeerRole]{
	name: "role",
	act: func(q question) (act, bool) {
		if q.Role == nil {
			return act{}, false
		}
		return act{what: "peer role " + q.Role.Role, on: q.Role.Peer}, true
	},
	answer: func(r request) (PeerRole, error) {
		if r.Role == nil || r.Role.Peer == "" {
			return PeerRole{}, fault.New("peer role", fault.Invalid, "which peer?")
		}
		return r.node.SetRole(r.ctx, *r.Role)
	},
})

func (c *Client) SetRole(ctx context.Context, ask PeerRole) (PeerRole, error) {
	return setRoleVerb.ask(ctx, c, question{Role: &ask})
}
