package node

import (
	"cmp"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/pool"
	"dfs/blockstore/remote"
	"dfs/blockstore/segment"
	"dfs/cluster"
	"dfs/cluster/balance"
	"dfs/cluster/striping"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/peer"
	"dfs/net/wire"
)

// openBlocks opens this peer's block store, and the pool of all peers' stores.
func (n *Node) openBlocks() (err error) {
	n.upkeep.blocks, err = segment.Open(n.data.at("blocks"), segment.Options{
		Disk:     n.data.stalls.blocks,
		Cluster:  n.id.Cluster,
		Owner:    n.id.ID().String(),
		Capacity: n.cfg.Capacity,
		Free:     func() (int64, error) { return n.data.left("blocks") },
		Reserve:  diskReserve,
		Spare:    stateReserve,
		// Called only after Run has begun, when there is a healer.
		OnBad:   func(id blockstore.ID) { n.upkeep.healer.Suspect(id, 0) },
		OnIndex: func(err error) { n.upkeep.distrust("the block index", err) },
		Log:     n.log,
	})
	if err != nil {
		return err
	}
	may := roles{n.roster}
	n.net.Serve(wire.KindBlock, wire.KindRecall-1,
		remote.Guard(remote.Handler(n.upkeep.blocks), may.changes, may.admin))
	all := &stores{own: n.upkeep.blocks, net: n.net, roster: n.roster, remotes: map[cluster.PeerID]blockstore.Store{}}
	n.pool = pool.New(pool.Options{
		Self:    n.id.ID(),
		Keys:    n.keys,
		View:    n.roster.view,
		Store:   all.of,
		Named:   n.upkeep.named,
		Ask:     n.upkeep.askToPull,
		Silent:  func(id cluster.PeerID) bool { return n.net.Silent(id) || n.roster.stalled(id) },
		Relayed: n.net.Relayed,
		Answers: func(id cluster.PeerID) bool { return answers(n.net, id) },
		OnBad:   n.upkeep.bad,
		Log:     n.log,
	})
	all.pool, n.upkeep.pool = n.pool, n.pool
	v := n.mounted.volume
	v.data, v.blocks, v.store = n.data, n.upkeep.blocks, n.store
	return nil
}

// openKeepers creates three parts. The dropper and the sweeper delete blocks that no file names. The keeper copies and
// rewrites extents, settles commits, and ends the locks and delegations of dead mounts.
func (n *Node) openKeepers() {
	n.upkeep.dropper = repair.Dropper{Self: n.id.ID(), View: n.store.newest, Store: n.upkeep.blocks}
	n.upkeep.purger = &purger{data: n.data, log: n.log, store: n.store, blocks: n.upkeep.blocks,
		state: n.state.disk, checkpoints: n.upkeep.checkpoints, mounted: n.mounted}
	n.upkeep.sweeper = repair.Sweeper{Store: n.upkeep.blocks, Latest: n.upkeep.latest, Released: n.store.Released,
		Rest: rest}
	n.lead.keeper = repair.New(repair.Options{
		Session:      n.session.id.Load(),
		View:         n.store.newest,
		Propose:      n.store.Apply,
		ProposeUnder: n.store.ApplyUnder,
		Recall:       n.recalls.recall,
		Members:      n.pool.View,
		Pool:         n.pool,
		Pick:         n.pool.Policy,
		Rate:         n.cfg.RepairRate,
		Log:          n.log,
	})
	n.store.machine.Subscribe(newFiles{n.lead})
	n.upkeep.healer.MoveShard = n.lead.keeper.MoveShard
	h, rw := &n.house, rewrite.New(n.lead.keeper)
	h.stalls = n.data.stalls
	h.progress = &progress{usage: n.store.belowBytes}
	n.caretaker.copying = func() *float64 { _, left := h.progress.estimate(); return left }
	h.thinner = &thinner{
		log: n.log, store: n.store, roster: n.roster, levels: n.store.machine, rewriter: rw,
		calm: cmp.Or(n.cfg.SurplusAfter, surplusAfter), leading: &n.lead.leading,
	}
	h.balancer = &balancer{
		log: n.log, store: n.store, levels: n.store.machine, members: n.pool.View, rewriter: rw,
		calm: cmp.Or(n.cfg.BalanceAfter, balance.StartAfter), rate: n.cfg.RepairRate,
		started: &n.started, leading: &n.lead.leading, stuck: &n.lead.stuck, events: &n.events,
	}
	n.balancer = h.balancer
	h.encrypter = &encrypter{
		id: n.id, log: n.log, store: n.store, levels: n.levels, rewriter: rw, roster: n.roster,
		rate: n.cfg.RepairRate, started: &n.started, leading: &n.lead.leading, events: &n.events,
	}
	n.Encrypter = h.encrypter
	h.striper = &striper{
		foundPlain: h.encrypter.foundPlain,
		log:        n.log, store: n.store, levels: n.store.machine, role: n.roster.role, rewriter: rw,
		calm:    cmp.Or(n.cfg.StripeAfter, striping.Calm),
		started: &n.started, leading: &n.lead.leading, asked: make(chan *conversion, convertQueue),
	}
	h.defrag = &defragmenter{
		log: n.log, store: n.store, rewriter: rw, calm: cmp.Or(n.cfg.Calm, defragAfter),
		started: &n.started, leading: &n.lead.leading, crowds: make(chan fragmentedWindow, crowdQueue),
	}
}

// stores finds the block store of each peer.
type stores struct {
	own    *segment.Store
	net    *peer.Net
	roster *roster
	pool   *pool.Pool

	mu      sync.Mutex
	remotes map[cluster.PeerID]blockstore.Store
}

// of returns a peer's store, or nil if there is no such peer.
func (s *stores) of(id cluster.PeerID) blockstore.Store {
	if id == s.roster.self {
		return s.own
	}
	if _, ok := s.roster.member(id); !ok {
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
