package driveadmin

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
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/cmd/dfsd/driveadmin/history"
	"dfs/cmd/dfsd/planehost"
	"dfs/fs/check"
	"dfs/fs/coherence"
	"dfs/fs/drive"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/plural"
)

// ClusterStatusReporter describes this peer and the cluster for people and for monitoring. Only AcceptShortened changes
// anything.
type ClusterStatusReporter struct {
	RefreshHints func(context.Context) // member.StatusGossiper.Refresh

	Name      string // of this peer, until the state names it
	ID        *identity.Identity
	Data      *datadir.Dir
	Store     *drive.MetaStore
	OwnLog    *recovery.LogRepairer
	Roster    *roster.Roster
	Members   *member.Membership
	Net       *peer.Net
	Addresses roster.AddressBook
	Levels    *roster.FormatLevelNegotiator
	Keys      *crypt.KeyRing
	Pool      *pool.Pool
	Upkeep    *upkeep.StoreMaintainer
	Mounted   *drive.Mount
	Plane     *planehost.SidecarBackend
	Rewrites  *rewrite.Jobs
	Balancer  *RebalanceAdminService
	Registry  *backups.PlanRegistry
	Holdings  member.DataLocator
	Absences  *member.AbsenceTracker
	Repairs   *repair.Jobs
	Encrypter *EncryptionAdminService
	Epochs    *recovery.EpochManager

	Started     *atomic.Bool // set when this peer serves
	AwaitsFloor *atomic.Bool // set while its start waits for level.Floor

	Snapshotter *history.SnapshotService
	Pinner      *CachePinService
	Logins      *UserAccountExchange
	Clocks      *ClockSkewMonitor

	activity ioTrafficHistory
}

