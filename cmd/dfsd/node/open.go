package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"

	"dfs/blockstore/placement"
	"dfs/cluster/gossip"
	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/recovery"
	"dfs/cluster/roster"
	"dfs/cluster/stall"
	"dfs/cmd/dfsd/inspect"
	"dfs/cmd/dfsd/planehost"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/drive"
	"dfs/fs/drive/message"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/fs/upkeep"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// abandon releases the resources of a failed Open. The log and the listener end with their Run.
func (n *Node) abandon() error {
	over, cancel := context.WithCancel(context.Background())
	cancel()
	var errs []error
	if n.store != nil && n.store.Group != nil {
		errs = append(errs, n.store.Group.Run(over))
	}
	if n.net != nil {
		errs = append(errs, n.net.Run(over))
	}
	return errors.Join(append(errs, n.close(), n.mounted.Early.RemoveMount(n.cfg.KeepMount))...)
}

func (n *Node) open(ctx context.Context) error {
	if err := os.MkdirAll(n.cfg.Data, 0o700); err != nil {
		return fault.Because("data directory", fault.Permission, err)
	}
	if err := drive.CanMount(n.mounted.Config); err != nil {
		return err
	}
	var err error
	if n.given = n.cfg.Capacity; n.cfg.Capacity == 0 {
		if n.cfg.Capacity, err = n.data.Offer(); err != nil {
			return err
		}
	}
	if err := n.epochs.Finish(); err != nil {
		return err
	}
	known, err := n.identify(ctx)
	if err != nil {
		return err
	}
	if len(known) == 0 && n.ca == nil { // in a new cluster the peers file would be left over from an interrupted join
		known = n.data.ReadPeers()
	}
	n.roster = roster.New(n.id.ID(), known)
	n.levels = &roster.Levels{Roster: n.roster}
	n.data.WatchDisks(n.roster, n.levels, n.net)
	at := roster.Addresses{Own: n.location, Roster: n.roster, Net: n.net}
	n.Beacons = member.NewBeacons(n.id, n.cfg.name(), at, n.cfg.Trackers, n.cfg.NoBeacon)
	if err := n.data.SavePeers(n.roster); err != nil {
		n.log.Warn("cannot save the list of members", "err", err)
	}
	if err := n.data.CheckParts(); err != nil {
		return err
	}
	if err := n.mounted.Appear(ctx); err != nil { // the next steps may take long after a power cut
		return err
	}
	if err := n.openState(); err != nil {
		return err
	}
	n.roster.Remember(known)
	r := n.records()
	if err := r.EncryptLocalData(); err != nil {
		return err
	}
	if err := r.RenewCertificate(); err != nil { // the chores try again
		n.log.Warn("cannot renew this peer's certificate yet", "err", err)
	}
	if err := n.openBlocks(); err != nil {
		return err
	}
	n.upkeep.Open()
	n.openJobs()
	n.openSnapshots()
	n.logs = &drive.LogCopies{Log: n.store.Group, Members: n.roster.View, TailOf: n.epochs.TailOf,
		Silent: n.net.Silent, Loaded: n.net.Loaded, CutOff: n.store.CutOff.Err, Stretch: n.net.Stretch}
	if err := n.openFiles(n.openCache()); err != nil {
		return err
	}
	n.Inspector = n.newInspector()
	n.Pinner.Files = n.Inspector
	n.Admissions = &member.Admissions{ID: n.id, State: n.store.Client, Roster: n.roster, Members: n.Membership,
		Levels: n.levels, Net: n.net, Addresses: at}
	n.Observer = &inspect.Observer{
		Name: n.cfg.name(), ID: n.id, Data: n.data, Store: n.store, OwnLog: n.ownLog, Roster: n.roster,
		Members: n.Membership, Net: n.net, Addresses: at, Levels: n.levels, Keys: n.keys, Pool: n.pool,
		Volume: n.mounted.Volume, Upkeep: n.upkeep, Mounted: n.mounted, Plane: n.plane,
		Rewrites: n.rewrites, Balancer: n.Balancer, Holdings: n.Membership.Holdings, Absences: n.absences,
		Repairs: n.repairs, Keeper: n.Keeper, Encrypter: n.Encrypter, Epochs: n.epochs, Started: &n.started,
		Snapshotter: n.Snapshotter, Pinner: n.Pinner,
	}
	n.serveOthers()
	if n.ca == nil { // a cluster that is being created has no members yet
		if err := n.data.MarkParts(n.upkeep.Blocks.Identity()); err != nil {
			return err
		}
	}
	return n.openGossip()
}

