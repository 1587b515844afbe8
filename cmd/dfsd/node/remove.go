package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/state"
)

// A membership ends in one of two ways.
//
// A live peer is first declared Lost. From then on its replicas do not count, so that others are made. Another peer
// gets its vote, and its mount refuses new changes and sends the pending ones. The leader removes the peer once nothing
// depends on it (see removeLeavers), even if the command that asked for it has ended.
//
// A dead peer is removed at once, and its data is copied from other replicas.

const idLeast = 4 // minimal number of characters of an id, because fewer might be meant as a name

// find looks a member up by its name, its id or the beginning of an id. It returns fault.NotExist or fault.Invalid.
func (r *roster) find(op, who string) (cluster.Peer, error) {
	var found []cluster.Peer
	for _, p := range r.view().Peers {
		if p.Name == who {
			return p, nil
		}
		if len(who) >= idLeast && strings.HasPrefix(p.ID.String(), who) {
			found = append(found, p)
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return cluster.Peer{}, fault.Advise(fault.New(op, fault.NotExist, "no member is called %q", who),
			"dfsctl peer list")
	}
	return cluster.Peer{}, fault.Advise(fault.New(op, fault.Invalid, "%q begins %d ids; say more of it", who,
		len(found)), "dfsctl peer list")
}

const lossPaths = 10 // maximum of files listed in a refusal

// RemovePeer implements admin.Node.
func (mb *membership) RemovePeer(ctx context.Context, ask admin.RemoveAsk) (r admin.Removal, err error) {
	const op = "peer remove"
	if err := mb.reached.newest(ctx); err != nil {
		return r, err
	}
	p, err := mb.roster.find(op, ask.Peer)
	if err != nil {
		return r, err
	}
	r.ID, r.Name, r.State = p.ID.String(), p.Name, stateOf(p).String()
	all, there, err := mb.holdings.Without(p.ID)
	if err != nil {
		return r, err
	}
	r.HeldExtents, r.HeldBytes = all.Held.Extents, int64(all.Held.Blocks)*blockstore.Size
	r.LostExtents, r.LostBytes = there.Only.Extents, int64(there.Only.Blocks)*blockstore.Size
	live := p.Seen != cluster.Dead
	if !live && there.Only.Extents > 0 {
		if r.Files, err = mb.holdings.FilesLostWith(p.ID, lossPaths); err != nil {
			return r, err
		}
	}
	switch {
	case ask.Cancel:
		return r, mb.keep(ctx, p)
	case p.ID == mb.id.ID():
		return r, fault.Advise(fault.New(op, fault.Refused, "%s is this peer", p.Name), "dfsd leave --data %s",
			mb.data.path)
	case ask.DryRun:
		return r, nil
	case live && !ask.Yes:
		return r, fault.Advise(fault.New(op, fault.Refused,
			"%s is %s: it would lose its mount and its place in the cluster", p.Name, stateOf(p)),
			"dfsd leave, on %s; or dfsctl peer remove %s --yes", p.Name, p.Name)
	case live:
		err = mb.retire(ctx, p.ID, 0)
	case there.Only.Extents > 0 && !ask.ForceLost:
		return r, mb.refuseLoss(p, all, there, r)
	default:
		mb.log.Warn("a member is removed", "peer", p.ID.Short(), "name", p.Name, "lost extents", there.Only.Extents)
		_, err = mb.store.propose(ctx, state.RemoveMember{ID: p.ID})
		if errors.Is(err, fault.NotExist) { // another request removed it first
			err = nil
		}
	}
	r.Removed = err == nil
	return r, err
}

// refuseLoss lists the data that would be lost with p.
func (mb *membership) refuseLoss(p cluster.Peer, all, there removalEffect, r admin.Removal) error {
	where := "only there"
	if all.Only.Extents < there.Only.Extents {
		where = "only there or on peers that are away too"
	}
	files := strings.Join(r.Files, ", ")
	if len(r.Files) >= lossPaths {
		files += ", ..."
	}
	if files != "" {
		files = ": " + files
	}
	return fault.Advise(fault.New("peer remove", fault.Refused, "%s holds %d extents (%s) that are %s%s",
		p.Name, there.Only.Extents, admin.Bytes(int64(there.Only.Blocks)*blockstore.Size), where, files),
		"bring %s back; or give that up: dfsctl peer remove %s --force-lost", p.Name, p.Name)
}

// Leave implements admin.Node. It copies data that only this peer has, and then ends the peer's membership.
func (mb *membership) Leave(ctx context.Context) error {
	members := mb.roster.view()
	if !othersAcceptData(&members, mb.id.ID()) {
		return fault.Advise(fault.New("leave", fault.Refused, "no other member is there to keep the data"),
			"start another peer; or give the data up: end dfsd, then rm -r %s", mb.data.path)
	}
	if mb.flush != nil && !mb.redone.Load() {
		return fault.Advise(fault.New("leave", fault.Refused,
			"what was done here before dfsd was started is not known to the others yet"),
			"try again in a moment")
	}
	mb.leaving.Store(true) // from now on no program can write data here that would be lost with the membership
	if mb.flush != nil {
		mb.flush(ctx)
	}
	err := mb.retire(ctx, mb.id.ID(), leaveStall)
	mb.leaving.Store(err == nil)
	if err == nil {
		err = mb.data.markLeft()
	}
	return err
}

// leavingErr returns the reason why programs cannot change anything here: this peer leaves, is not ready yet, or
// is a reader.
// Otherwise it returns nil.
func (mb *membership) leavingErr() error {
	if mb.leaving.Load() || mb.declared.Load() {
		return errLeaving
	}
	if err := mb.early(); err != nil {
		return err
	}
	if until := mb.held.Load(); mb.roster.role() == cluster.Reader || until != 0 && int64(clock.Boot()) < until {
		return errReader
	}
	return nil
}

var errLeaving = fault.New("change", fault.ReadOnly,
	"this peer is leaving the drive, which is read-only here until then")

// othersAcceptData reports whether another member than id is present and accepts data.
func othersAcceptData(v *cluster.View, id cluster.PeerID) bool {
	return slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool { return p.ID != id && p.Counts() && p.Available() })
}