// Status implements admin.ManagedPeer.
func (r *ClusterStatusReporter) Status(ctx context.Context) (admin.Status, error) {
	r.RefreshHints(ctx)
	// It may wait, so it comes before all that must be current.
	clockProblem := r.Clocks.describeSkew(ctx, r.Roster.View())
	view := r.Roster.View()
	logStatus := r.Store.Group.Status()
	markVoters(view.Peers, logStatus.Voters)
	// The hints come before the state, because a peer withdraws lost replicas before it ends its survey.
	hints := forgetEmptySurveys(r.Store, r.Roster.AllHints())
	// The lag comes before the summary, because its data enters the summary before the lag ends.
	layoutLag, laggingFile := r.layoutLagProblem(ctx)
	safety := r.Store.Safety()

	storingMembers := len(view.Peers)
	votersTarget, _ := voters.Target(view.Peers)
	for _, p := range view.Peers {
		if p.State == cluster.Dead || p.NoStore {
			storingMembers--
		}
	}

	status := admin.Status{
		Cluster: admin.ClusterStatus{
			ID:           r.ID.Cluster.String(),
			Name:         r.ID.Name,
			Epoch:        r.ID.Epoch.String(),
			Term:         logStatus.Term,
			Copies:       r.Store.RootCopies(storingMembers),
			Voters:       len(logStatus.Voters),
			VoteAdvice:   r.voteAdvice(view),
			VotersTarget: votersTarget,
			Index:        logStatus.Applied,
			FormatLevel:  r.Store.Machine.Level(),
			FormatReason: r.Levels.HeldBack(),
			Full:         r.isFull(view),
			ClockProblem: clockProblem,
			Note: joinNotes(r.lowSpaceNote(view), r.Logins.statusNote(view), describeSharedMachines(view),
				similarZonesNote(view), r.desktopsNote(view)),
		},
		Self: admin.SelfStatus{
			ID:     r.ID.ID().String(),
			Name:   r.Name,
			Data:   r.Data.Path,
			Mount:  r.Mounted.Config.Mount,
			Listen: r.Net.Addr(),
			Plane:  r.Plane.Worker.Address(),

			Disks:          r.localDisks(),
			CatchUpPercent: member.CatchUpPercent(logStatus.CatchUp),
		},
		Repair: admin.RepairStatus{
			ExtentsBelowTarget: safety.Below.Extents,
			BytesBelowTarget:   safety.Below.Bytes(),
			CrowdedBytes:       safety.Crowded.Bytes(),
			UnmetBytes:         safety.Unmet.Bytes(),
			Running:            r.Repairs.IsCopying(),
			Here:               scrubService{r.Upkeep}.healthOfReplicas(),
		},
	}

	status.Cluster.Note = joinNotes(status.Cluster.Note, oldMetadataNote(r.Data.Path))
	if number, _, err := r.Keys.Current(); err == nil {
		status.Cluster.DataKey = number.Generation()
	}
	bad, damaged := r.Roster.BadReplicas()
	status.Repair.BadReplicas = int(bad)
	status.Repair.DamagedReplicas = int(damaged)

	if r.Mounted.FS != nil {
		f := r.Mounted.RequestStats()
		status.Self.ReadBytes = f.Read
		status.Self.WrittenBytes = f.Wrote
		status.PendingBytes = r.Mounted.FS.DirtyBytes()
	}
	if m := r.Mounted; m.Echoes() {
		status.Self.Inotify = &admin.InotifyStatus{
			Mode:    m.Config.Inotify,
			Changes: m.Echoed.Repeated.Load(),
			Gaps:    m.Echoed.Gaps.Load(),
			LastGap: m.Echoed.LastGap.Load(),
		}
	}
	if !logStatus.Leader.IsZero() {
		status.Cluster.Leader = logStatus.Leader.String()
		status.Cluster.SlowMount = slowMountPeerName(view, logStatus, hints[logStatus.Leader])
	}

	dividedView := placement.WithSharedRoomDivided(view)
	for i, p := range view.Peers {
		if p.ID == r.ID.ID() {
			status.Self.Name = p.Name
		}
		peerStatus := r.peerStatus(p)
		peerStatus.OverlapBytes = dividedView.Peers[i].Reserve - p.Reserve
		peerStatus.RepairDone = p.State == cluster.Dead && !p.NoStore && peerStatus.Far == nil &&
			safety.Below.Extents == 0
		status.Peers = append(status.Peers, peerStatus)
	}
	r.Absences.Describe(status.Peers)

	status.Repair.DoneBytes, status.Repair.SecondsLeft = r.Repairs.Progress.Estimate()
	status.Space = r.spaceStatus()
	status.Trash = history.TrashStatus(r.Store, view)
	status.Rebalance = r.Balancer.Progress()
	status.Backups = r.Registry.BackupStatus()
	status.Restores = r.unfinishedRestores(ctx)
	status.Encryption = r.Encrypter.Progress()
	status.Snapshots = r.Snapshotter.SnapshotStatus()
	status.Snapshots.Excluded = r.Snapshotter.ExcludedDirs(ctx)
	if status.Cluster.Full {
		status.Snapshots.Owners = r.Snapshotter.CountByOwner()
	}
	status.Shortened = r.shortenedStatus(ctx)
	user := access.Actor(ctx, r.Snapshotter.IDs, r.Roster.Role())
	status.FailedSaves = history.FailedSaves(ctx, r.Store, user)
	status.OpenDeleted = r.openDeletedStatus(ctx)

	stuck := localStuckFiles(r.Store, r.Mounted.FS, user, "/")
	for _, at := range stuck.paths {
		status.StuckFiles = append(status.StuckFiles, admin.Path(at))
	}
	status.FullQuotas = countFullQuotas(r.Store)

	status.Self.Ready, status.Self.Reason = r.Ready()
	var err error
	status.Cluster.Losses, err = r.Store.Losses()
	if err != nil && status.Self.Ready {
		return status, err
	}
	status.Self.Unmounted = r.Mounted.Unmounted.Load()
	status.Self.Resting = r.Mounted.Driver.IsIdle()
	if !status.Self.Ready {
		status.Self.Reason = cmp.Or(r.Epochs.RemovalText(), r.Epochs.RecoveredWithout(), status.Self.Reason)
		status.Self.Next = r.Epochs.Advice()
		if status.Self.Next == "" && r.awaitedUpdates() != "" {
			status.Self.Next = roster.UpdateAdvice
		}
		status.Self.Advice = r.Members.AddressAdvice()
		status.Self.Meanwhile = r.outageAccessAdvice(view)
		status.Self.Removed = r.Epochs.CannotRejoin()
		if r.Mounted.ReadsLastState() && r.Epochs.HeldBack() == "" {
			status.Self.ReadsLastState = true
			status.Self.LastChange = r.Store.Group.Tail().Written
		}
	}
	if status.Self.Removed { // the return of other machines would not help
		status.Self.Advice = ""
		status.Self.Meanwhile = ""
	}

	status.Cluster.Health, status.Cluster.Reason = overallHealth(view, status, r.Epochs.OtherEpochProblems())
	checkpointCopyErr := r.Upkeep.Checkpoints.CopyProblem()
	switch names, unreadyPeer := SurveyingPeers(view, hints), r.Absences.UnreadyHeir(); {
	case status.Cluster.Health != admin.Healthy:
	case logStatus.Joint: // a commit still needs a majority of the old voters, too
		status.Cluster.Health = admin.Degraded
		status.Cluster.Reason = "the voters are changing"
	case len(names) > 0:
		status.Cluster.Health = admin.Degraded
		status.Cluster.Reason = names[0] + " is checking its copies after a start"
	case r.Upkeep.Checkpoints.Problem() != nil && storingMembers == 1:
		status.Cluster.Health = admin.Degraded
		status.Cluster.Reason = "the metadata has no second copy: " +
			datadir.RootCause(r.Upkeep.Checkpoints.Problem())
	case checkpointCopyErr != nil && storingMembers == 1:
		status.Cluster.Health = admin.Degraded
		status.Cluster.Reason = checkpointCopyErr.Error()
	case unreadyPeer != "":
		status.Cluster.Health = admin.Degraded
		status.Cluster.Reason = unreadyPeer + " is starting or stopping"
	case safety.Moving && layoutLag == "":
		status.Cluster.Health = admin.Degraded
		status.Cluster.Reason = gettingSaferText
	}

	if why := r.Members.ExplainRefusal(); why != "" {
		status.Cluster.Reason = why
	}
	if status.Cluster.Health == admin.Unavailable {
		return status, nil
	}

	degrade := func(problem string) {
		status.Cluster.Health = admin.Degraded
		status.Cluster.Reason = strings.TrimPrefix(status.Cluster.Reason+"; "+problem, "; ")
	}

	if layoutLag != "" {
		degrade(layoutLag)
		status.LaggingFile = laggingFile
	}
	status.Cluster.Unverified = check.UnverifiedDisk(view, hints)
	if status.Cluster.Unverified != "" {
		degrade(status.Cluster.Unverified)
	}
	if problem, names := r.Mounted.HiddenFiles(); problem != "" {
		degrade(problem)
		if !admin.CallerOf(ctx).IsOrdinary() {
			status.HiddenFiles = names
		}
	}
	if problem := cmp.Or(stuck.describe(nil), remoteStuckNote(view)); problem != "" {
		degrade(problem)
	}
	if problem := r.Mounted.JournalProblem("this machine"); problem != "" {
		degrade(problem)
	}
	if rolledBack := r.Upkeep.Checkpoints.RollbackDir(); rolledBack != "" {
		degrade(r.Data.RollbackAdvice(rolledBack))
	}

	return status, r.addForecast(&status, view, hints)
}

