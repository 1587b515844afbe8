package node

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster"
	"dfs/cluster/absence"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/cluster/suspend"
)

const absenceWithin = 5 * time.Second // limit for what one check has to log

// absences records in the log who is away. As the leader this peer reports the others, and every peer reports itself
// when it ends and when it is back. Package absence makes the decisions.
type absences struct {
	self    cluster.PeerID
	log     *slog.Logger
	store   *stateLog
	roster  *roster
	levels  level.Source
	group   *raft.Group
	grace   absence.Grace
	started *atomic.Bool // set when this peer serves
	leading *atomic.Bool
	events  *events

	ending sync.WaitGroup // waits for leave
	asleep atomic.Int64   // by clock.Boot: until then this peer does not note that it is back
}

var _ suspend.Sleeper = (*absences)(nil)

// suspendWithin is how long a machine may take to fall asleep. Afterwards it is awake, whether or not it says so.
const suspendWithin = time.Minute

// Sleep implements suspend.Sleeper: a suspended machine comes back like one that was stopped.
func (a *absences) Sleep(ctx context.Context) {
	a.asleep.Store(int64(clock.Boot() + suspendWithin))
	ctx, cancel := context.WithTimeout(ctx, absenceWithin)
	defer cancel()
	a.recordPlannedAbsence(ctx)
}

// Wake implements suspend.Sleeper.
func (a *absences) Wake() { a.asleep.Store(0) }

// watchSleep notes suspensions until ctx ends.
func (a *absences) watchSleep(ctx context.Context) error {
	if err := suspend.Watch(ctx, a); err != nil {
		a.log.Info("the others will not be told when this machine is suspended", "err", err)
	}
	return nil
}

// run checks for absent members until ctx ends.
func (a *absences) run(ctx context.Context) error {
	var watch absence.Watch
	var who memberWatch
	tick := clock.NewTicker(choreEvery)
	defer tick.Stop()
	for looked := time.Now(); ; looked = time.Now() {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if time.Since(looked) > stopped || !a.leading.Load() {
			watch.Forget() // this process was stopped and heard nobody, so the next term counts anew
			who = memberWatch{}
		}
		if a.levels.Level() < level.Absences {
			continue
		}
		known, err := a.known()
		if err != nil {
			continue // the state is being fetched
		}
		var facts []state.Fact
		if own := known[a.self]; own.Since != 0 && a.started.Load() && clock.Boot() > time.Duration(a.asleep.Load()) {
			facts = append(facts, absence.Left(a.self, time.Time{}, false))
		}
		if a.leading.Load() {
			facts = append(facts, watch.Look(time.Now(), a.others(known), a.grace)...)
			for _, n := range who.look(a.roster.view().Peers, known) {
				a.events.add(n.kind, n.text)
			}
		}
		a.propose(ctx, facts)
	}
}

func (a *absences) propose(ctx context.Context, facts []state.Fact) {
	ctx, cancel := context.WithTimeout(ctx, absenceWithin)
	defer cancel()
	for _, f := range facts {
		if _, err := a.store.propose(ctx, f); err != nil {
			if ctx.Err() == nil {
				a.log.Warn("cannot record the absence of a member", "err", err)
			}
			return
		}
		if m, ok := f.(state.SetMember); ok {
			who, _ := a.roster.member(m.ID)
			a.log.Warn("a member has been away for long: its copies are made elsewhere", "peer", m.ID.Short(),
				"name", who.Name)
			a.events.add("peer away", who.Name+" has been away for long: its copies are made elsewhere")
		}
	}
}

func (a *absences) known() (known map[cluster.PeerID]state.Absence, err error) {
	err = a.store.facts(func(v state.View) (err error) {
		known, err = v.Absences()
		return err
	})
	return known, err
}

// others returns the other members in the form that package absence needs.
func (a *absences) others(known map[cluster.PeerID]state.Absence) (all []absence.Peer) {
	match := a.group.Status().Match
	for _, p := range a.roster.view().Peers {
		if p.ID != a.self {
			there := p.Seen != cluster.Dead || match[p.ID].Recent
			all = append(all, absence.Peer{ID: p.ID, State: p.State, There: there, Known: known[p.ID]})
		}
	}
	return all
}

// leave tells the others that a person stops this peer. Meanwhile the peer flushes dirty bytes.
func (a *absences) leave() {
	a.ending.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), endWithin)
		defer cancel()
		a.recordPlannedAbsence(ctx)
	})
}

func (a *absences) recordPlannedAbsence(ctx context.Context) {
	if a.levels.Level() < level.Absences {
		return
	}
	f := absence.Left(a.self, time.Now(), true)
	if _, err := a.store.propose(ctx, f); err != nil {
		a.log.Info("cannot tell the others that this peer was stopped", "err", err)
	}
}

// maintain keeps the copies of a member as they are for this time, even if the member is away. 0 ends that.
func (a *absences) maintain(ctx context.Context, p cluster.Peer, last time.Duration) error {
	next := state.Absence{Peer: p.ID}
	if last > 0 {
		next.Until = time.Now().Add(last).UnixNano()
	}
	_, err := a.store.propose(ctx, state.SetAbsence{Mask: state.SetUntil, Absence: next})
	return err
}

// describe adds to each peer what is known of its absence.
func (a *absences) describe(peers []admin.PeerStatus) {
	known, err := a.known()
	if err != nil {
		return
	}
	for i := range peers {
		id, err := cluster.ParsePeerID(peers[i].ID)
		if err != nil {
			continue
		}
		k := known[id]
		if k.Since != 0 {
			since, due := time.Unix(0, k.Since).UTC(), a.grace.Due(k).UTC()
			if m, _ := a.roster.member(id); m.State == cluster.Dead && due.After(time.Now()) {
				due = time.Now().UTC() // maintenance was announced too late, or the leader's grace time is shorter
			}
			peers[i].AwaySince, peers[i].RepairAt = &since, &due
		}
		if k.Until > time.Now().UnixNano() {
			until := time.Unix(0, k.Until).UTC()
			peers[i].MaintenanceUntil = &until
		}
	}
}
