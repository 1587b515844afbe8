package admin

import (
	"context"
	"errors"
	"net/http"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

var newestLevelVerb = registerVerb(verbSpec[ManagedPeer, uint32]{
	name:   "newest-level",
	access: everybody,
	serve:  func(_ *controlServer, _ ManagedPeer, w http.ResponseWriter, _ *http.Request) { writeNewestLevel(w) },
})

func writeNewestLevel(w http.ResponseWriter) { localrpc.WriteReply(w, level.Newest, nil) }

// NewestLevel returns the highest format level that the daemon understands, which identifies its release. Its version
// would not, because old releases and some builds have none. The result is 0 if the daemon does not tell.
func (c *Client) NewestLevel(ctx context.Context) (uint32, error) {
	newest, err := newestLevelVerb.call(ctx, c, verbArgs{})
	isUnknownVerb := errors.Is(err, fault.Unsupported) || errors.Is(err, fault.Permission) // the latter for other users
	if !isUnknownVerb {
		return newest, err
	}

	// Up to 0.10.0, only the status has the level. That question costs more, and wakes a resting peer.
	status, err := c.Status(ctx)
	for _, p := range status.Peers {
		switch {
		case p.ID != status.Self.ID:
		case status.Cluster.FormatLevel == 0 && p.FormatLevel == 0: // 0.1.0 has no levels
			return level.First, nil
		default:
			return p.FormatLevel, nil
		}
	}
	return 0, err
}
