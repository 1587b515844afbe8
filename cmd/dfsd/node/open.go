package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"

	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/cluster/gossip"
	"dfs/cluster/identity"
	"dfs/cluster/stall"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/fs/vfs"
	"dfs/net/wire"
)

// abandon releases the resources of a failed Open. The log and the listener end with their Run.
func (n *Node) abandon() error {
	over, cancel := context.WithCancel(context.Background())
	cancel()
	var errs []error
	if n.store != nil && n.store.group != nil {
		errs = append(errs, n.store.group.Run(over))
	}
	if n.net != nil {
		errs = append(errs, n.net.Run(over))
	}
	return errors.Join(append(errs, n.close(), n.mounted.early.removeMount(n.cfg.KeepMount))...)
}

func (n *Node) open(ctx context.Context) error {
	if err := os.MkdirAll(n.cfg.Data, 0o700); err != nil {
		return fault.Because("data directory", fault.Permission, err)
	}
	if err := canMount(n.mounted.cfg); err != nil {
		return err
	}
	var err error
	if n.mounted.volume.given = n.cfg.Capacity; n.cfg.Capacity == 0 {
		if n.cfg.Capacity, err = n.data.offer(); err != nil {
			return err
		}
	}
	if err := n.epochs.finish(); err != nil {
		return err
	}
	known, err := n.identify(ctx)
	if err != nil {
		return err
	}
	if len(known) == 0 && n.ca == nil { // in a new cluster the peers file would be left over from an interrupted join
		known = n.data.readPeers()
	}
	n.roster = newRoster(n.id.ID(), known)
	n.levels = &levels{roster: n.roster}
	n.data.watchDisks(n.roster, n.levels, n.net)
	at := addresses{own: n.location, roster: n.roster, net: n.net}
	n.neighbours = newNeighbours(n.id, n.cfg.name(), at, n.cfg.Trackers, n.cfg.NoBeacon)
	if err := n.data.savePeers(n.roster); err != nil {
		n.log.Warn("cannot save the list of members", "err", err)
	}
	if err := n.data.checkParts(); err != nil {
		return err
	}
	if err := n.mounted.appear(ctx); err != nil { // the next steps may take long after a power cut
		return err
	}
	if err := n.openState(); err != nil {
		return err
	}
	n.roster.remember(known)
	r := n.records()
	if err := r.encryptLocalData(); err != nil {
		return err
	}
	if err := r.renewCertificate(); err != nil { // the chores try again
		n.log.Warn("cannot renew this peer's certificate yet", "err", err)
	}
	if err := n.openBlocks(); err != nil {
		return err
	}
	n.upkeep.healer = n.upkeep.newHealer()
	n.upkeep.scrubber = n.upkeep.newScrubber() // uses the healer
	n.openKeepers()
	if err := n.openFiles(); err != nil {
		return err
	}
	n.inspector = n.newInspector()
	n.admissions = &admissions{id: n.id, store: n.store.stateLog, roster: n.roster, members: n.membership,
		levels: n.levels, net: n.net, addresses: at}
	n.observer = &observer{
		cfg: &n.cfg, id: n.id, log: n.log, data: n.data, store: n.store, ownLog: n.ownLog, roster: n.roster,
		members: n.membership, net: n.net, addresses: at, levels: n.levels, keys: n.keys, pool: n.pool,
		volume: n.mounted.volume, upkeep: n.upkeep, mounted: n.mounted, plane: n.plane, lead: n.lead,
		defrag: n.house.defrag, balancer: n.balancer, holdings: n.membership.holdings, absences: n.house.absences,
		progress: n.house.progress, encrypter: n.house.encrypter, epochs: n.epochs, started: &n.started,
	}
	n.serveOthers()
	if n.ca == nil { // a cluster that is being created has no members yet
		if err := n.data.markParts(n.upkeep.blocks.Identity()); err != nil {
			return err
		}
	}
	return n.openGossip()
}

// serveOthers answers requests of other peers, except those for the log and blocks.
func (n *Node) serveOthers() {
	may := roles{n.roster}
	n.net.Serve(wire.KindRecall, wire.KindRecall, n.recalls.serve)
	n.net.Serve(stall.Kind, stall.Kind, n.data.stalls.Serve)
	n.net.Serve(kindSuspect, kindSuspect, n.upkeep.serveSuspect)
	n.net.Serve(kindExamine, kindExamine, n.upkeep.serveExamine)
	n.net.Serve(kindReadmit, kindReadmit, n.lead.members.serveReadmit)
	n.net.Serve(kindLogSummary, kindLogSummary, n.epochs.serveLogSummary)
	n.net.Serve(KindNewcomers, KindNewcomers, n.introductions.serve)
	n.net.Serve(kindScrub, kindScrub, only(may.admin, n.upkeep.serveScrub))
	n.net.Serve(kindPull, kindPull, only(may.admin, n.upkeep.servePull))
	n.net.Serve(kindSettle, kindSettle, only(may.admin, n.membership.serveSettle))
	n.net.Serve(kindUsers, kindUsers, n.serveUsers)
	n.net.Serve(kindLocalDo, kindLocalDo, only(may.changes, n.plane.serveLocal))
	n.net.Serve(kindLocalAsk, kindLocalAsk, n.plane.serveLocal)
	n.net.Serve(kindRelay, kindRelay, n.plane.serveRelay)
}

