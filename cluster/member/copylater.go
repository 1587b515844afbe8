package member

import (
	"context"

	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// CheckCopyLater returns fault.Refused unless this peer may get its copies later, if it is in the given zone.
func CheckCopyLater(ctx context.Context, levels *roster.FormatLevelNegotiator, zone string) error {
	if !awaitLevel(ctx, levels, level.Homes) && ctx.Err() != nil {
		return ctx.Err()
	}
	if why := copyLaterObstacle(levels, levels.Roster.Self, zone); why != "" {
		return fault.Advise(fault.New("start", fault.Refused, "%s", why),
			"change that, or do without: dfsd config set copy-later 0")
	}
	return nil
}

// copyLaterObstacle says why a peer in a zone may not get its copies later, or returns "".
func copyLaterObstacle(levels *roster.FormatLevelNegotiator, id cluster.PeerID, zone string) string {
	if levels.Now.Level() < level.Homes {
		return identity.CopyLaterNeedsUpdate + ": " + whyLevelHeldBack(levels)
	}
	why := "--copy-later needs another peer that stores data at once"
	for _, p := range levels.Roster.View().Peers {
		if p.ID == id || p.CopyLater > 0 || !p.Awaited() {
			continue
		}
		if p.Zone == zone {
			return "--copy-later needs a --zone that differs from that of " + p.Name
		}
		why = ""
	}
	return why
}
