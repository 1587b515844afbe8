package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/member"
	"dfs/cluster/recovery"
	"dfs/cluster/roster"
	"dfs/cluster/voters"
	"dfs/cmd/dfsd/planehost"
	"dfs/fs/check"
	"dfs/fs/coherence"
	"dfs/fs/drive"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// Observer describes this peer and the cluster for people and for monitoring. Only AcceptShortened changes anything.
type Observer struct {
	RefreshHints func(context.Context) // member.PresenceReporter.Refresh

	Name      string // of this peer, until the state names it
	ID        *identity.Identity
	Data      *datadir.Dir
	Store     *drive.MetaStore
	OwnLog    *recovery.LogRepairer
	Roster    *roster.Roster
	Members   *member.Membership
	Net       *peer.Net
	Addresses roster.AddressBook
	Levels    *roster.LevelTracker
	Keys      *crypt.KeyRing
	Pool      *pool.Pool
	Upkeep    *upkeep.StoreMaintainer
	Mounted   *drive.Mount
	Plane     *planehost.Host
	Rewrites  *rewrite.Jobs
	Balancer  *Balancer
	Registry  *backups.Registry
	Holdings  member.DataLocator
	Absences  *member.AbsenceTracker
	Repairs   *repair.Jobs
	Encrypter *Encrypter
	Epochs    *recovery.EpochManager
	Started   *atomic.Bool // set when this peer serves

	Snapshotter *Snapshotter
	Pinner      *Pinner
	Logins      *LoginExchange
	Clocks      *ClockMonitor

	activity activityHistory
}

