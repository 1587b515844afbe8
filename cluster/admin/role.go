package admin

import "context"

// RoleSetter is implemented by nodes whose members have roles.
type RoleSetter interface {
	// Rank returns this peer's role, and the names of the members with the role admin, the present ones first.
	Rank() (role string, admins []string)

	// SetRole gives a member another role. It returns fault.NotExist, fault.Invalid, and fault.Refused for the last
	// admin.
	SetRole(ctx context.Context, ask PeerRole) (PeerRole, error)
}

// PeerRole is a member and its role: admin, user or reader.
type PeerRole struct {
	Schema int    `json:"schema,omitempty"`
	Peer   string `json:"peer"`
	Role   string `json:"role"`
}

func (c *Client) SetRole(ctx context.Context, ask PeerRole) (r PeerRole, err error) {
	return r, c.ask(ctx, "role", question{Role: &ask}, &r)
}
