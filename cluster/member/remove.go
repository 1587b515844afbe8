package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A membership ends in one of two ways.
//
// A live peer is first declared Lost. From then on its replicas do not count, so that others are made. Another peer
// gets its vote, and its mount refuses new changes and sends the pending ones. The leader removes the peer once nothing
// depends on it (see RemoveLeavers), even if the command that asked for it has ended.
//
// A dead peer is removed at once, and its data is copied from other replicas. With --now, a live peer is treated
// like that too (see removeNow).

const LossPathsMax = 10 // maximum of files listed in a refusal

// RemovePeer implements admin.MemberHandler.
func (mb *Membership) RemovePeer(ctx context.Context, req admin.RemoveAsk) (admin.Removal, error) {
	const op = "peer remove"
	if req.Now && req.Cancel {
		return admin.Removal{}, fault.New(op, fault.Invalid, "--now and --cancel exclude each other")
	}
	if err := mb.State.Applied.CatchUp(ctx); err != nil {
		return admin.Removal{}, err
	}

	target, err := mb.Roster.Find(op, req.Peer)
	if err != nil {
		return admin.Removal{}, err
	}

	r := &pendingRemoval{req: req, target: target}
	r.report = admin.Removal{ID: target.ID.String(), Name: target.Name, State: roster.StateOf(target).String()}
	r.alsoLost, err = mb.findAlsoLost(req)
	if err == nil {
		err = mb.runRemoval(ctx, r)
	}
	return r.report, err
}

// pendingRemoval is a request to remove a member, with its consequences as far as they are known.
type pendingRemoval struct {
	req      admin.RemoveAsk
	target   cluster.Peer
	alsoLost []cluster.PeerID
	report   admin.Removal

	lastCopyRisk         string // see awaitSurveys
	survivors            []string
	withAll, withPresent RemovalDataRisk
}

// runRemoval does what r asks for, and completes its report.
func (mb *Membership) runRemoval(ctx context.Context, r *pendingRemoval) (err error) {
	const op = "peer remove"
	req := r.req
	if r.target.Seen == cluster.Dead && !req.ForceLost && !req.DryRun && !req.Cancel && !req.Now {
		if r.lastCopyRisk, err = mb.awaitSurveys(ctx, r.target.ID); err != nil {
			return err
		}
		if r.target, err = mb.Roster.Find(op, r.report.ID); err != nil { // it may be back
			return err
		}
	}
	if err := mb.assessRemoval(r); err != nil {
		return err
	}

	target := r.target
	switch {
	case req.Cancel:
		return mb.cancelRemoval(ctx, target)
	case target.ID == mb.ID.ID():
		return fault.Advise(fault.New(op, fault.Refused, "%s is this peer", target.Name),
			"dfsd leave --data %s",
			mb.Data.Path)
	case req.DryRun:
		return nil
	case req.Now:
		return mb.removeNow(ctx, r)
	case target.Seen == cluster.Dead:
		return mb.removeUndrained(ctx, r)
	case !req.Yes:
		return fault.Advise(fault.New(op, fault.Refused,
			"%s is %s: it would lose its mount and its place in the cluster", target.Name,
			admin.StateText(r.report.State)),
			"dfsd leave, on %s; or dfsctl peer remove %s --yes; if it is stolen, --now", target.Name, target.Name)
	}

	err = mb.drainAndRemove(ctx, target.ID, 0)
	r.report.Removed = err == nil
	return err
}