// Status implements admin.Node.
func (o *Observer) Status(ctx context.Context) (admin.Status, error) {
	o.RefreshHints(ctx)
	clocks := o.Clocks.describeSkew(ctx, o.Roster.View()) // it may wait, so it comes before all that must be current
	v := o.Roster.View()
	g := o.Store.Group.Status()
	// The hints come before the state, because a peer withdraws lost replicas before it ends its survey.
	hints := forgetEmptySurveys(o.Store, o.Roster.AllHints())
	safety := o.Store.Safety()

	members := len(v.Peers)
	votersTarget, _ := voters.Target(v.Peers)
	for _, p := range v.Peers {
		if p.State == cluster.Dead || p.NoStore {
			members--
		}
	}

	s := admin.Status{
		Cluster: admin.ClusterStatus{
			ID:           o.ID.Cluster.String(),
			Name:         o.ID.Name,
			Epoch:        o.ID.Epoch.String(),
			Term:         g.Term,
			Copies:       o.Store.RootCopies(members),
			Voters:       len(g.Voters),
			VoteAdvice:   o.voteAdvice(v),
			VotersTarget: votersTarget,
			Index:        g.Applied,
			FormatLevel:  o.Store.Machine.Level(),
			FormatReason: o.Levels.HeldBack(),
			Full:         o.isFull(v),
			ClockProblem: clocks,
			Note: joinNotes(o.roomNote(v), o.Logins.statusNote(v), describeSharedMachines(v), similarZones(v),
				o.desktopsNote(v)),
		},
		Self: admin.SelfStatus{
			ID:     o.ID.ID().String(),
			Name:   o.Name,
			Data:   o.Data.Path,
			Mount:  o.Mounted.Config.Mount,
			Listen: o.Net.Addr(),
			Plane:  o.Plane.Worker.Address(),

			Disks:          o.localDisks(),
			CatchUpPercent: member.CatchUpPercent(g.CatchUp),
		},
		Repair: admin.RepairStatus{
			ExtentsBelowTarget: safety.Below.Extents,
			BytesBelowTarget:   safety.Below.Bytes(),
			CrowdedBytes:       safety.Crowded.Bytes(),
			Running:            o.Repairs.Copying(),
			Here:               scrubService{o.Upkeep}.healthOfReplicas(),
		},
	}

	s.Cluster.Note = joinNotes(s.Cluster.Note, asideNote(o.Data.Path))
	if number, _, err := o.Keys.Current(); err == nil {
		s.Cluster.DataKey = number.Generation()
	}
	bad, damaged := o.Roster.BadReplicas()
	s.Repair.BadReplicas = int(bad)
	s.Repair.DamagedReplicas = int(damaged)

	if o.Mounted.FS != nil {
		f := o.Mounted.Figures()
		s.Self.ReadBytes = f.Read
		s.Self.WrittenBytes = f.Wrote
		s.PendingBytes = o.Mounted.FS.DirtyBytes()
	}
	if m := o.Mounted; m.Echoes() {
		s.Self.Inotify = &admin.InotifyStatus{Mode: m.Config.Inotify, Changes: m.Echoed.Repeated.Load(),
			Gaps: m.Echoed.Gaps.Load(), LastGap: m.Echoed.LastGap.Load()}
	}
	if !g.Leader.IsZero() {
		s.Cluster.Leader = g.Leader.String()
		s.Cluster.SlowMount = slowMount(v, g, hints[g.Leader])
	}

	divided := placement.WithSharedRoomDivided(v)
	for i, p := range v.Peers {
		if p.ID == o.ID.ID() {
			s.Self.Name = p.Name
		}
		one := o.peerStatus(p)
		one.OverlapBytes = divided.Peers[i].Reserve - p.Reserve
		one.RepairDone = p.State == cluster.Dead && !p.NoStore && one.Far == nil && safety.Below.Extents == 0
		s.Peers = append(s.Peers, one)
	}
	o.Absences.Describe(s.Peers)

	s.Repair.DoneBytes, s.Repair.SecondsLeft = o.Repairs.Progress.Estimate()
	s.Space = o.spaceStatus()
	s.Trash = o.trashStatus(v)
	s.Rebalance = o.Balancer.Progress()
	s.Backups = o.Registry.BackupStatus()
	s.Restores = o.unfinishedRestores(ctx)
	s.Encryption = o.Encrypter.Progress()
	s.Snapshots = o.Snapshotter.SnapshotStatus()
	s.Snapshots.Excluded = o.Snapshotter.excludedStatus(ctx)
	s.Shortened = o.shortenedStatus(ctx)
	s.FailedSaves = o.failedSavesStatus(ctx)

	stuck := localStuckFiles(o.Store, o.Mounted.FS, actorOf(ctx, o.Snapshotter.IDs, o.Roster.Role()), "/")
	for _, at := range stuck.paths {
		s.StuckFiles = append(s.StuckFiles, admin.Path(at))
	}
	s.FullQuotas = countFullQuotas(o.Store)

	s.Self.Ready, s.Self.Reason = o.Ready()
	var err error
	s.Cluster.Losses, err = o.Store.Losses()
	if err != nil && s.Self.Ready {
		return s, err
	}
	s.Self.Unmounted = o.Mounted.Unmounted.Load()
	s.Self.Resting = o.Mounted.Driver.IsIdle()
	if !s.Self.Ready {
		s.Self.Reason = cmp.Or(o.Epochs.RemovalText(), o.Epochs.RecoveredWithout(), s.Self.Reason)
		s.Self.Next = o.Epochs.Advice()
		s.Self.Advice = o.Members.AddressAdvice()
		s.Self.Meanwhile = o.meanwhileAdvice(v)
		s.Self.Removed = o.Epochs.CannotRejoin()
		if o.Mounted.ReadsLastState() && o.Epochs.HeldBack() == "" {
			s.Self.ReadsLastState = true
			s.Self.LastChange = o.Store.Group.Tail().Written
		}
	}
	if s.Self.Removed { // the return of other machines would not help
		s.Self.Advice = ""
		s.Self.Meanwhile = ""
	}

	s.Cluster.Health, s.Cluster.Reason = overallHealth(v, s, o.Epochs.OtherEpochProblems())
	uncopied := o.Upkeep.Checkpoints.CopyProblem()
	switch names, unready := SurveyingPeers(v, hints), o.Absences.UnreadyHeir(); {
	case s.Cluster.Health != admin.Healthy:
	case len(names) > 0:
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = names[0] + " is checking its copies after a start"
	case o.Upkeep.Checkpoints.Problem() != nil && members == 1:
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = "the metadata has no second copy: " + datadir.RootCause(o.Upkeep.Checkpoints.Problem())
	case uncopied != nil && members == 1:
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = uncopied.Error()
	case unready != "":
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = unready + " is starting or stopping"
	case safety.Moving:
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = "moved files are getting the layouts of their directories"
	}

	if why := o.Members.ExplainRefusal(); why != "" {
		s.Cluster.Reason = why
	}
	if s.Cluster.Health == admin.Unavailable {
		return s, nil
	}

	degrade := func(problem string) {
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = strings.TrimPrefix(s.Cluster.Reason+"; "+problem, "; ")
	}

	s.Cluster.Unverified = check.UnverifiedDisk(v, hints)
	if s.Cluster.Unverified != "" {
		degrade(s.Cluster.Unverified)
	}
	if problem, names := o.Mounted.HiddenFiles(); problem != "" {
		degrade(problem)
		if !admin.CallerOf(ctx).IsOrdinary() {
			s.HiddenFiles = names
		}
	}
	if problem := cmp.Or(stuck.describe(nil), remoteStuckNote(v)); problem != "" {
		degrade(problem)
	}
	if problem := o.Mounted.JournalProblem("this machine"); problem != "" {
		degrade(problem)
	}
	if rolledBack := o.Upkeep.Checkpoints.RollbackDir(); rolledBack != "" {
		degrade(o.Data.RollbackAdvice(rolledBack))
	}

	return s, o.addForecast(&s, v, hints)
}