// markVoters replaces the roster's copy of the voters, which is renewed only with the hints. Otherwise a status could
// count the new voters for its health, and the old ones for its list of peers and its forecast.
func markVoters(peers []cluster.Peer, voterIDs []cluster.PeerID) {
	for i := range peers {
		peers[i].Voter = slices.Contains(voterIDs, peers[i].ID)
	}
}

// outageAccessAdvice says how to get at the files if this peer does not serve because most voters are silent.
func (r *ClusterStatusReporter) outageAccessAdvice(v cluster.View) string {
	voterCount := 0
	silentVoters := 0
	for _, p := range v.Peers {
		if p.Voter {
			voterCount++
			if p.ID != v.Self && (p.Seen != cluster.Alive || r.Net.IsSilent(p.ID)) {
				silentVoters++
			}
		}
	}

	if silentVoters == 0 || voterCount-silentVoters > voterCount/2 || r.Epochs.HeldBack() != "" ||
		r.Members.ExplainRefusal() != "" {
		return ""
	}

	var suggestions []string
	if c := r.Mounted.Config; c.Mount != "" && drive.WhenCutOff(c.WhenCutOff) != coherence.Read {
		suggestions = append(suggestions,
			"meanwhile, to read the files that this peer can reach: dfsd config set when-cut-off read")
	}
	if self := v.Find(v.Self); (self != nil && self.CopyLater > 0) || (voterCount < 3 && voters.HasSpare(v.Peers)) {
		suggestions = append(suggestions, "if the other machines are lost for good: dfsctl cluster recover")
	}
	return strings.Join(suggestions, "; ")
}