// assessRemoval records in r which data depends on the member now.
func (mb *Membership) assessRemoval(r *pendingRemoval) (err error) {
	id := r.target.ID
	r.survivors = absentHolders(mb.Roster.View(), append(r.alsoLost, id)) // first, because one may rejoin meanwhile
	r.withAll, r.withPresent, err = mb.Holdings.EffectOfRemoval(id)
	if err != nil {
		return err
	}

	r.report.HeldExtents = r.withAll.Held.Extents
	r.report.HeldBytes = int64(r.withAll.Held.Blocks) * blockstore.Size
	r.report.LostExtents = r.withPresent.Only.Extents
	r.report.LostBytes = int64(r.withPresent.Only.Blocks) * blockstore.Size

	countsAsAbsent := r.req.Now || r.target.Seen == cluster.Dead || r.target.State == cluster.Dead
	if countsAsAbsent && r.withPresent.Only.Extents > 0 {
		r.report.Survivors = r.survivors
		r.report.Files, err = mb.Holdings.FilesLostWith(id, LossPathsMax)
	}
	return err
}

// removeUndrained ends the membership without copying anything first, unless that could lose data without consent.
func (mb *Membership) removeUndrained(ctx context.Context, r *pendingRemoval) error {
	if err := r.checkNoLoss(); err != nil {
		return err
	}
	if r.req.ForceLost && r.withAll.Held.Extents > 0 { // the other copies are unchecked, whatever the maps say
		if err := mb.State.CountLoss(ctx); err != nil {
			return err
		}
	}

	mb.Log.Warn("a member is removed", "peer", r.target.ID.Short(), "name", r.target.Name, "lost extents",
		r.withPresent.Only.Extents)
	_, err := mb.State.Propose(ctx, state.RemoveMember{ID: r.target.ID})
	if errors.Is(err, fault.NotExist) { // another request removed it first
		err = nil
	}
	r.report.Removed = err == nil
	return err
}

// checkNoLoss returns fault.Refused if the member may have a last copy, and the request does not give that up.
func (r *pendingRemoval) checkNoLoss() error {
	const op = "peer remove"
	name := r.target.Name
	if r.req.ForceLost || (r.withPresent.Only.Extents == 0 && r.lastCopyRisk == "") {
		return nil
	}

	command := "dfsctl peer remove " + name
	rescue := "bring " + name + " back"
	rescueOrRepair := "bring " + name + " or a missing disk back"
	if r.req.Now && r.target.Seen != cluster.Dead {
		rescue = "let it hand its data over: " + command + " --yes"
		rescueOrRepair = "see dfsctl status, and try again"
	}
	if r.req.Now {
		command += " --now"
	}

	switch {
	case len(r.survivors) > 0:
		names := strings.Join(r.survivors, " and ")
		return fault.Advise(fault.New(op, fault.Refused, "some files of %s may have their other copies on %s",
			name, names), "start %s, and see dfsctl status there; if that is impossible: %s --also-lost %s",
			names, command, strings.Join(slices.Concat(r.req.AlsoLost, r.survivors), ","))
	case r.withPresent.Only.Extents > 0:
		return fault.Advise(fault.New(op, fault.Refused, "%s", r.describeLoss()),
			"%s; or give that up: %s --force-lost", rescue, command)
	}
	return fault.Advise(fault.New(op, fault.Refused, "%s may have the last copies of some data (%s)", name,
		r.lastCopyRisk), "%s; or risk that data: %s --force-lost", rescueOrRepair, command)
}

// describeLoss lists the data that would be lost with the member.
func (r *pendingRemoval) describeLoss() string {
	where := "only there"
	if r.withAll.Only.Extents < r.withPresent.Only.Extents {
		where = "only there or on peers that are also offline"
	}

	files := strings.Join(r.report.Files, ", ")
	if len(r.report.Files) >= LossPathsMax {
		files += ", ..."
	}
	if files != "" {
		files = ": " + files
	}
	return fmt.Sprintf("%s holds %s that are %s%s", r.target.Name, cluster.FormatBytes(r.report.LostBytes), where,
		files)
}