// meanwhileAdvice says how to get at the files if this peer does not serve because most voters are silent.
func (o *Observer) meanwhileAdvice(v cluster.View) string {
	voterCount := 0
	silent := 0
	for _, p := range v.Peers {
		if p.Voter {
			voterCount++
			if p.ID != v.Self && (p.Seen != cluster.Alive || o.Net.IsSilent(p.ID)) {
				silent++
			}
		}
	}

	if silent == 0 || voterCount-silent > voterCount/2 || o.Epochs.HeldBack() != "" ||
		o.Members.ExplainRefusal() != "" {
		return ""
	}

	var ways []string
	if c := o.Mounted.Config; c.Mount != "" && drive.WhenCutOff(c.WhenCutOff) != coherence.Read {
		ways = append(ways, "to read meanwhile the files that this peer can reach: dfsd config set when-cut-off read")
	}
	if self := v.Find(v.Self); (self != nil && self.CopyLater > 0) || (voterCount < 3 && voters.HasSpare(v.Peers)) {
		ways = append(ways, "if the other machines are lost for good: dfsctl cluster recover")
	}
	return strings.Join(ways, "; ")
}

// addForecast adds to s what cannot be read now, and what the next failure would cost.
func (o *Observer) addForecast(s *admin.Status, v cluster.View, hints map[cluster.PeerID]roster.PeerHints) error {
	e, err := assessDataRisk(o.Store, v, hints)
	if err != nil {
		return err
	}
	s.Repair.UnreadableBytes = e.unreadable
	s.Cluster.Unreadable = e.headline()
	if e.unreadable > 0 {
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = strings.TrimSuffix(s.Cluster.Unreadable+"; "+s.Cluster.Reason, "; ")
	}

	s.Cluster.NextFailure = e.describeNextFailure(v)
	s.Repair.Uncounted = e.upperBounds
	s.Self.IfStopped = o.describeStopCost(v, e)
	relays := slices.ContainsFunc(o.Net.Relays(), func(r peer.RelayStats) bool { return r.Conns > 0 })
	if relay := soleRelay(*s, relays); relay != "" {
		s.Cluster.NextFailure = withRelay(s.Cluster.NextFailure, relay)
	}
	return nil
}

func (o *Observer) peerStatus(p cluster.Peer) admin.PeerStatus {
	link, relay := describeLink(o.Net, o.Roster, p.ID)
	return admin.PeerStatus{
		Link:          link,
		Relay:         relay,
		ID:            p.ID.String(),
		Name:          p.Name,
		Addr:          o.Addresses.Best(p.ID),
		Zone:          p.Zone,
		State:         roster.StateOf(p).String(),
		Voter:         p.Voter,
		Vote:          p.Vote.String(),
		Role:          p.Role.String(),
		Version:       o.Roster.AllHints()[p.ID].Version,
		StoredBytes:   o.storedOn(p),
		CapacityBytes: p.Capacity,
		NoStore:       p.NoStore,
		Far:           o.farStatus(p),
		LatencyNS:     int64(o.Pool.Stats(p.ID).Put),
		Trouble:       p.Trouble,
		DiskTrouble:   o.diskTrouble(p),
		FormatLevel:   p.Level,
		PrivateKey:    privateKeyText(p.Secrecy),
	}
}

// PeerInfo implements admin.Node.
func (o *Observer) PeerInfo(ctx context.Context, who string) (i admin.PeerInfo, err error) {
	o.RefreshHints(ctx)
	p, err := o.Roster.Find("peer info", who)
	if err != nil {
		return i, err
	}
	effect, _, err := o.Holdings.EffectOfRemoval(p.ID)
	if err != nil {
		return i, err
	}

	g := o.Store.Group.Status()
	i = admin.PeerInfo{
		PeerStatus:  o.peerStatus(p),
		Addrs:       o.Addresses.Of(p.ID),
		Host:        p.Host,
		Joined:      p.Joined,
		Leader:      p.ID == g.Leader,
		Lease:       slices.Contains(g.Holders, p.ID),
		RTTNS:       int64(o.Net.RTT(p.ID)),
		HeldExtents: effect.Held.Extents,
		HeldBytes:   int64(effect.Held.Blocks) * blockstore.Size,
		OnlyExtents: effect.Only.Extents,
		OnlyBytes:   int64(effect.Only.Blocks) * blockstore.Size,
	}

	i.Relayed, i.RelayedNow = relayedFor(o.Net, p.ID)
	if m, ok := g.Match[p.ID]; ok {
		i.Log = m.Match
		i.Behind = max(g.Last, m.Match) - m.Match
		i.Batched = m.Batched
	}
	return i, nil
}

