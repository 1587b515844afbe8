// Package member makes a peer a member of its cluster, from its admission until its removal.
//
//	Admissions     tokens, joins and roles
//	Membership     this peer's membership; leaving and removing
//	Maintenance    planned absences and drains
//	Presence       this peer's reports by gossip, and those of the other peers
//	Absences       records in the log who is away
//	Beacons        finds members whose addresses have changed
//	Introductions  finds members that joined while this peer was away
//	Records        keeps this peer's certificate and the stored list of members up to date
//	Leader         the leader's work: voters, ends of memberships, the format level, keys
//
// The package knows nothing of files. It asks Holdings which data depends on a member.
package member

import (
	"context"
	"log/slog"
	"sync/atomic"

	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/cluster/roster"
	"dfs/cluster/statelog"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// Membership is this peer's membership, and the ends of memberships.
type Membership struct {
	ID       *identity.Identity
	Data     *datadir.Dir
	Log      *slog.Logger
	State    *statelog.Client
	Applied  *statelog.Applied
	Roster   *roster.Roster
	Location *roster.Location
	Holdings Holdings
	Verifier Verifier
	Net      *peer.Net
	Group    *raft.Group

	HeldBack func() string // why a recovery without this peer keeps it from serving, or ""
	WaitsFor func() string // what this peer waits for if it has no log or no state, or ""

	Flush  func(context.Context) // sends all changes of the mount; nil without a mount
	Early  func() error          // why the mount accepts no changes yet, or nil
	Redone *atomic.Bool          // the last daemon's journal is in the log

	leaving  atomic.Bool   // this peer's own Leave is running, or done
	Declared atomic.Bool   // the state says that this peer is to leave
	held     atomic.Int64  // until then, by clock.Boot, the mount refuses changes because this peer becomes a reader
	Gone     chan struct{} // closed when the state no longer names this peer
	admitted bool          // used only by the applying goroutine: the state has named this peer before
}

// Amount is a number of extents and their blocks.
type Amount struct{ Extents, Blocks uint64 }

// RemovalEffect is the effect of removing a member.
type RemovalEffect struct {
	Held Amount // data that is placed on it
	Only Amount // the part without a replica on the remaining peers, which would be lost
	Less Amount // the part with fewer replicas than wanted, although the remaining peers are enough for more
}

// Holdings tells which data depends on which member. The file system knows that.
type Holdings interface {
	// Without returns the effect of removing a member if all others remain, and if only the present ones do.
	Without(id cluster.PeerID) (all, there RemovalEffect, err error)
	// FilesLostWith returns the paths of up to limit files that would lose data with a member.
	FilesLostWith(id cluster.PeerID, limit int) ([]string, error)
	// LostWithout returns the data that only the members in gone have, and the paths of up to limit of its files.
	LostWithout(gone, stay []cluster.PeerID, limit int) (Amount, []string, error)
}