// openFiles creates the file system, if it is mounted here.
func (n *Node) openFiles() (err error) {
	if n.cfg.Mount == "" {
		return nil
	}
	if n.mounted.journal, n.mounted.undone, err = journal.Open(n.data.at("journal"), n.session.id.Load(),
		journal.Options{Cipher: n.data.cipher}); err != nil {
		return err
	}
	n.mounted.delegations = delegate.New(n.store, n.mounted.driver, delegate.Options{
		Session:     n.session.id.Load(),
		Journal:     n.mounted.journal,
		Peer:        n.id.ID(),
		InUse:       func(ino meta.Ino) bool { return n.mounted.fs.InUse(ino) },
		Refused:     func(ino meta.Ino, err error) { n.mounted.fs.Refused(ino, err) },
		Recall:      n.recalls.recall,
		FlushClosed: func() { n.mounted.fs.FlushClosed() },
		Log:         n.log,
	})
	n.mounted.early.begin(whenCutOff(n.cfg.WhenCutOff), func() bool {
		_, cut := n.mounted.driver.CutOff()
		return cut
	})
	o := vfs.Options{
		Session:      n.session.id.Load(),
		Self:         n.id.ID(),
		Recall:       n.recalls.recall,
		Space:        func(w placement.Layout) placement.Space { return placement.SpaceOf(n.pool.View(), w) },
		CutOff:       func() error { return cmp.Or(n.mounted.early.cutOff(), n.store.cut.err()) },
		CatchUp:      n.store.catchUp,
		Leaving:      n.leavingErr,
		Fragmented:   n.house.defrag.crowded,
		FragmentsMax: rewrite.CrowdMax,
		Inline:       inlines(n.store.machine, n.keys, n.state.disk.Encrypted),
		Log:          n.log,
		Journal:      n.mounted.journal,

		LayoutSet: n.auditor.layoutSet,

		Proposer:    n.mounted.delegations,
		Delegations: n.mounted.delegations,
		Pusher:      n.mounted.delegations,
	}
	if whenCutOff(n.cfg.WhenCutOff) == coherence.Wait {
		o.FlushTimeout = forever
	}
	n.mounted.fs = vfs.New(n.mounted.delegations, data{n.pool}, n.mounted.delegations, o)
	n.membership.flush = func(ctx context.Context) { n.mounted.fs.FlushAll(ctx) }
	return nil
}

func (n *Node) newInspector() *inspector {
	return &inspector{
		id: n.id, store: n.store, machine: n.store.machine, roster: n.roster, net: n.net, upkeep: n.upkeep,
		session: &n.session,
		striper: n.house.striper, fs: n.mounted.fs, delegations: n.mounted.delegations, recall: n.recalls.recall,
	}
}

func (n *Node) openGossip() (err error) {
	n.presence = &presence{
		id: n.id.ID(), version: n.cfg.Version, log: n.log, events: &n.events, data: n.data, store: n.store.stateLog,
		roster: n.roster, location: n.location, net: n.net, pool: n.pool, started: &n.started,
		measure: n.measure, failed: n.upkeep.blocks.Failed, synced: n.upkeep.synced.Load, round: n.round,
	}
	n.presence.gossip, err = gossip.New(gossip.Options{
		Self:     n.id.ID(),
		Packets:  n.port.Packets,
		Key:      identity.GossipKey(n.id.Secret, n.id.Epoch),
		Members:  n.roster.everyone,
		Addrs:    n.roster.addrsOf,
		At:       n.net.At,
		Dial:     n.net.DialGossip,
		Link:     n.net.SendPacket,
		OnChange: n.presence.heard,
		Log:      n.log,
	})
	if err != nil {
		return err
	}
	n.net.OnGossip(func(c net.Conn, _ cluster.PeerID) { n.presence.gossip.Accept(c) })
	n.net.OnPacket(n.presence.gossip.Receive)
	n.net.OnJoin(identity.NewAdmission(identity.AdmissionOptions{
		Admitter: n.admissions, Epoch: n.id.Epoch, Level: n.levels.needed, Log: n.log,
		Told: n.auditor.joined,
	}).Serve)
	return nil
}

// close closes all parts after everything that runs has ended.
func (n *Node) close() error {
	var errs []error
	if n.presence != nil && n.presence.gossip != nil {
		n.presence.gossip.Close()
	}
	if n.port != nil {
		errs = append(errs, n.port.Close())
	}
	if n.mounted.journal != nil {
		errs = append(errs, n.mounted.journal.Close())
	}
	if n.upkeep.blocks != nil {
		errs = append(errs, n.upkeep.blocks.Close())
	}
	if n.state != nil {
		errs = append(errs, n.state.Close())
	}
	return errors.Join(errs...)
}