// Ready reports whether this peer serves reads and writes now, and otherwise the reason.
func (o *Observer) Ready() (bool, string) {
	if why := o.Epochs.RemovalText(); why != "" {
		return false, why
	}

	v := o.Roster.View()
	g := o.Store.Group.Status()
	if !o.Started.Load() {
		if why := o.Epochs.HeldBack(); why != "" {
			return false, why
		}
		if why := o.OwnLog.WaitsFor(g); why != "" {
			return false, why
		}
		if text := member.CatchUpText(g.CatchUp); text != "" {
			return false, text
		}
		if g.Leader.IsZero() && (len(g.Voters) > 0 || o.Net.UnreachedFor() > member.FirstCallTimeout) {
			return false, "starting: " + o.Members.ExplainNoQuorum(v)
		}
		return false, "starting"
	}

	if o.Mounted.Config.Mount == "" {
		if p := v.Find(g.Leader); p == nil || p.Seen == cluster.Dead {
			return false, o.Members.ExplainNoQuorum(v)
		}
		return true, ""
	}

	if o.Mounted.Unmounted.Load() {
		return false, "the drive is not mounted any more: dfsd stop, then dfsd up"
	}
	if p, ok := o.Mounted.LeaseProblem(); !ok && !p.Busy {
		return false, p.Why + "; " + p.State
	}
	if o.Mounted.MarkedBriefly() {
		return false, "the mount is marked read-only for a moment yet"
	}
	return true, ""
}

// overallHealth summarises a status, with the worst reason first. strangers describes members of other epochs.
func overallHealth(v cluster.View, s admin.Status, strangers map[cluster.PeerID]string) (health, reason string) {
	if !s.Self.Ready {
		return admin.Unavailable, s.Self.Reason
	}
	if s.Cluster.Leader == "" {
		return admin.Unavailable, member.ExplainNoQuorum(v)
	}

	var away []string
	for _, p := range v.Peers {
		if text := strangers[p.ID]; text != "" {
			away = append(away, text)
			continue
		}
		if p.Optional() && p.State != cluster.Lost && (p.Seen != cluster.Alive || p.Trouble == "") {
			continue
		}
		switch st := roster.StateOf(p); st {
		case cluster.Alive, cluster.Draining:
			if p.Seen == cluster.Dead {
				away = append(away, p.Name+" is away")
			} else if p.Trouble != "" {
				away = append(away, p.Name+": "+p.Trouble)
			}
		case cluster.Lost: // it is removed once nothing depends on it
			away = append(away, p.Name+" is leaving")
		default:
			away = append(away, p.Name+" is "+admin.StateText(st.String()))
		}
	}

	for _, p := range s.Peers {
		if p.DiskTrouble != "" {
			away = append(away, p.Name+": "+p.DiskTrouble)
		}
	}

	switch _, standIns := voters.Target(v.Peers); {
	case len(away) > 0:
		return admin.Degraded, strings.Join(away, ", ")
	case len(v.Peers) > 0 && check.CountStoring(&v) == 0:
		return admin.Degraded, "all peers run with --no-store, so no data can be written"
	case len(standIns) > 0:
		return admin.Degraded, standIns[0] + ", and has not handed its vote over yet"
	case s.Cluster.Voters != s.Cluster.VotersTarget:
		return admin.Degraded, fmt.Sprintf("%d of %d voters", s.Cluster.Voters, s.Cluster.VotersTarget)
	case s.Repair.CrowdedBytes > 0 && s.Repair.CrowdedBytes == s.Repair.BytesBelowTarget:
		return admin.Degraded,
			cluster.FormatBytes(s.Repair.CrowdedBytes) + " lack a copy on another machine or in another zone" +
				fullPeersClause(v)
	case s.Repair.ExtentsBelowTarget > 0:
		return admin.Degraded, fmt.Sprintf("%d extents are below their copies%s", s.Repair.ExtentsBelowTarget,
			fullPeersClause(v)+fewStoringClause(&v))
	case s.Repair.DamagedReplicas > 0:
		return admin.Degraded, fmt.Sprintf(
			"%d replicas are damaged and no peer has what they lack: dfsctl fsck names the files",
			s.Repair.DamagedReplicas)
	case s.Repair.BadReplicas > 0:
		return admin.Degraded, fmt.Sprintf("%d replicas are rotten or missing, and being healed", s.Repair.BadReplicas)
	}
	if why := farTrouble(s.Peers); why != "" {
		return admin.Degraded, why
	}
	return admin.Healthy, ""
}

func privateKeyText(s cluster.Secrecy) string {
	switch {
	case s.Has(cluster.KeyLocked):
		return admin.KeyLocked
	case s.Has(cluster.SecrecyReported):
		return admin.KeyPlain
	}
	return ""
}
