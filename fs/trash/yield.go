package trash

import (
	"fmt"
	"maps"
	"time"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

const (
	yieldNoise  = 32 << 20         // the log and other programs change a disk by so much all the time
	yieldLate   = 35 * time.Second // some file systems show freed space late
	yieldWithin = 2 * time.Minute  // a later loss of capacity has another cause
	barrenFor   = 24 * time.Hour   // then one more deletion is tried
)

// yield follows what early deletions bring on one peer.
type yield struct {
	before cluster.Peer
	freed  int64         // as predicted
	at     time.Duration // of the last deletion, by the clock Running
	told   bool
}

// poor reports whether p has got little of the freed bytes. Room that was used again counts.
func (y *yield) poor(p *cluster.Peer) bool {
	lost := y.before.Capacity - y.before.Reserve - (p.Capacity - p.Reserve)
	return max(y.freed-lost, p.StateFree-y.before.StateFree) < y.freed/4
}

// barren reports whether p is still full, because the freed bytes have left its store but not its file system. While
// they wait for a compaction, the yield is poor too, but the capacity stays.
func (y *yield) barren(p *cluster.Peer) bool {
	capacity := func(p *cluster.Peer) int64 { return p.Capacity + min(0, placement.Room(p)) }
	return placement.Room(p) < extentBytes && y.poor(p) && capacity(&y.before)-capacity(p) >= max(y.freed/2, yieldNoise)
}

// expectYield notes that a deletion will free bytes on p.
func (k *Keeper) expectYield(p *cluster.Peer, bytes int64) {
	if k.yields == nil {
		k.yields = map[cluster.PeerID]*yield{}
	}
	y := k.yields[p.ID]
	if y == nil || !y.poor(p) {
		y = &yield{before: *p}
		k.yields[p.ID] = y
	}
	y.freed, y.at = y.freed+bytes, k.running
}

// checkYields returns the peers on which deletions bring no room, and reports each of them once.
func (k *Keeper) checkYields(members cluster.View) (barren []cluster.PeerID) {
	for id, y := range k.yields {
		switch p, age := members.Find(id), k.running-y.at; {
		case p == nil || age > barrenFor:
			delete(k.yields, id)
		case !placement.Known(p):
		case y.barren(p):
			if barren = append(barren, id); age >= yieldLate && !y.told {
				y.told = true
				k.Event("trash", fmt.Sprintf("deleting %s has brought no room on %s, so the trash and snapshots stay: "+
					"a snapshot of its own file system (btrfs, ZFS) probably keeps the bytes, or another program "+
					"fills the disk", cluster.Bytes(y.freed), p.Name))
			}
		case age > yieldWithin:
			delete(k.yields, id)
		}
	}
	return barren
}

// without returns g for a drive on which some peers get no room from deletions.
func (g goal) without(barren []cluster.PeerID) goal {
	if len(barren) == 0 {
		return g
	}
	return func(o outcome) bool {
		o.freed = maps.Clone(o.freed)
		for _, id := range barren {
			delete(o.freed, id)
		}
		return g(o)
	}
}
