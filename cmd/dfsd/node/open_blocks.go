package node

import (
	"cmp"
	"sync"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/blockstore/disks"
	"dfs/blockstore/pool"
	"dfs/blockstore/remote"
	"dfs/blockstore/segment"
	"dfs/cluster/absence"
	"dfs/cluster/datadir"
	"dfs/cluster/roster"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/wire"
)

// openBlocks opens this peer's block store, and the pool of all peers' stores.
func (n *Node) openBlocks() (err error) {
	o := datadir.DiskOptions(n.data.Path, n.cfg.Mount)
	o.Grace = cmp.Or(n.cfg.Grace.Vanished, absence.Default.Vanished)
	o.Outdated, o.Lost = n.upkeep.Outdated, n.upkeep.Lost
	o.Tell = func(text, path string) { n.events.Add("disk", text, "disk", path) }
	o.BeforeAdd = func() error { return n.data.Identity().MarkNewer(n.id) }
	var own atomic.Pointer[pool.Pool] // nil while the store is being opened
	o.OnChange = func(losses uint64) {
		if p := own.Load(); p != nil {
			p.Started(n.id.ID(), losses)
		}
		n.upkeep.DisksChanged()
	}
	o.First = segment.Options{
		Disk:     n.data.Stalls.Blocks,
		Cluster:  n.id.Cluster,
		Owner:    n.id.ID().String(),
		Capacity: n.given,
		Free:     func() (int64, error) { return n.data.Free("blocks") },
		Reserve:  datadir.DiskReserve,
		Spare:    datadir.StateReserve,
		Frees:    rewrite.FreesRoom,
		// Called only after Run has begun, when there is a healer.
		OnBad:   func(id blockstore.ID) { n.upkeep.Healer.Suspect(id, 0) },
		OnIndex: func(err error) { n.upkeep.Distrust("the block index", err) },
		Log:     n.log,
	}
	if n.upkeep.Blocks, err = disks.Open(o); err != nil {
		return err
	}
	may := roster.Roles{Roster: n.roster}
	n.net.Serve(wire.KindBlock, wire.KindRecall-1,
		remote.Guard(remote.Handler(n.upkeep.Blocks), may.Changes, may.Admin))
	all := &stores{own: n.upkeep.Blocks, net: n.net, roster: n.roster, remotes: map[cluster.PeerID]blockstore.Store{}}
	n.pool = pool.New(pool.Options{
		Self:    n.id.ID(),
		Keys:    n.keys,
		Logged:  n.mounted,
		View:    n.roster.View,
		Store:   all.of,
		Named:   n.upkeep.Named,
		Ask:     n.upkeep.AskToPull,
		Silent:  func(id cluster.PeerID) bool { return n.net.Silent(id) || n.roster.Stalled(id) },
		Loaded:  func(id cluster.PeerID) bool { return n.net.Loaded(id) && !n.roster.Stalled(id) },
		Relayed: n.net.Relayed,
		Answers: func(id cluster.PeerID) bool { return roster.Answers(n.net, id) },
		Delay:   n.net.Delay,
		OnBad:   n.upkeep.OnBad,
		Log:     n.log,
	})
	all.pool, n.upkeep.Pool = n.pool, n.pool
	n.pool.Started(n.id.ID(), n.upkeep.Blocks.Losses())
	own.Store(n.pool)
	n.mounted.Volume.Store = n.store
	return nil
}

// stores finds the block store of each peer.
type stores struct {
	own    *disks.Store
	net    *peer.Net
	roster *roster.Roster
	pool   *pool.Pool

	mu      sync.Mutex
	remotes map[cluster.PeerID]blockstore.Store
}

// of returns a peer's store, or nil if there is no such peer.
func (s *stores) of(id cluster.PeerID) blockstore.Store {
	if id == s.roster.Self {
		return s.own
	}
	if _, ok := s.roster.Member(id); !ok {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.remotes[id]
	if r == nil {
		r = remote.New(s.net, id, remote.Options{OnStart: func(start uint64) { s.pool.Started(id, start) }})
		s.remotes[id] = r
	}
	return r
}