// leaveStall is how long a leaving peer waits while nothing is copied.
const leaveStall = time.Minute

// standstill detects work that makes no progress. Its zero value is ready to use.
type standstill struct {
	least uint64
	since time.Time
}

// over reports whether the remaining amount has not decreased for patience. 0 means no limit.
func (s *standstill) over(now time.Time, left uint64, patience time.Duration) bool {
	if s.since.IsZero() || left < s.least {
		s.least, s.since = left, now
	}
	return patience > 0 && now.Sub(s.since) >= patience
}

// retire declares a member Lost and returns when the leader has removed it. If ctx ends before that, or nothing was
// copied for patience (0: no limit), the member stays.
func (mb *membership) retire(ctx context.Context, id cluster.PeerID, patience time.Duration) error {
	if err := mb.declare(ctx, id, cluster.Lost); err != nil {
		return err
	}
	tick := time.NewTicker(choreEvery)
	defer tick.Stop()
	var slow standstill
	for {
		m, ok, err := mb.fact(id)
		switch {
		case id == mb.id.ID() && len(mb.refusers()) > 0:
			return nil // the others closed their links before this peer heard of the removal
		case errors.Is(err, errFetching): // the state is being fetched
		case err != nil:
			return err
		case !ok:
			return nil
		case m.State != cluster.Lost:
			return fault.New("leave", fault.Conflict, "the removal of %s was canceled", m.Name)
		}
		select {
		case <-tick.C:
			if left, _, err := mb.holdings.Without(id); err != nil ||
				!slow.over(time.Now(), left.Less.Extents, patience) {
				continue
			}
		case <-ctx.Done():
		}
		back, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		all, _, err := mb.holdings.Without(id)
		if derr := mb.declare(back, id, cluster.Alive); derr != nil {
			return errors.Join(err, derr)
		}
		if all.Less.Extents > 0 {
			return fault.Advise(fault.New("leave", fault.Refused, "%d extents could not be copied to others in time",
				all.Less.Extents),
				"add a peer or space, then try again")
		}
		return fault.Advise(fault.New("leave", fault.Refused,
			"no other peer could take over its vote, or what was written there, in time"),
			"dfsctl status; try again when all are there")
	}
}