// findAlsoLost returns the further members that a request gives up. They no longer rejoin by themselves.
func (mb *Membership) findAlsoLost(req admin.RemoveAsk) (ids []cluster.PeerID, err error) {
	for _, name := range req.AlsoLost {
		p, err := mb.Roster.Find("peer remove", strings.TrimSpace(name))
		if err != nil {
			return nil, err
		}
		ids = append(ids, p.ID)
	}
	if len(ids) > 0 && !req.DryRun && !req.Cancel {
		err = mb.GiveUp(ids)
	}
	return ids, err
}

// absentHolders names the storing members whose copies would count if they came back or rejoined. It ignores the maps,
// because a survivor may have copies of which the recovered state has not heard.
func absentHolders(v cluster.View, lost []cluster.PeerID) (names []string) {
	for _, p := range v.Peers {
		if !p.NoStore && !p.Available() && !slices.Contains(lost, p.ID) {
			names = append(names, p.Name)
		}
	}
	return names
}

// describeMissingDisk names another member's disk that is out of use while the maps still count its copies, or returns
// "". The maps then do not show which data would be lost with the member id, so it must stay if it holds any.
func describeMissingDisk(
	v cluster.View, hints map[cluster.PeerID]roster.GossipedPeerStatus, id cluster.PeerID, effect RemovalDataRisk,
) string {
	for _, p := range v.Peers {
		h := hints[p.ID]
		if effect.Held.Extents > 0 && p.ID != id && p.Seen != cluster.Dead && h.DiskTrouble != "" &&
			(h.Surveying || h.Bad > 0) {
			return p.Name + ": " + admin.Printable(h.DiskTrouble)
		}
	}
	return ""
}

// awaitsSurvey reports whether the member id holds data while another one still checks its store. That one may have
// lost copies that the maps still count.
func awaitsSurvey(
	v cluster.View, hints map[cluster.PeerID]roster.GossipedPeerStatus, id cluster.PeerID, effect RemovalDataRisk,
) bool {
	return effect.Held.Extents > 0 && slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool {
		return p.ID != id && p.Counts() && p.Seen != cluster.Dead && hints[p.ID].Surveying
	})
}

// checkNoDiskMissing returns an error if a living member must stay because of describeMissingDisk.
func (mb *Membership) checkNoDiskMissing(id cluster.PeerID) error {
	effect, _, _ := mb.Holdings.EffectOfRemoval(id) // the leader checks again
	missingDisk := describeMissingDisk(mb.Roster.View(), mb.Roster.AllHints(), id, effect)
	if missingDisk == "" {
		return nil
	}
	m, _ := mb.Roster.Member(id)
	return fault.Advise(fault.New("leave", fault.Refused, "%s may have the last copies of some data (%s)", m.Name,
		missingDisk), "bring that disk back, or remove it with dfsctl disk remove; then try again")
}

// Leave implements admin.MemberHandler. It copies data that only this peer has, and then ends the peer's membership.
func (mb *Membership) Leave(ctx context.Context) error {
	members := mb.Roster.View()
	if !roster.OthersAcceptData(&members, mb.ID.ID()) {
		return fault.Advise(fault.New("leave", fault.Refused, "no other member is there to keep the data"),
			"%s", noSuccessorAdvice(members, mb.Data.Path))
	}
	if !mb.Redone() {
		return fault.Advise(fault.New("leave", fault.Refused,
			"what was done here before dfsd was started is not known to the others yet"),
			"try again in a moment")
	}

	mb.leaving.Store(true) // from now on no program can write data here that would be lost with the membership
	err := mb.Flush(ctx)
	if err == nil {
		err = mb.drainAndRemove(ctx, mb.ID.ID(), leaveIdleTimeout)
	}

	// After a failure the peer stays a member, and its mount accepts changes again.
	mb.leaving.Store(err == nil)

	if err == nil {
		err = mb.Data.MarkLeft()
	}
	return err
}

