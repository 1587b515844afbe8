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

// RoleHandler changes the roles of members.
type RoleHandler interface {
	// SetRole gives a member another role. It returns fault.NotExist, fault.Invalid, and fault.Refused for the last
	// admin.
	SetRole(ctx context.Context, ask PeerRole) (PeerRole, error)
}

var setRoleVerb = registerVerb(verbSpec[RoleHandler, PeerRole]{
	name:              "role",
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		if q.Role == nil {
			return auditedClusterChange{}, false
		}
		return auditedClusterChange{command: "peer role " + q.Role.Role, target: q.Role.Peer}, true
	},
	answer: func(h RoleHandler, r verbCall) (PeerRole, error) {
		if r.Role == nil || r.Role.Peer == "" {
			return PeerRole{}, fault.New("peer role", fault.Invalid, "which peer?")
		}
		return h.SetRole(r.ctx, *r.Role)
	},
})

func (c *Client) SetRole(ctx context.Context, ask PeerRole) (PeerRole, error) {
	return setRoleVerb.call(ctx, c, verbArgs{Role: &ask})
}
