package node

import (
	"cmp"
	"context"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/disks"
	"dfs/blockstore/pool"
	"dfs/blockstore/remote"
	"dfs/blockstore/segment"
	"dfs/cluster/absence"
	"dfs/cluster/datadir"
	"dfs/cluster/roster"
	"dfs/fs/rewrite"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/wire"
	"dfs/sched/plane/link"
)

// openBlocks opens this peer's block store, and the pool of all peers' stores.
func (n *Node) openBlocks(ctx context.Context) (err error) {
	n.pool = n.newPool()
	n.upkeep, err = upkeep.Open(upkeep.Dependencies{
		ID:                 n.id,
		Data:               n.data,
		Log:                n.log,
		Events:             n.events,
		KV:                 n.state.Disk,
		Checkpoints:        n.checkpoints,
		Store:              n.store,
		Roster:             n.roster,
		Net:                n.net,
		Pool:               n.pool,
		Started:            &n.started,
		Leading:            n.leading.Load,
		HistoryConfirmed:   n.epochs.Histories.Confirmed,
		OnStoreChecked:     n.epochs.CountAgain,
		Quit:               n.Quit,
		Copying:            cyclicDependencyProxy{n}.isRepairCopying,
		MoveShard:          cyclicDependencyProxy{n}.moveShard,
		Recall:             cyclicDependencyProxy{n}.recall,
		TasksEncryptedFile: link.EncryptedFile,
		SweepEvery:         n.cfg.SweepEvery,
		Hours:              n.cfg.UpkeepHours,
		Now:                n.cfg.Machine.Now,
	}, n.diskOptions(ctx))
	if err != nil {
		return err
	}
	roles := roster.RoleChecker{Roster: n.roster}
	n.net.Serve(wire.KindBlock, wire.KindRecall-1,
		remote.Guard(remote.WithChains(remote.Handler(n.upkeep.Blocks), n.net, n.reachesDirectly), roles.RequireWriter,
			roles.RequireAdmin))
	return nil
}

// reachesDirectly reports whether id is another member, and no relay is in between.
func (n *Node) reachesDirectly(id cluster.PeerID) bool {
	_, member := n.roster.Member(id)
	return member && id != n.id.ID() && !n.net.IsRelayed(id)
}

// diskOptions configures the block store. The end of ctx stops a rebuild for which the opening waits.
func (n *Node) diskOptions(ctx context.Context) disks.Options {
	opts := datadir.DiskOptions(n.data.Path, n.cfg.Mount)
	opts.Grace = cmp.Or(n.cfg.Grace.Vanished, absence.Default.Vanished)
	opts.SSD = n.cfg.SSD
	opts.Tell = func(text, path string) { n.events.Add("disk", text, "disk", path) }
	opts.BeforeAdd = func() error { return n.data.Identity().MarkNewer(n.id) }

	opts.First = segment.Options{
		Disk:     n.data.Stalls.Blocks,
		Cluster:  n.id.Cluster,
		Owner:    n.id.ID().String(),
		Capacity: n.givenCapacity,
		Free:     func() (int64, error) { return n.data.Free("blocks") },
		Reserve:  datadir.DiskReserve,
		Spare:    datadir.StateReserve,
		Frees:    rewrite.IsNewStripeShard,
		Lends:    true,
		Log:      n.log,
	}

	opts.First.OnReplay = func(p segment.ReplayProgress) bool {
		if n.cfg.Opening != nil {
			n.cfg.Opening("starting: the block index is being rebuilt: " + p.String())
		}
		return ctx.Err() == nil
	}
	return opts
}

func (n *Node) newPool() *pool.Pool {
	resolver := &peerBlockStoreResolver{
		proxy:        cyclicDependencyProxy{n},
		net:          n.net,
		roster:       n.roster,
		remoteStores: map[cluster.PeerID]blockstore.Store{},
	}
	return pool.New(pool.Options{
		Self:    n.id.ID(),
		Keys:    n.keys,
		Logged:  cyclicDependencyProxy{n},
		View:    n.roster.View,
		Store:   resolver.storeOf,
		Named:   cyclicDependencyProxy{n}.namedExtents,
		Intact:  cyclicDependencyProxy{n}.intactBlocks,
		Ask:     cyclicDependencyProxy{n}.requestPull,
		Silent:  func(id cluster.PeerID) bool { return n.net.IsSilent(id) || n.roster.Stalled(id) },
		Loaded:  func(id cluster.PeerID) bool { return n.net.IsLoaded(id) && !n.roster.Stalled(id) },
		Relayed: n.net.IsRelayed,
		Linked:  n.net.IsExternal,
		Fetched: n.net.FetchedBytes,
		Answers: func(id cluster.PeerID) bool { return roster.IsResponsive(n.net, id) },
		Delay:   n.net.Delay,
		OnBad:   cyclicDependencyProxy{n}.onBadReplica,
		Log:     n.log,
	})
}

// peerBlockStoreResolver finds the block store of each peer.
type peerBlockStoreResolver struct {
	proxy  cyclicDependencyProxy
	net    *peer.Net
	roster *roster.Roster

	mu           sync.Mutex
	remoteStores map[cluster.PeerID]blockstore.Store
}

// storeOf returns a peer's store, or nil if there is no such peer.
func (s *peerBlockStoreResolver) storeOf(id cluster.PeerID) blockstore.Store {
	if id == s.roster.Self {
		return s.proxy.ownBlocks()
	}
	if _, ok := s.roster.Member(id); !ok {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.remoteStores[id]
	if r == nil {
		r = remote.New(s.net, id, remote.Options{OnStart: func(start uint64) { s.proxy.onStoreStarted(id, start) }})
		s.remoteStores[id] = r
	}
	return r
}
