package admin

import (
	"context"

	"dfs/cluster/people"
)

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

var loginsVerb = registerVerb(verbSpec[PeopleHandler, Logins]{
	name:   "logins",
	access: everybody,
	answer: withoutArgs(PeopleHandler.CompareLogins),
})

func (c *Client) CompareLogins(ctx context.Context) (Logins, error) {
	return loginsVerb.call(ctx, c, verbArgs{})
}
