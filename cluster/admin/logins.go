package admin

import (
	"context"

	"dfs/cluster/people"
)

// LoginComparer is a Node that knows the logins of all peers.
type LoginComparer interface {
	// CompareLogins asks the peers anew. For a silent peer it uses the last answer.
	CompareLogins(ctx context.Context) (Logins, error)
}

// Logins says whether the numbers of users and groups mean the same on all peers.
type Logins struct {
	Schema    int               `json:"schema"`
	Conflicts []people.Conflict `json:"conflicts,omitempty"`
	Fixes     []people.Fix      `json:"fixes,omitempty"`
	Unknown   []string          `json:"unknown,omitempty"` // peers that were not compared
	// for people: the user who runs this peer cannot create files in the root, and the flags that may help
	LockedOut string `json:"locked_out,omitempty"`

	Groups map[uint32]string `json:"groups,omitempty"` // the names of the drive's numbers
}

func (c *control) logins(ctx context.Context, _ question) (any, error) {
	return withSchema(optional(c.node, func(n LoginComparer) (Logins, error) { return n.CompareLogins(ctx) }))
}

var _ LoginComparer = (*Client)(nil)

func (c *Client) CompareLogins(ctx context.Context) (l Logins, err error) {
	return l, c.ask(ctx, "logins", question{}, &l)
}
