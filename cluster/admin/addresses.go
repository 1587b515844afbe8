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

// findAddrsMax limits the addresses of one question. A token has three.
const findAddrsMax = 16

var findMembersVerb = registerVerb(verbSpec[DiscoveryHandler, []Found]{
	name: "find",
	answer: func(h DiscoveryHandler, r verbCall) ([]Found, error) {
		if len(r.Addrs) == 0 || len(r.Addrs) > findAddrsMax {
			return nil, fault.New("join", fault.Invalid, "%d addresses: give 1 to %d", len(r.Addrs), findAddrsMax)
		}
		return h.FindMembers(r.ctx, r.Addrs)
	},
})

func (c *Client) FindMembers(ctx context.Context, addrs []string) ([]Found, error) {
	return findMembersVerb.call(ctx, c, verbArgs{Addrs: addrs})
}
