package drive

import (
	"context"
	"math/bits"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	secureTimeout = 15 * time.Second // the pause of a peer that gathers logged extents, and the pool's wait for a sync
	securePoll    = 20 * time.Millisecond
)

// broadcastMax limits the bytes of a logged extent times the members, because the leader sends it to each of them. Up
// to eight members it excludes nothing.
const broadcastMax = 256 << 10

// LoggedWritePolicy decides which synced writes travel in the log.
type LoggedWritePolicy struct {
	Pool  *pool.Pool
	Store *MetaStore
	Logs  *LogReplicaWaiter
}

var _ vfs.LogCarrier = LoggedWritePolicy{}

// Seal implements vfs.LogCarrier.
func (p LoggedWritePolicy) Seal(
	data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) (*blockstore.Extent, extent.Extent) {
	if p.Store.Cramped.Load() {
		return nil, extent.Extent{}
	}
	if len(data)*len(p.Pool.View().Peers) > broadcastMax {
		return nil, extent.Extent{}
	}

	meetsLayout, needsSecondLog := p.logMeetsLayout(layout)
	if n, err := p.loggedBlocks(); err != nil || n >= meta.LoggedBlocksMax || !meetsLayout {
		return nil, extent.Extent{}
	}

	x, piece := p.Pool.SealForLog(data, owner, layout)
	if needsSecondLog && slices.ContainsFunc(piece.Location.Peers, p.Logs.wouldSkip) {
		return nil, extent.Extent{}
	}
	return x, extent.Extent{Span: piece.Span, Location: piece.Location}
}

// IsCheap implements vfs.LogCarrier.
func (p LoggedWritePolicy) IsCheap() bool { return allStoreNearby(p.Pool.View()) }

// allStoreNearby reports whether every member stores, and none is far or relayed. Lost members get no log.
func allStoreNearby(members cluster.View) bool {
	return !slices.ContainsFunc(members.Peers, func(p cluster.Peer) bool {
		return p.State != cluster.Lost && (p.NoStore || p.Relayed || members.Far(p.ID))
	})
}

func (p LoggedWritePolicy) loggedBlocks() (blocks uint64, err error) {
	v := p.Store.FullView(0)
	defer v.Close()
	return v.LoggedBlocks()
}

// logMeetsLayout reports whether the entries of an fsync are on enough disks for the layout w when it returns. awaited
// says that this takes a log for which LogReplicaWaiter.SecureNames waits; otherwise the commit is enough.
func (p LoggedWritePolicy) logMeetsLayout(w placement.Layout) (meets, awaited bool) {
	s := p.Store.Group.Status()
	members := p.Pool.View()
	if s.Joint {
		return false, false
	}

	if majoritiesMeetGoal(placement.RedundancyCheckerFor(members), w.Goal(), s.Self, s.Voters) {
		return true, false
	}
	return len(s.Voters) == 1 && twoLogsMeetLayout(members, w, s.Voters[0]), true
}

// twoLogsMeetLayout reports whether an fsync awaits a second log beside that of the only voter, and the two meet the
// layout w. Any other mount may call that fsync, and any storing peer may answer first.
func twoLogsMeetLayout(members cluster.View, w placement.Layout, voter cluster.PeerID) bool {
	j := placement.RedundancyCheckerFor(members)
	return j.Counts(voter) && j.MemberCount() > 1 && j.TargetCopies(w) == 2 &&
		!slices.ContainsFunc(members.Peers, func(p cluster.Peer) bool {
			return p.ID != voter && j.Counts(p.ID) && !j.Verdict(w.Goal(), []cluster.PeerID{voter, p.ID}).Safe()
		})
}

// majoritiesMeetGoal reports whether every majority of the voters, together with self, meets a goal.
func majoritiesMeetGoal(
	j *placement.RedundancyChecker, g placement.RedundancyGoal, self cluster.PeerID, voters []cluster.PeerID,
) bool {
	return everyMajoritySuffices(self, voters, func(have []cluster.PeerID) bool { return j.Verdict(g, have).Safe() })
}

// everyMajoritySuffices reports whether every majority of the voters, together with self, is enough.
func everyMajoritySuffices(self cluster.PeerID, voters []cluster.PeerID, enough func([]cluster.PeerID) bool) bool {
	if len(voters) == 0 || len(voters) > 8 { // more than five exist only while voters are exchanged
		return false
	}

	for set := range uint(1) << len(voters) {
		if bits.OnesCount(set) != len(voters)/2+1 {
			continue
		}

		holders := []cluster.PeerID{self}
		for i, p := range voters {
			if set>>i&1 == 1 && p != self {
				holders = append(holders, p)
			}
		}
		if !enough(holders) {
			return false
		}
	}
	return true
}

// Secure implements vfs.LogCarrier. Like any fsync, it does without peers that are away or do not sync in time:
// this peer's own log has the bytes.
func (p LoggedWritePolicy) Secure(ctx context.Context, ino meta.Ino, w placement.Layout) error {
	if meets, _ := p.logMeetsLayout(w); meets {
		return nil
	}

	for end := time.Now().Add(secureTimeout); time.Now().Before(end); {
		if waits, err := p.hasPendingStore(ino); err != nil || !waits {
			return err
		}
		if !clock.Sleep(ctx, securePoll) {
			return fault.WrapKind("wait for logged extents", fault.KindOfContext(ctx), ctx.Err())
		}
	}
	return nil
}

// hasPendingStore reports whether a peer that is present has yet to store a logged extent of a file.
func (p LoggedWritePolicy) hasPendingStore(ino meta.Ino) (bool, error) {
	v := p.Store.FullView(0)
	defer v.Close()
	list, err := v.AllLogged()
	members := p.Pool.View()
	return slices.ContainsFunc(list, func(w meta.LoggedExtentInfo) bool {
		return w.Note.Ino == uint64(ino) && slices.ContainsFunc(w.Waiting, func(id cluster.PeerID) bool {
			p := members.Find(id)
			return p != nil && p.Available() && p.Trouble == ""
		})
	}), err
}

// newestView returns the newest state, with the changes that this mount has not sent yet.
func (d *Mount) newestView() (meta.View, error) {
	if d.Delegations == nil {
		return d.Store.At(0)
	}
	return d.Delegations.At(0)
}

var _ pool.RaftLogExtentSource = (*Mount)(nil)

// LoggedExtent implements pool.RaftLogExtentSource.
func (d *Mount) LoggedExtent(id blockstore.ID) (*blockstore.Extent, error) {
	v, err := d.newestView()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	x, err := v.LoggedExtent(id)
	if x == nil && d.Delegations != nil {
		x = d.Delegations.CarriedExtent(id)
	}
	return x, err
}

// AwaitsPeer implements pool.RaftLogExtentSource.
func (d *Mount) AwaitsPeer(id blockstore.ID, p cluster.PeerID) (bool, error) {
	v, err := d.newestView()
	if err != nil {
		return false, err
	}
	defer v.Close()
	return v.AwaitsPeer(id, p)
}