// serveOthers answers requests of other peers, except those for the log and blocks.
func (n *Node) serveOthers() {
	may := roster.Roles{Roster: n.roster}
	n.net.Serve(wire.KindRecall, wire.KindRecall, n.recalls.Serve)
	n.net.Serve(message.KindFlush, message.KindFlush, n.Snapshotter.Flushes.Serve)
	n.net.Serve(stall.Kind, stall.Kind, n.data.Stalls.Serve)
	n.net.Serve(upkeep.KindSuspect, upkeep.KindSuspect, n.upkeep.ServeSuspect)
	n.net.Serve(upkeep.KindExamine, upkeep.KindExamine, n.upkeep.ServeExamine)
	n.net.Serve(upkeep.KindStanding, upkeep.KindStanding, n.upkeep.ServeStanding)
	n.net.Serve(upkeep.KindAdopt, upkeep.KindAdopt, roster.Only(may.Admin, n.upkeep.ServeAdopt))
	n.net.Serve(member.KindReadmit, member.KindReadmit, n.lead.members.ServeReadmit)
	n.net.Serve(recovery.KindLogSummary, recovery.KindLogSummary, n.epochs.ServeLogSummary)
	n.net.Serve(roster.KindNewcomers, roster.KindNewcomers, n.introductions.Serve)
	n.net.Serve(inspect.KindScrub, inspect.KindScrub, roster.Only(may.Admin, n.ServeScrub))
	n.net.Serve(upkeep.KindPull, upkeep.KindPull, roster.Only(may.Admin, n.upkeep.ServePull))
	n.net.Serve(member.KindSettle, member.KindSettle, roster.Only(may.Admin, n.Membership.ServeSettle))
	n.net.Serve(inspect.KindDisks, inspect.KindDisks, n.ServeDisks)
	n.net.Serve(inspect.KindUsers, inspect.KindUsers, n.ServeUsers)
	n.net.Serve(planehost.KindLocalDo, planehost.KindLocalDo, roster.Only(may.Changes, n.plane.ServeLocal))
	n.net.Serve(planehost.KindLocalAsk, planehost.KindLocalAsk, n.plane.ServeLocal)
	n.net.Serve(planehost.KindRelay, planehost.KindRelay, n.plane.ServeRelay)
}

// openFiles creates the file system, if it is mounted here.
func (n *Node) openFiles(blocks vfs.Blocks) (err error) {
	if n.cfg.Mount == "" {
		return nil
	}
	if n.mounted.Journal, n.mounted.Undone, err = journal.Open(n.data.At("journal"), n.session.ID.Load(),
		journal.Options{Cipher: n.data.Cipher}); err != nil {
		return err
	}
	n.mounted.Delegations = delegate.New(n.store, n.mounted.Driver, delegate.Options{
		Session:     n.session.ID.Load(),
		Journal:     n.mounted.Journal,
		Peer:        n.id.ID(),
		Stretch:     n.net.Stretch,
		InUse:       func(ino meta.Ino) bool { return n.mounted.FS.InUse(ino) },
		Refused:     func(ino meta.Ino, err error) { n.mounted.FS.Refused(ino, err) },
		Recall:      n.recalls.Recall,
		FlushClosed: func() { n.mounted.FS.FlushClosed() },
		Log:         n.log,
	})
	n.mounted.Early.Begin(drive.WhenCutOff(n.cfg.WhenCutOff), func() bool {
		_, cut := n.mounted.Driver.CutOff()
		return cut
	})
	o := vfs.Options{
		Session:      n.session.ID.Load(),
		Self:         n.id.ID(),
		Now:          n.cfg.Machine.Now,
		Recall:       n.recalls.Recall,
		Space:        func(w placement.Layout) placement.Space { return placement.SpaceOf(n.pool.View(), w) },
		CutOff:       func() error { return cmp.Or(n.mounted.Early.CutOff(), n.store.CutOff.Err()) },
		CatchUp:      n.store.CatchUp,
		Applied:      n.store.Machine.Applied,
		Stretch:      n.net.Stretch,
		Leaving:      n.LeavingErr,
		Fragmented:   n.rewrites.Fragmented,
		FragmentsMax: rewrite.CrowdMax,
		Origins:      func() bool { return n.store.Machine.Level() >= level.Homes },
		Inline:       member.Inlines(n.store.Machine, n.keys, n.state.Disk.Encrypted),
		Carrier:      drive.Carrier{Pool: n.pool, Store: n.store},
		SecureNames:  n.logs.SecureNames,
		Log:          n.log,
		Journal:      n.mounted.Journal,

		LayoutSet: n.Auditor.LayoutSet,

		Proposer:    n.mounted.Delegations,
		Delegations: n.mounted.Delegations,
		Pusher:      n.mounted.Delegations,
	}
	if drive.WhenCutOff(n.cfg.WhenCutOff) == coherence.Wait {
		o.FlushTimeout = drive.Forever
	}
	o.ShownSpace = func(w placement.Layout) placement.Space { return n.store.SpaceWithoutTrash(n.pool.View(), w) }
	n.mounted.FS = vfs.New(n.mounted.Delegations, blocks, n.mounted.Delegations, o)
	n.Membership.Flush = func(ctx context.Context) { n.mounted.FS.FlushAll(ctx) }
	return nil
}

