package trash

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

const (
	yieldNoise      = 32 << 20         // the log and other programs change a disk by this much all the time
	freedSpaceDelay = 35 * time.Second // some file systems show freed space late
	yieldWindow     = 2 * time.Minute  // a later loss of capacity has another cause
	noYieldTTL      = 24 * time.Hour   // then one more deletion is tried
)

// deletionYield follows what early deletions bring on one peer.
type deletionYield struct {
	peerBefore     cluster.Peer
	capacityBefore int64         // the lowest just before
	predictedBytes int64         // as predicted
	lastDeletionAt time.Duration // of the last deletion, by the clock Running
	reported       bool
}

// capacityOf returns the capacity of p without the bytes that it has in excess.
func capacityOf(p *cluster.Peer) int64 { return p.Capacity + min(0, placement.Room(p)) }

// recentMinPeerCapacities has the lowest recent capacity of each peer. btrfs counts written bytes late, so one report
// may be too high.
type recentMinPeerCapacities struct {
	periods     [2]map[cluster.PeerID]int64 // the present one, and the one before
	periodStart time.Duration
}

func (c *recentMinPeerCapacities) record(members cluster.View, now time.Duration) {
	if c.periods[0] == nil || now-c.periodStart > freedSpaceDelay {
		c.periods = [2]map[cluster.PeerID]int64{{}, c.periods[0]}
		c.periodStart = now
	}
	for _, p := range members.Peers {
		if low, noted := c.periods[0][p.ID]; placement.IsRoomKnown(&p) && (!noted || capacityOf(&p) < low) {
			c.periods[0][p.ID] = capacityOf(&p)
		}
	}
}

func (c *recentMinPeerCapacities) lowest(p *cluster.Peer) int64 {
	now := capacityOf(p)
	return min(cmp.Or(c.periods[0][p.ID], now), cmp.Or(c.periods[1][p.ID], now))
}

// isLowYield reports whether p has got little of the freed bytes. Room that was used again counts.
func (y *deletionYield) isLowYield(p *cluster.Peer) bool {
	lost := y.peerBefore.Capacity - y.peerBefore.Reserve - (p.Capacity - p.Reserve)
	return max(y.predictedBytes-lost, p.StateFree-y.peerBefore.StateFree) < y.predictedBytes/4
}

// bringsNoRoom reports whether p is still full, because the freed bytes have left its store but not its file system.
// While they wait for a compaction, the yield is poor too, but the capacity stays.
func (y *deletionYield) bringsNoRoom(p *cluster.Peer) bool {
	return placement.Room(p) < extentBytes && y.isLowYield(p) &&
		y.capacityBefore-capacityOf(p) >= max(y.predictedBytes/2, yieldNoise)
}

// expectYield notes that a deletion will free bytes on p.
func (pg *Purger) expectYield(p *cluster.Peer, bytes int64) {
	if pg.yields == nil {
		pg.yields = map[cluster.PeerID]*deletionYield{}
	}
	y := pg.yields[p.ID]
	if y == nil || !y.isLowYield(p) {
		y = &deletionYield{peerBefore: *p, capacityBefore: pg.minCapacities.lowest(p)}
		pg.yields[p.ID] = y
	}
	y.predictedBytes += bytes
	y.lastDeletionAt = pg.stepStart
}

// checkYields returns the peers on which deletions bring no room, and reports each of them once.
func (pg *Purger) checkYields(members cluster.View) (noYieldPeers []cluster.PeerID) {
	pg.minCapacities.record(members, pg.stepStart)
	for id, y := range pg.yields {
		switch p, age := members.Find(id), pg.stepStart-y.lastDeletionAt; {
		case p == nil || age > noYieldTTL:
			delete(pg.yields, id)
		case !placement.IsRoomKnown(p):
		case y.bringsNoRoom(p):
			noYieldPeers = append(noYieldPeers, id)
			if age >= freedSpaceDelay && !y.reported {
				y.reported = true
				pg.Event("trash",
					fmt.Sprintf("deleting %s has freed no space on %s, so the trash and snapshots stay: "+
						"a snapshot of its own file system (btrfs, ZFS) probably keeps the data, or another program "+
						"fills the disk", cluster.FormatBytes(y.predictedBytes), p.Name))
			}
		case age > yieldWindow:
			delete(pg.yields, id)
		}
	}
	return noYieldPeers
}

// ignoringPeers returns p for a drive on which some peers get no room from deletions.
func (p enoughSpacePredicate) ignoringPeers(noYieldPeers []cluster.PeerID) enoughSpacePredicate {
	if len(noYieldPeers) == 0 {
		return p
	}
	return func(o predictedFreedSpace) bool {
		o.freed = maps.Clone(o.freed)
		for _, id := range noYieldPeers {
			delete(o.freed, id)
		}
		return p(o)
	}
}