// addForecast adds to s what cannot be read now, and what the next failure would cost.
func (r *ClusterStatusReporter) addForecast(
	s *admin.Status, v cluster.View, hints map[cluster.PeerID]roster.GossipedPeerStatus,
) error {
	risk, err := assessDataRisk(r.Store, v, hints)
	if err != nil {
		return err
	}
	s.Repair.UnreadableBytes = risk.unreadableBytes
	s.Cluster.Unreadable = risk.headline()
	if risk.unreadableBytes > 0 {
		s.Cluster.Health = admin.Degraded
		s.Cluster.Reason = strings.TrimSuffix(s.Cluster.Unreadable+"; "+s.Cluster.Reason, "; ")
	}

	s.Cluster.NextFailure = risk.describeNextFailure(v)
	s.Repair.Uncounted = risk.isUpperBound
	s.Self.IfStopped = r.describeStopCost(v, risk)
	isRelaying := slices.ContainsFunc(r.Net.Relays(), func(r peer.RelayStats) bool { return r.Conns > 0 })
	if relay := soleRelay(*s, isRelaying); relay != "" {
		s.Cluster.NextFailure = withRelay(s.Cluster.NextFailure, relay)
	}
	return nil
}

func (r *ClusterStatusReporter) peerStatus(p cluster.Peer) admin.PeerStatus {
	link, relay := describeLink(r.Net, r.Roster, p.ID)
	return admin.PeerStatus{
		Link:          link,
		Relay:         relay,
		ID:            p.ID.String(),
		Name:          p.Name,
		Addr:          r.Addresses.Best(p.ID),
		Zone:          p.Zone,
		State:         roster.StateOf(p).String(),
		Away:          p.Seen == cluster.Dead,
		Voter:         p.Voter,
		Vote:          p.Vote.String(),
		Role:          p.Role.String(),
		Version:       r.Roster.AllHints()[p.ID].Version,
		StoredBytes:   r.storedBytesOn(p),
		CapacityBytes: p.Capacity,
		NoStore:       p.NoStore,
		Far:           r.farStatus(p),
		LatencyNS:     int64(r.Pool.Stats(p.ID).Put),
		Trouble:       p.Trouble,
		DiskTrouble:   r.diskTrouble(p),
		FormatLevel:   p.Level,
		PrivateKey:    privateKeyText(p.Secrecy),
	}
}