func (n *Node) newInspector() *inspect.Inspector {
	return &inspect.Inspector{
		ID: n.id, Store: n.store, Machine: n.store.Machine, Roster: n.roster, Net: n.net, Upkeep: n.upkeep,
		Session:  &n.session,
		Flushes:  n.Snapshotter.Flushes,
		Logs:     n.logs,
		Rewrites: n.rewrites, FS: n.mounted.FS, Delegations: n.mounted.Delegations, Recall: n.recalls.Recall,
	}
}

func (n *Node) openGossip() (err error) {
	n.presence = &member.Presence{
		ID: n.id.ID(), Version: n.cfg.Version, Log: n.log, Events: &n.events, Data: n.data, State: n.store.Client,
		Roster: n.roster, Location: n.location, Net: n.net, Pool: n.pool, Started: &n.started,
		Measure: n.measure, Failed: n.upkeep.Blocks.Failed, Round: n.round,
	}
	n.presence.Gossip, err = gossip.New(gossip.Options{
		Self:     n.id.ID(),
		Packets:  n.port.Packets,
		Key:      n.epochs.Histories.GossipKey(),
		Members:  n.roster.Everyone,
		Addrs:    n.roster.AddrsOf,
		At:       n.net.At,
		Dial:     n.net.DialGossip,
		Link:     n.net.SendPacket,
		Slow:     n.net.Slow,
		OnChange: n.presence.Heard,
		Log:      n.log,
	})
	if err != nil {
		return err
	}
	n.net.OnGossip(func(c net.Conn, _ cluster.PeerID) { n.presence.Gossip.Accept(c) })
	n.net.OnPacket(n.presence.Gossip.Receive)
	n.net.OnJoin(identity.NewAdmission(identity.AdmissionOptions{
		Admitter: n.Admissions, Epoch: n.id.Epoch, Level: n.levels.Needed, Log: n.log,
		Told: n.Auditor.Joined,
	}).Serve)
	return nil
}

// close closes all parts after everything that runs has ended.
func (n *Node) close() error {
	var errs []error
	if n.presence != nil && n.presence.Gossip != nil {
		n.presence.Gossip.Close()
	}
	if n.port != nil {
		errs = append(errs, n.port.Close())
	}
	if n.mounted.Journal != nil {
		errs = append(errs, n.mounted.Journal.Close())
	}
	if n.upkeep.Blocks != nil {
		errs = append(errs, n.upkeep.Blocks.Close())
	}
	if n.state != nil {
		errs = append(errs, n.state.Close())
	}
	return errors.Join(errs...)
}

func (n *Node) records() *member.Records {
	return &member.Records{ID: n.id, Log: n.log, Data: n.data, Disk: n.state.Disk, State: n.store.Client,
		Roster: n.roster,
		Keys:   n.keys, Events: &n.events}
}