// noSuccessorAdvice returns the next step for a peer whose data nobody takes. Only the last member may delete its data
// directory, because the others may need its vote and its copies.
func noSuccessorAdvice(v cluster.View, data string) string {
	if len(v.Peers) == 1 {
		if datadir.HasOldDrives(data) {
			return "start another peer; or " + datadir.PutAsideCommand(data)
		}
		return "start another peer; or give the data up: end dfsd, then rm -r " + data
	}
	for _, p := range v.Peers {
		if p.ID != v.Self && !p.NoStore && p.Seen == cluster.Dead {
			return "start " + p.Name + ", then try again"
		}
	}
	return "add a machine that stores data: dfsctl token create"
}

// ReadOnlyErr returns the reason why programs cannot change anything here: this peer leaves, is not ready yet, or
// is a reader.
// Otherwise it returns nil.
func (mb *Membership) ReadOnlyErr() error {
	if mb.leaving.Load() || mb.Declared.Load() {
		return errLeaving
	}
	if err := cmp.Or(mb.Early(), mb.Removed()); err != nil {
		return err
	}
	if until := mb.writesHeldUntil.Load(); mb.Roster.Role() == cluster.Reader ||
		(until != 0 && int64(clock.Boot()) < until) {
		return errReader
	}
	return nil
}

var errLeaving = fault.New("change", fault.ReadOnly,
	"this peer is leaving the drive, which is read-only here until then")

// leaveIdleTimeout is how long a leaving peer waits while nothing is copied, verified or healed.
const leaveIdleTimeout = time.Minute

// stuckProgressDetector detects work that makes no progress. Its zero value is ready to use.
type stuckProgressDetector struct {
	remaining    uint64 // at the last check; it may grow, as by a snapshot
	lastProgress time.Time
}

// isStalled reports whether the remaining amount has not decreased for timeout. 0 means no limit.
func (s *stuckProgressDetector) isStalled(now time.Time, remaining uint64, timeout time.Duration) bool {
	if s.lastProgress.IsZero() || remaining < s.remaining {
		s.lastProgress = now
	}
	s.remaining = remaining
	return timeout > 0 && now.Sub(s.lastProgress) >= timeout
}

// isLeaveStalled reports whether nothing was done with the data of a leaving member for timeout.
func (mb *Membership) isLeaveStalled(
	ctx context.Context, id cluster.PeerID, detector *stuckProgressDetector, timeout time.Duration,
) bool {
	if timeout > 0 && mb.isVerifying(ctx, id) {
		*detector = stuckProgressDetector{}
	}

	timedOut := func() bool {
		all, _, err := mb.Holdings.EffectOfRemoval(id)
		return err == nil && detector.isStalled(time.Now(), all.Less.Extents, timeout)
	}
	if !timedOut() || (detector.remaining > 0 && mb.isLeaderCopying(ctx)) {
		return false
	}
	// A long batch may just have ended, and this peer may not have its result yet.
	return detector.remaining == 0 || mb.State.Applied.CatchUp(ctx) != nil || timedOut()
}

