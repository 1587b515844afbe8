package node

import (
	"context"

	"dfs/cluster/identity"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/delegate"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/fs/upkeep"
	"dfs/fs/vfs"
	"dfs/net/peer"
)

// inspector answers requests about paths, layouts, replicas, locks and sessions from the control socket.
type inspector struct {
	id       *identity.Identity
	store    *drive.Store
	machine  *state.Machine
	roster   *roster.Roster
	net      *peer.Net
	upkeep   *upkeep.Upkeep
	rewrites *rewrite.Jobs
	session  *statelog.Session

	fs          *vfs.FS           // nil without a mount
	delegations *delegate.Manager // likewise
	recall      func(ctx context.Context, session uint64, ino meta.Ino) error
}