// PeerInfo implements admin.MemberHandler.
func (r *ClusterStatusReporter) PeerInfo(ctx context.Context, peerName string) (info admin.PeerInfo, err error) {
	r.RefreshHints(ctx)
	p, err := r.Roster.Find("peer info", peerName)
	if err != nil {
		return info, err
	}
	effect, _, err := r.Holdings.EffectOfRemoval(p.ID)
	if err != nil {
		return info, err
	}

	logStatus := r.Store.Group.Status()
	p.Voter = slices.Contains(logStatus.Voters, p.ID) // see markVoters
	info = admin.PeerInfo{
		PeerStatus:  r.peerStatus(p),
		Addrs:       r.Addresses.Of(p.ID),
		Host:        p.Host,
		Joined:      p.Joined,
		Leader:      p.ID == logStatus.Leader,
		Lease:       slices.Contains(logStatus.Holders, p.ID),
		RTTNS:       int64(r.Net.RTT(p.ID)),
		HeldExtents: effect.Held.Extents,
		HeldBytes:   int64(effect.Held.Blocks) * blockstore.Size,
		OnlyExtents: effect.Only.Extents,
		OnlyBytes:   int64(effect.Only.Blocks) * blockstore.Size,
	}

	info.CopiesWanted, info.CopiesWithout, err = r.copiesWithout(p)
	if err != nil {
		return info, err
	}

	info.Relayed, info.RelayedNow = relayTrafficOf(r.Net, p.ID)
	if m, ok := logStatus.Match[p.ID]; ok {
		info.Log = m.Match
		info.Behind = max(logStatus.Last, m.Match) - m.Match
		info.Batched = m.Batched
	}
	return info, nil
}

// Ready reports whether this peer serves reads and writes now, and otherwise the reason.
func (r *ClusterStatusReporter) Ready() (bool, string) {
	if why := r.Epochs.RemovalText(); why != "" {
		return false, why
	}

	v := r.Roster.View()
	logStatus := r.Store.Group.Status()
	if !r.Started.Load() {
		if why := r.Epochs.HeldBack(); why != "" {
			return false, why
		}
		if why := r.OwnLog.WaitsFor(logStatus); why != "" {
			return false, why
		}
		if text := member.CatchUpText(logStatus.CatchUp); text != "" {
			return false, text
		}
		if logStatus.Leader.IsZero() &&
			(len(logStatus.Voters) > 0 || r.Net.UnreachedFor() > member.FirstCallTimeout) {
			return false, "starting: " + r.Members.ExplainNoQuorum(v)
		}
		if oldMembers := r.awaitedUpdates(); oldMembers != "" {
			return false, "starting: this peer waits until all running peers are updated: " + oldMembers
		}
		if r.AwaitsFloor.Load() && !logStatus.Leader.IsZero() { // the leader may hear a member that this peer does not
			return false, "starting: the leader " + r.Roster.NameOf(logStatus.Leader) +
				" has not raised the format level yet"
		}
		return false, "starting"
	}

	if r.Mounted.Config.Mount == "" {
		if p := v.Find(logStatus.Leader); p == nil || p.Seen == cluster.Dead {
			return false, r.Members.ExplainNoQuorum(v)
		}
		return true, ""
	}

	if r.Mounted.Unmounted.Load() {
		return false, "the drive is not mounted any more: dfsd stop, then dfsd up"
	}
	if p, ok := r.Mounted.LeaseProblem(); !ok && !p.Busy {
		return false, p.Why + "; " + p.State
	}
	if r.Mounted.MarkedBriefly() {
		return false, "the mount is marked read-only for a moment yet"
	}
	return true, ""
}

// awaitedUpdates names the members for whose update the start of this peer waits, or returns "".
func (r *ClusterStatusReporter) awaitedUpdates() string {
	if !r.AwaitsFloor.Load() {
		return ""
	}
	return r.Levels.PresentOldMembers()
}

