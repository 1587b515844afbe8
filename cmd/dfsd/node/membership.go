package node

import (
	"log/slog"
	"sync/atomic"

	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/fs/vfs"
	"dfs/net/peer"
)

// membership is this peer's membership, and the ends of memberships.
type membership struct {
	id       *identity.Identity
	data     *directory
	log      *slog.Logger
	store    *store
	reached  *reached
	roster   *roster
	location *location
	holdings *holdings
	net      *peer.Net
	group    *raft.Group
	epochs   *epochs
	ownLog   *ownLog

	fs     *vfs.FS      // nil without a mount
	early  *early       // accepts requests of the mount
	redone *atomic.Bool // the last daemon's journal is in the log

	leaving  atomic.Bool   // this peer's own Leave is running, or done
	declared atomic.Bool   // the state says that this peer is to leave
	held     atomic.Int64  // until then, by clock.Boot, the mount refuses changes because this peer becomes a reader
	gone     chan struct{} // closed when the state no longer names this peer
	admitted bool          // used only by the applying goroutine: the state has named this peer before
}
