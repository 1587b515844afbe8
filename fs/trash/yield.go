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
	yieldNoise  = 32 << 20         // the log and other programs change a disk by this much all the time
	yieldLate   = 35 * time.Second // some file systems show freed space late
	yieldWithin = 2 * time.Minute  // a later loss of capacity has another cause
	barrenFor   = 24 * time.Hour   // then one more deletion is tried
)

// deletionYield follows what early deletions bring on one peer.
type deletionYield struct {
	before   cluster.Peer
	capacity int64         // the lowest just before
	freed    int64         // as predicted
	at       time.Duration // of the last deletion, by the clock Running
	reported bool
}

// capacityOf returns the capacity of p without the bytes that it has in excess.
func capacityOf(p *cluster.Peer) int64 { return p.Capacity + min(0, placement.Room(p)) }

// recentMinPeerCapacities has the lowest recent capacity of each peer. btrfs counts written bytes late, so one report
// may be too high.
type recentMinPeerCapacities struct {
	periods [2]map[cluster.PeerID]int64 // the present one, and the one before
	began   time.Duration
}

func (c *recentMinPeerCapacities) record(members cluster.View, now time.Duration) {
	if c.periods[0] == nil || now-c.began > yieldLate {
		c.periods = [2]map[cluster.PeerID]int64{{}, c.periods[0]}
		c.began = now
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
	lost := y.before.Capacity - y.before.Reserve - (p.Capacity - p.Reserve)
	return max(y.freed-lost, p.StateFree-y.before.StateFree) < y.freed/4
}

// bringsNoRoom reports whether p is still full, because the freed bytes have left its store but not its file system.
// While they wait for a compaction, the yield is poor too, but the capacity stays.
func (y *deletionYield) bringsNoRoom(p *cluster.Peer) bool {
	return placement.Room(p) < extentBytes && y.isLowYield(p) && y.capacity-capacityOf(p) >= max(y.freed/2, yieldNoise)
}

// expectYield notes that a deletion will free bytes on p.
func (pg *Purger) expectYield(p *cluster.Peer, bytes int64) {
	if pg.yields == nil {
		pg.yields = map[cluster.PeerID]*deletionYield{}
	}
	y := pg.yields[p.ID]
	if y == nil || !y.isLowYield(p) {
		y = &deletionYield{before: *p, capacity: pg.lows.lowest(p)}
		pg.yields[p.ID] = y
	}
	y.freed += bytes
	y.at = pg.running
}

// checkYields returns the peers on which deletions bring no room, and reports each of them once.
func (pg *Purger) checkYields(members cluster.View) (barren []cluster.PeerID) {
	pg.lows.record(members, pg.running)
	for id, y := range pg.yields {
		switch p, age := members.Find(id), pg.running-y.at; {
		case p == nil || age > barrenFor:
			delete(pg.yields, id)
		case !placement.IsRoomKnown(p):
		case y.bringsNoRoom(p):
			barren = append(barren, id)
			if age >= yieldLate && !y.reported {
				y.reported = true
				pg.Event("trash",
					fmt.Sprintf("deleting %s has brought no room on %s, so the trash and snapshots stay: "+
						"a snapshot of its own file system (btrfs, ZFS) probably keeps the bytes, or another program "+
						"fills the disk", cluster.FormatBytes(y.freed), p.Name))
			}
		case age > yieldWithin:
			delete(pg.yields, id)
		}
	}
	return barren
}

// ignoringPeers returns p for a drive on which some peers get no room from deletions.
func (p enoughSpacePredicate) ignoringPeers(barren []cluster.PeerID) enoughSpacePredicate {
	if len(barren) == 0 {
		return p
	}
	return func(o predictedFreedSpace) bool {
		o.freed = maps.Clone(o.freed)
		for _, id := range barren {
			delete(o.freed, id)
		}
		return p(o)
	}
}
