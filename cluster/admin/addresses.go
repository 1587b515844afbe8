package admin

import (
	"context"

	"dfs/net/fault"
)

// NewAddressesAdvice is the remedy for a peer that reaches no member, although they run.
const NewAddressesAdvice = "if they run at new addresses: dfsctl token create on one of them, then dfsd join TOKEN here"

// Found is a member that has proved its identity at an address.
type Found struct {
	Name string `json:"name"`
	Addr string `json:"addr"`
}

// Finder is a Node that can be told where to look for members.
type Finder interface {
	// FindMembers calls some addresses, and remembers which members answer there. It returns fault.Unreachable if none
	// does.
	FindMembers(ctx context.Context, addrs []string) ([]Found, error)
}

// findMax limits the addresses of one question. A token has three.
const findMax = 16

func (c *control) findMembers(ctx context.Context, q question) (any, error) {
	if len(q.Addrs) == 0 || len(q.Addrs) > findMax {
		return nil, fault.New("join", fault.Invalid, "%d addresses: give 1 to %d", len(q.Addrs), findMax)
	}
	return optional(c.node, func(f Finder) ([]Found, error) { return f.FindMembers(ctx, q.Addrs) })
}

// FindMembers implements Finder.
func (c *Client) FindMembers(ctx context.Context, addrs []string) (found []Found, err error) {
	return found, c.ask(ctx, "find", question{Addrs: addrs}, &found)
}
