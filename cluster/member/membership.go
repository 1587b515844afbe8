// Package member makes a peer a member of its cluster, from its admission until its removal.
//
//	Admitter            tokens, joins and roles
//	Membership          this peer's membership; leaving and removing
//	MaintenanceService  planned absences and drains
//	StatusGossiper      this peer's reports by gossip, and those of the other peers
//	AbsenceTracker      records in the log who is away
//	BeaconService       finds members whose addresses have changed
//	NewcomerExchange    finds members that joined while this peer was away
//	IdentityUpdater     keeps this peer's certificate and the stored list of members up to date
//	LeaderDuties        the leader's work: voters, ends of memberships, the format level, keys
//
// The package knows nothing of files. It asks a DataLocator which data depends on a member.
package member

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// Dependencies are the parts of a peer that its Membership uses.
type Dependencies struct {
	ID       *identity.Identity
	Data     *datadir.Dir
	Log      *slog.Logger
	State    *statelog.Client
	Roster   *roster.Roster
	Location *roster.OwnAddresses
	Holdings DataLocator
	Verifier CopyVerifier
	Net      *peer.Net
	HeldBack func() string            // why a recovery without this peer keeps it from serving, or ""
	WaitsFor func(raft.Status) string // what this peer waits for if it has no log or no state, or ""

	GiveUp func([]cluster.PeerID) error // keeps members from rejoining by themselves after a recovery

	Flush  func(context.Context) error // sends all changes of the mount, or says why some must stay
	Early  func() error                // why the mount accepts no changes yet, or nil
	Redone func() bool                 // the mount has no journal of the last daemon left to replay

	Removed func() error // why the mount accepts no changes since a recovered drive has removed this peer, or nil
}

// Membership is this peer's membership, and the ends of memberships.
type Membership struct {
	Dependencies

	leaving  atomic.Bool // this peer's own Leave is running, or done
	Declared atomic.Bool // the state says that this peer is to leave
	// until then, by clock.Boot, the mount refuses changes because this peer becomes a reader
	writesHeldUntil atomic.Int64
	removedCh       chan struct{} // closed when the state no longer names this peer
	wasListed       bool          // used only by the applying goroutine: the state has named this peer before
}

// NewMembership returns a peer's membership. It learns of changes through ReadMembers.
func NewMembership(deps Dependencies) *Membership {
	return &Membership{Dependencies: deps, removedCh: make(chan struct{})}
}

// ReadMembers updates the roster from the state.
func (mb *Membership) ReadMembers() error {
	var members []cluster.Member
	var absences map[cluster.PeerID]state.MemberDowntime
	err := mb.State.ReadFacts(func(v state.View) (err error) {
		if members, err = v.Members(); err == nil {
			absences, err = v.Absences()
		}
		return err
	})

	if errors.Is(err, statelog.ErrFetching) || (err == nil &&
		len(members) == 0) { // this peer has just joined, and the answer to its join request is newer
		return nil
	}
	if err != nil {
		return err
	}

	mb.Roster.SetMembers(mb.State.Machine.Applied(), members)
	mb.Roster.SetAbsences(absences)
	mb.watchMembership(members)
	return nil
}

// ExtentTotals is a number of extents and their blocks.
type ExtentTotals struct{ Extents, Blocks uint64 }

// RemovalDataRisk is the effect of removing a member.
type RemovalDataRisk struct {
	Held ExtentTotals // data that is placed on it
	Only ExtentTotals // the part without a replica on the remaining peers, which would be lost
	// the part with fewer replicas than wanted, although the remaining peers are enough for more
	Less ExtentTotals

	TooFew bool // the members that count are too few for the copies of some of the held data
}

// FarOffer is a whole earlier state of the drive that a recovery can offer.
type FarOffer = admin.FarOffer

// DataLocator tells which data depends on which member. The file system knows that.
type DataLocator interface {
	// EffectOfRemoval returns the effect of removing a member if all others remain, and if only the present ones do.
	EffectOfRemoval(id cluster.PeerID) (withAll, withPresent RemovalDataRisk, err error)
	// FilesLostWith returns the paths of up to limit files that would lose data with a member.
	FilesLostWith(id cluster.PeerID, limit int) ([]string, error)
	// LostWithout returns the data that only the members in gone have, and the paths of up to limit of its files.
	LostWithout(gone, stay []cluster.PeerID, limit int) (ExtentTotals, []string, error)
	// FarOffer returns the earlier state that people get if only the members in stay remain, or nil.
	FarOffer(stay []cluster.PeerID) (*FarOffer, error)
}