// keep cancels the removal of a member.
func (mb *membership) keep(ctx context.Context, p cluster.Peer) error {
	if p.State != cluster.Lost {
		return fault.New("peer remove", fault.Invalid, "%s is not being removed", p.Name)
	}
	return mb.declare(ctx, p.ID, cluster.Alive)
}

func (mb *membership) declare(ctx context.Context, id cluster.PeerID, s cluster.State) error {
	_, err := mb.store.propose(ctx, state.SetMember{ID: id, Mask: state.SetState, State: s})
	return err
}

// fact returns a member from the local state, if it exists.
func (mb *membership) fact(id cluster.PeerID) (m cluster.Member, ok bool, err error) {
	err = mb.store.facts(func(v state.View) (err error) {
		m, err = v.Member(id)
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return m, false, nil
	}
	return m, err == nil, err
}

// leaveAfter is the minimal time for which a leaving member stays. Mounts log within a second which blocks they have
// placed on it. Until then nobody knows that these blocks are needed.
const leaveAfter = 2 * time.Second

// leavingMember is the leader's record of a leaving member.
type leavingMember struct {
	since time.Time // when the leader learned of it
	index uint64    // index of a state that says so
}

// over reports whether a live member has finished. By its own report it knows that it must leave, so that it refuses
// new changes, and has no pending ones.
func (f leavingMember) over(now time.Time, acked uint64, owes bool) bool {
	return now.Sub(f.since) >= leaveAfter && acked >= f.index && !owes
}

// leavers returns the Lost members that have finished. Dead members need not.
func (l *memberLeader) leavers(now time.Time) (all []cluster.Peer) {
	members := l.roster.view()
	lost := slices.DeleteFunc(members.Peers, func(p cluster.Peer) bool { return p.State != cluster.Lost })
	dead := make([]bool, len(lost))
	for i, p := range lost {
		dead[i] = p.Seen == cluster.Dead && !answers(l.net, p.ID)
	}
	// Read after the members, so that this state includes everything that the members' reports refer to.
	at := l.store.machine.Applied()
	l.mu.Lock()
	defer l.mu.Unlock()
	farewells := map[cluster.PeerID]leavingMember{}
	for i, p := range lost {
		f, known := l.leavingMembers[p.ID]
		if !known {
			f = leavingMember{since: now, index: at}
		}
		farewells[p.ID] = f
		acked, owes := l.acked[p.ID], l.hasUnsent[p.ID]
		if dead[i] {
			acked, owes = f.index, false
		}
		if f.over(now, acked, owes) {
			all = append(all, p)
		}
	}
	l.leavingMembers = farewells
	return all
}

// removeLeavers removes the Lost members on which nothing depends any more. Only the leader calls it.
func (l *memberLeader) removeLeavers(ctx context.Context) error {
	leavers := l.leavers(time.Now())
	if len(leavers) == 0 {
		return nil
	}
	if err := l.store.reached.newest(ctx); err != nil { // includes the changes that they have sent
		return err
	}
	st := l.store.group.Status()
	for _, p := range leavers {
		if slices.Contains(st.Voters, p.ID) || st.Joint {
			continue
		}
		all, there, err := l.holdings.Without(p.ID)
		if err != nil {
			return err
		}
		if !released(all, there, l.leavesFor(p.ID, time.Now())) {
			continue
		}
		l.log.Info("a member leaves", "peer", p.ID.Short(), "name", p.Name)
		if _, err := l.store.propose(ctx, state.RemoveMember{ID: p.ID}); err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
	}
	return nil
}

// leavesFor returns for how long this leader has known that a member is leaving.
func (l *memberLeader) leavesFor(id cluster.PeerID, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now.Sub(l.leavingMembers[id].since)
}

// waitForSilent is how long a leaving member waits for absent members that could take copies.
const waitForSilent = 10 * time.Second

// released reports whether a member may go. All its data must have enough copies elsewhere. If absent members do not
// come back soon, as many copies as the present members can hold are enough. The absent ones get theirs later.
func released(all, there removalEffect, waited time.Duration) bool {
	return all.Less.Extents == 0 || waited >= waitForSilent && there.Less.Extents == 0 && there.Only.Extents == 0
}