// drainAndRemove declares a member Lost and returns when the leader has removed it. If ctx ends before that, or nothing
// was copied for idleTimeout (0: no limit), the member stays.
func (mb *Membership) drainAndRemove(ctx context.Context, id cluster.PeerID, idleTimeout time.Duration) error {
	if mb.State.Machine.Level() < level.Floor { // no job would make the copies
		err := fault.New("leave", fault.Refused, "no data is handed over until all running peers are updated")
		return fault.Advise(err,
			"update or stop the peers that dfsctl status names; or, without a hand-over: dfsctl peer remove %s --now",
			mb.Roster.NameOf(id))
	}
	if err := mb.checkNoDiskMissing(id); err != nil {
		return err
	}
	if err := mb.ProposeState(ctx, id, cluster.Lost); err != nil {
		return err
	}

	if id == mb.ID.ID() {
		mb.Data.SetDeparture(datadir.Requested)
		defer mb.ForgetCanceledLeave()
	}

	tick := time.NewTicker(stage.CheckInterval)
	defer tick.Stop()
	var detector stuckProgressDetector
	for {
		m, ok, err := mb.LookupMember(id)
		switch {
		case id == mb.ID.ID() && len(mb.Refusers()) > 0:
			return nil // the others closed their links before this peer heard of the removal
		case errors.Is(err, statelog.ErrFetching): // the state is being fetched
		case err != nil:
			return err
		case !ok:
			return nil
		case m.State != cluster.Lost:
			return fault.New("leave", fault.Conflict, "the removal of %s was canceled", m.Name)
		}

		select {
		case <-tick.C:
			if !mb.isLeaveStalled(ctx, id, &detector, idleTimeout) {
				continue
			}
		case <-ctx.Done():
		}

		// The removal has stalled or was canceled. The member must stay, also if ctx has ended.
		undoCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		effect, _, err := mb.Holdings.EffectOfRemoval(id)
		verifyCtx, cancelVerify := context.WithTimeout(undoCtx, time.Second) // a silent member must not use up the time
		verification := mb.verification(verifyCtx, id)
		cancelVerify()
		if undoErr := mb.ProposeState(undoCtx, id, cluster.Alive); undoErr != nil {
			return errors.Join(err, undoErr)
		}

		if err := mb.checkNoDiskMissing(id); err != nil {
			return err
		}
		if awaitsSurvey(mb.Roster.View(), mb.Roster.AllHints(), id, effect) {
			return fault.Advise(fault.New("leave", fault.Refused, "another peer still checks its copies"),
				"dfsctl wait healthy; then try again")
		}
		if effect.Less.Extents > 0 {
			return fault.Advise(fault.New("leave", fault.Refused, "%d extents could not be copied to others in time",
				effect.Less.Extents),
				"add a peer or space, or delete the damaged files that dfsctl fsck lists; then try again")
		}
		if verification != nil && !verification.Done {
			return fault.Advise(fault.New("leave", fault.Refused, "stopped while %s", verification.Text()),
				"dfsctl wait healthy; then try again")
		}
		return fault.Advise(fault.New("leave", fault.Refused,
			"no other peer could take over its vote, or what was written there, in time"),
			"dfsctl status; try again when all peers are online")
	}
}

// ForgetCanceledLeave clears this peer's request to leave if the state, which must be recent, says that it stays.
func (mb *Membership) ForgetCanceledLeave() {
	if m, ok, _ := mb.LookupMember(mb.ID.ID()); ok && m.State != cluster.Lost {
		mb.Data.SetDeparture(datadir.Staying)
	}
}

// cancelRemoval cancels the removal of a member.
func (mb *Membership) cancelRemoval(ctx context.Context, p cluster.Peer) error {
	if p.State != cluster.Lost {
		return fault.New("peer remove", fault.Invalid, "%s is not being removed", p.Name)
	}
	return mb.ProposeState(ctx, p.ID, cluster.Alive)
}

// ProposeState logs the state of a member.
func (mb *Membership) ProposeState(ctx context.Context, id cluster.PeerID, s cluster.State) error {
	_, err := mb.State.Propose(ctx, state.SetMember{ID: id, Mask: state.SetState, State: s})
	return err
}

