package node

import (
	"cmp"

	"dfs/cluster/absence"
	"dfs/cluster/events"
	"dfs/cluster/gossip"
	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/recovery"
	"dfs/cluster/roster"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/fs/drive"
	"dfs/net/cluster"
)

// openMembers creates the parts that make this peer a member. knownMembers has the members that identify has returned.
func (n *Node) openMembers(knownMembers []cluster.Member) (err error) {
	self := n.id.ID()
	stateClient := n.store.Client
	n.levels = &roster.FormatLevelNegotiator{Roster: n.roster, Current: stateClient.Machine}
	n.keys = member.NewRing(n.id, stateClient)
	n.keys.AvoidAES = n.roster.AnyLacksAES
	n.newcomers = &member.NewcomerExchange{Self: self, Net: n.net, State: stateClient, Roster: n.roster}
	n.eventBroadcaster = &events.ClusterBroadcaster{
		Self:   self,
		Log:    n.log,
		State:  stateClient,
		Roster: n.roster,
		Events: n.events,
		Paths:  events.PrivateDetailStore{Dir: n.data.Path, Cipher: n.data.Cipher},
	}

	dataDeps := &drive.MemberDataDependencies{Store: n.store, Roster: n.roster}
	n.absences = &member.AbsenceTracker{
		Self:   self,
		Log:    n.log,
		State:  stateClient,
		Roster: n.roster,
		Group:  stateClient.Group,
		Grace: absence.GraceTimes{
			Vanished: cmp.Or(n.cfg.Grace.Vanished, absence.Default.Vanished),
			Planned:  cmp.Or(n.cfg.Grace.Planned, absence.Default.Planned),
		},
		Started:       &n.started,
		Leading:       &n.leading,
		Events:        n.events,
		RepairProblem: dataDeps.RepairProblem,
		Moving:        make(chan struct{}, 1),
		Net:           n.net,
	}

	n.AdminAuditLogger = driveadmin.NewAdminAuditLogger(n.store, n.roster, n.cfg.IDs.Users, n.log)
	n.Membership = member.NewMembership(member.Dependencies{
		ID:       n.id,
		Data:     n.data,
		Log:      n.log,
		State:    stateClient,
		Roster:   n.roster,
		Location: n.ownAddrs,
		Net:      n.net,
		Holdings: dataDeps,
		Removed:  cyclicDependencyProxy{n}.removedErr,
		WaitsFor: n.logRepairer.WaitsFor,
		Early:    n.earlyMount.CheckWritable,
		Redone:   n.earlyMount.Replayed,
		Verifier: cyclicDependencyProxy{n},
		HeldBack: cyclicDependencyProxy{n}.heldBackReason,
		Flush:    cyclicDependencyProxy{n}.flushToLeave,
		GiveUp:   cyclicDependencyProxy{n}.giveUpPeers,
	})
	if err := n.Membership.ReadMembers(); err != nil {
		return err
	}

	n.epochs, err = recovery.OpenEpochs(
		recovery.Dependencies{
			LocalPeer:  n.logRepairer.LocalPeer,
			State:      stateClient,
			Members:    n.Membership,
			OwnLog:     n.logRepairer,
			Unsent:     cyclicDependencyProxy{n}.describeUnsent,
			Name:       n.cfg.name(),
			VoterGrace: n.cfg.VoterGrace,
		})
	if err != nil {
		return err
	}

	if err := n.openCheckpoint(); err != nil { // it may move aside, so the log and the state are read first
		return err
	}
	n.roster.Remember(knownMembers)
	return n.openIdentityUpdater()
}

// openIdentityUpdater brings this peer's identity up to date.
func (n *Node) openIdentityUpdater() error {
	n.identityUpdater = &member.IdentityUpdater{
		ID:     n.id,
		Log:    n.log,
		Data:   n.data,
		Disk:   n.state.Disk,
		State:  n.store.Client,
		Roster: n.roster,
		Keys:   n.keys,
		Events: n.events,
	}
	if err := n.identityUpdater.EncryptLocalData(); err != nil {
		return err
	}
	if err := n.identityUpdater.RenewCertificate(); err != nil { // the background tasks try again
		n.log.Warn("cannot renew this peer's certificate yet", "err", err)
	}
	return nil
}

// openGossip creates the parts that report on this peer, and admit new ones.
func (n *Node) openGossip() error {
	g, err := gossip.New(gossip.Options{
		Self:     n.id.ID(),
		Packets:  n.port.Packets,
		Key:      n.epochs.Histories.GossipKey(),
		Members:  n.roster.PeersToDial,
		Addrs:    n.roster.AddrsOf,
		At:       n.net.DialledAddr,
		Dial:     n.net.DialGossip,
		Link:     n.net.SendPacket,
		Slow:     n.net.IsSlow,
		Links:    n.net,
		OnChange: cyclicDependencyProxy{n}.onGossipChanged,
		Log:      n.log,
	})
	if err != nil {
		return err
	}

	// The first exchange must name the level, because a Raft snapshot waits for it. Where UDP does not get through, the
	// next one is ten seconds later. Nothing is measured yet, so the store counts as unchecked.
	g.SetReport(gossip.PeerSelfReport{Level: level.Newest, Surveying: true})

	n.statusGossiper = &member.StatusGossiper{
		ID:       n.id.ID(),
		Version:  n.cfg.Version,
		Log:      n.log,
		Events:   n.events,
		Data:     n.data,
		State:    n.store.Client,
		Roster:   n.roster,
		Location: n.ownAddrs,
		Net:      n.net,
		Gossip:   g,
		Pool:     n.pool,
		Started:  &n.started,
		Measure:  n.measureStatus,
		Failed:   n.upkeep.Blocks.Failed,
		Awaits:   n.upkeep.Blocks.IsAwaitingDisk,
		Round:    n.runRound,
		Trash:    n.upkeep.ReclaimableTrashBytes,
	}

	n.net.Serve(gossip.KindCheckIn, gossip.KindLoss, g.Serve)
	n.net.OnGossip(g.Accept)
	n.net.OnPacket(g.Receive)
	n.net.OnJoin(identity.NewAdmissionServer(identity.AdmissionOptions{
		Admitter: n.Admitter,
		Epoch:    n.id.Epoch,
		Level:    n.levels.Needed,
		Accounts: n.AccountsForJoiner,
		Log:      n.log,
		Told:     n.AdminAuditLogger.RecordJoin,
	}).Serve)
	return nil
}