// overallHealth summarises a status, with the worst reason first. epochProblems describes members of other epochs.
func overallHealth(v cluster.View, s admin.Status, epochProblems map[cluster.PeerID]string) (health, reason string) {
	if !s.Self.Ready {
		return admin.Unavailable, s.Self.Reason
	}
	if s.Cluster.Leader == "" {
		return admin.Unavailable, member.ExplainNoQuorum(v)
	}

	var problems []string
	for _, p := range v.Peers {
		if text := epochProblems[p.ID]; text != "" {
			problems = append(problems, text)
			continue
		}
		if p.Optional() && p.State != cluster.Lost && (p.Seen != cluster.Alive || p.Trouble == "") {
			continue
		}
		switch st := roster.StateOf(p); st {
		case cluster.Alive, cluster.Draining:
			if p.Seen == cluster.Dead {
				problems = append(problems, p.Name+" is away"+awayClause(s, p.ID))
			} else if p.Trouble != "" {
				problems = append(problems, p.Name+": "+p.Trouble)
			}
		case cluster.Lost: // it is removed once nothing depends on it
			problems = append(problems, p.Name+" is leaving")
		default:
			problems = append(problems, p.Name+" is "+admin.StateText(st.String())+awayClause(s, p.ID))
		}
	}

	for _, p := range s.Peers {
		if p.DiskTrouble != "" {
			problems = append(problems, p.Name+": "+p.DiskTrouble)
		}
	}

	switch _, standIns := voters.Target(v.Peers); {
	case len(problems) > 0:
		return admin.Degraded, strings.Join(problems, ", ")
	case len(v.Peers) > 0 && check.CountStoring(&v) == 0:
		return admin.Degraded, "all peers run with --no-store, so no data can be written"
	case len(standIns) > 0:
		return admin.Degraded, standIns[0] + ", and has not handed its vote over yet"
	case s.Cluster.Voters > s.Cluster.VotersTarget:
		return admin.Degraded, fmt.Sprintf("the voters are being reduced from %d to %d", s.Cluster.Voters,
			s.Cluster.VotersTarget)
	case s.Cluster.Voters < s.Cluster.VotersTarget:
		return admin.Degraded, fmt.Sprintf("%d of %d voters", s.Cluster.Voters, s.Cluster.VotersTarget)
	case s.Repair.CrowdedBytes > 0 && s.Repair.CrowdedBytes == s.Repair.BytesBelowTarget:
		return admin.Degraded,
			cluster.FormatBytes(s.Repair.CrowdedBytes) + " lack a copy on another machine or in another zone" +
				fullPeersClause(v)
	case s.Repair.ExtentsBelowTarget > 0:
		return admin.Degraded,
			plural.Count(s.Repair.ExtentsBelowTarget, "extent is under-replicated", "extents are under-replicated") +
				fullPeersClause(v) + fewStoringClause(&v) + unmetClause(v, s.Repair)
	case s.Repair.DamagedReplicas > 0:
		return admin.Degraded, plural.Count(s.Repair.DamagedReplicas,
			"replica is damaged and no peer has the missing blocks: dfsctl fsck names the file",
			"replicas are damaged and no peer has the missing blocks: dfsctl fsck names the files")
	case s.Repair.BadReplicas > 0:
		return admin.Degraded,
			plural.Count(s.Repair.BadReplicas, "replica is", "replicas are") + " corrupt or missing, and being repaired"
	}
	if why := farTrouble(s.Peers); why != "" {
		return admin.Degraded, why
	}
	return admin.Healthy, ""
}

// awayClause says in parentheses why a peer is away, or returns "".
func awayClause(s admin.Status, id cluster.PeerID) string {
	for _, p := range s.Peers {
		if p.ID == id.String() && p.AwayText() != "" {
			return " (" + p.AwayText() + ")"
		}
	}
	return ""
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
