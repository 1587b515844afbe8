package node

import (
	"context"
	"time"

	"dfs/fs/mount"
	"dfs/net/clock"
)

// findPerson resolves the name of --mount-as. A peer that joins first waits for the state, which names the admins.
func (n *Node) findPerson(ctx context.Context, name string) (*mount.WindowsUserIdentity, error) {
	for end := time.Now().Add(10 * time.Minute); n.ca == nil && time.Now().Before(end); {
		if _, ok := n.roster.Member(n.roster.Self); ok && n.roster.View().Index > 0 { // the peers file has no roles
			break
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
	return n.UserAccountExchange.FindPerson(ctx, name)
}