// LookupMember returns a member from the local state, if it exists.
func (mb *Membership) LookupMember(id cluster.PeerID) (m cluster.Member, ok bool, err error) {
	err = mb.State.ReadFacts(func(v state.View) (err error) {
		m, err = v.Member(id)
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return m, false, nil
	}
	return m, err == nil, err
}

// leaveDelayMin is the minimal time for which a leaving member stays. Mounts log within a second which blocks they have
// placed on it. Until then nobody knows that these blocks are needed.
const leaveDelayMin = 2 * time.Second

// leavingMember is the leader's record of a leaving member.
type leavingMember struct {
	noticedAt  time.Time // when the leader learned of it
	stateIndex uint64    // index of a state that says so
}

// hasFinished reports whether a live member has finished. By its own report it knows that it must leave, so that it
// refuses new changes, and has no pending ones. Its report also covers Membership.AwaitsVerification.
func (f leavingMember) hasFinished(now time.Time, acked uint64, hasUnsent bool) bool {
	return now.Sub(f.noticedAt) >= leaveDelayMin && acked >= f.stateIndex && !hasUnsent
}

// finishedLeavers returns the Lost members that have finished. Dead members need not.
func (l *LeaderDuties) finishedLeavers(now time.Time) (finished []cluster.Peer) {
	members := l.Roster.View()
	lostPeers := slices.DeleteFunc(members.Peers, func(p cluster.Peer) bool { return p.State != cluster.Lost })
	isDead := make([]bool, len(lostPeers))
	for i, p := range lostPeers {
		isDead[i] = p.Seen == cluster.Dead && !roster.IsResponsive(l.Net, p.ID)
	}

	// Read after the members, so that this state includes everything that the members' reports refer to.
	applied := l.State.Machine.Applied()

	l.mu.Lock()
	defer l.mu.Unlock()
	leavers := map[cluster.PeerID]leavingMember{}
	for i, p := range lostPeers {
		leaver, known := l.leavingMembers[p.ID]
		if !known {
			leaver = leavingMember{noticedAt: now, stateIndex: applied}
		}
		leavers[p.ID] = leaver

		acked := l.ackedIndexes[p.ID]
		hasUnsent := l.hasUnsent[p.ID]

		// A dead member cannot report, so only the time counts for it.
		if isDead[i] {
			acked = leaver.stateIndex
			hasUnsent = false
		}
		if leaver.hasFinished(now, acked, hasUnsent) {
			finished = append(finished, p)
		}
	}

	l.leavingMembers = leavers
	return finished
}

// RemoveLeavers removes the Lost members on which nothing depends any more. Only the leader calls it.
func (l *LeaderDuties) RemoveLeavers(ctx context.Context) error {
	leavers := l.finishedLeavers(time.Now())
	if len(leavers) == 0 {
		return nil
	}
	if err := l.State.Applied.CatchUp(ctx); err != nil { // includes the changes that they have sent
		return err
	}

	status := l.State.Group.Status()
	for _, p := range leavers {
		// A member keeps its place until setVoters has taken its vote away.
		if slices.Contains(status.Voters, p.ID) || status.Joint {
			continue
		}

		withAll, withPresent, err := l.Holdings.EffectOfRemoval(p.ID)
		if err != nil {
			return err
		}

		v := l.Roster.View()
		hints := l.Roster.AllHints()
		if !mayLeave(withAll, withPresent, l.leavingDuration(p.ID, time.Now())) ||
			describeMissingDisk(v, hints, p.ID, withAll) != "" ||
			awaitsSurvey(v, hints, p.ID, withAll) || (!VerifiesItself(&p) && !l.Verifier.Verified(p.ID)) {
			continue
		}

		l.Log.Info("a member leaves", "peer", p.ID.Short(), "name", p.Name)
		if _, err := l.State.Propose(ctx, state.RemoveMember{ID: p.ID}); err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
	}
	return nil
}

// leavingDuration returns for how long this leader has known that a member is leaving.
func (l *LeaderDuties) leavingDuration(id cluster.PeerID, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Sub(l.leavingMembers[id].noticedAt)
}

// absentPeerWait is how long a leaving member waits for absent members that could take copies.
const absentPeerWait = 10 * time.Second

// mayLeave reports whether a member may go. All its data must have enough copies elsewhere. If absent members do not
// come back soon, as many copies as the present members can hold are enough. The absent ones get theirs later.
func mayLeave(withAll, withPresent RemovalDataRisk, waited time.Duration) bool {
	return withAll.Less.Extents == 0 ||
		(waited >= absentPeerWait && withPresent.Less.Extents == 0 && withPresent.Only.Extents == 0)
}
