package node

import (
	"context"
	"log/slog"
	"sync/atomic"

	"dfs/cluster"
	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/net/peer"
)

// membership is this peer's membership, and the ends of memberships.
type membership struct {
	id       *identity.Identity
	data     *directory
	log      *slog.Logger
	store    *stateLog
	reached  *reached
	roster   *roster
	location *location
	holdings dependents
	net      *peer.Net
	group    *raft.Group

	heldBack func() string // why a recovery without this peer keeps it from serving, or ""
	waitsFor func() string // what this peer waits for if it has no log or no state, or ""

	flush  func(context.Context) // sends all changes of the mount; nil without a mount
	early  func() error          // why the mount accepts no changes yet, or nil
	redone *atomic.Bool          // the last daemon's journal is in the log

	leaving  atomic.Bool   // this peer's own Leave is running, or done
	declared atomic.Bool   // the state says that this peer is to leave
	held     atomic.Int64  // until then, by clock.Boot, the mount refuses changes because this peer becomes a reader
	gone     chan struct{} // closed when the state no longer names this peer
	admitted bool          // used only by the applying goroutine: the state has named this peer before
}

// amount is a number of extents and their blocks.
type amount struct{ Extents, Blocks uint64 }

// removalEffect is the effect of removing a member.
type removalEffect struct {
	Held amount // data that is placed on it
	Only amount // the part without a replica on the remaining peers, which would be lost
	Less amount // the part with fewer replicas than wanted, although the remaining peers are enough for more
}

// dependents tells which data depends on which member. The file system knows that.
type dependents interface {
	// Without returns the effect of removing a member if all others remain, and if only the present ones do.
	Without(id cluster.PeerID) (all, there removalEffect, err error)
	// FilesLostWith returns the paths of up to limit files that would lose data with a member.
	FilesLostWith(id cluster.PeerID, limit int) ([]string, error)
	// LostWithout returns the data that only the members in gone have, and the paths of up to limit of its files.
	LostWithout(gone, stay []cluster.PeerID, limit int) (amount, []string, error)
}
