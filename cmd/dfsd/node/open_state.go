package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"dfs/cluster/absence"
	"dfs/cluster/admin"
	"dfs/cluster/job"
	"dfs/cluster/lease"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/raft"
	"dfs/cluster/recovery"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/cluster/voters"
	"dfs/cmd/dfsd/planehost"
	"dfs/fs/coherence"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/upkeep"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// openState opens the log and the state. It replaces either if it is provably damaged. Any other error ends the start.
func (n *Node) openState() error {
	n.session.ID.Store(statelog.RandomSession())
	n.ownLog = &recovery.OwnLog{ID: n.id, Data: n.data, Log: n.log, Events: &n.events, Net: n.net, Roster: n.roster,
		Hold: n.epochs.Hold, Quit: n.Quit, Nonce: statelog.Random()}
	if err := n.ownLog.ReadLost(); err != nil {
		return err
	}
	if err := n.data.HasRoom(); err != nil {
		return err
	}
	err := n.tryState(n.ca != nil)
	var unusable *unusableState
	if errors.As(err, &unusable) {
		if err = n.rebuildState(unusable.error); err == nil {
			err = n.tryState(true)
		}
	}
	var rot *recovery.RottenLog
	if errors.As(err, &rot) {
		if err = n.mendState(func(m *state.Machine) error { return n.ownLog.Lose(m, rot.Err) }); err == nil {
			err = n.tryState(true)
		}
	}
	if err != nil {
		return err
	}
	if err := n.epochs.OpenHistories(); err != nil {
		return err
	}
	last := n.store.Group.Tail().Last
	if n.ownLog.Lost.Load() {
		last = math.MaxUint64
	}
	return n.upkeep.Checkpoints.Open(last)
}

// tryState opens the state and the log as they are on the disk. It may return a *RottenLog or an *unusableState.
func (n *Node) tryState(mayBeEmpty bool) error {
	f, err := n.openMachine()
	switch {
	case errors.Is(err, fault.Corrupt):
		return &unusableState{err}
	case err != nil:
		return n.data.Unreadable("state", err)
	case n.store.Machine.Applied() == 0 && !mayBeEmpty:
		return &unusableState{errNoState}
	}
	n.openDriver()
	return n.openGroup(f)
}

// keptSegment is the size of the log's segments with Config.LogKeep, because the log is truncated by whole segments.
const keptSegment = 256 << 10

// openMachine opens the state, and creates the parts that use it. The result follows the state.
func (n *Node) openMachine() (_ *drive.Subscriber, err error) {
	if n.state, err = n.data.OpenState(n.id); err != nil {
		return nil, err
	}
	machine, err := state.New(n.state, state.Options{Parts: stateParts(n.log), Members: n.levels, Log: n.log})
	if err != nil {
		return nil, err
	}
	if err := n.data.CheckState(machine); err != nil {
		return nil, err
	}
	n.levels.Now = machine
	facts := &statelog.Client{Machine: machine, Releases: &statelog.Releases{},
		CutOff: statelog.NewCutOff(n.mounted.CutOff), Session: &n.session}
	n.store = &drive.Store{Client: facts, Leaving: n.LeavingErr, Log: n.log}
	n.store.Applied = statelog.NewApplied(machine.Applied(),
		func(ctx context.Context) (uint64, error) { return n.store.Group.ReadIndex(ctx) }, n.epochs.Advice)
	n.store.Applied.Stretch, n.mounted.Slow = n.net.Stretch, n.net.Slow
	n.keys = member.NewRing(n.id, facts)
	n.ownLog.State = facts
	n.recalls = &drive.Recalls{Self: n.id.ID(), Net: n.net, Store: n.store, Roster: n.roster, Mounted: n.mounted}
	n.introductions = &member.Introductions{Self: n.id.ID(), Net: n.net, State: facts, Roster: n.roster}
	n.mounted.ID, n.mounted.Store, n.mounted.Roster = n.id, n.store, n.roster
	mb := n.Membership
	mb.ID, mb.Data, mb.Log, mb.State, mb.Applied, mb.Roster = n.id, n.data, n.log, facts, facts.Applied, n.roster
	mb.Location, mb.Holdings, mb.Net = n.location, &drive.Holdings{Store: n.store, Roster: n.roster}, n.net
	mb.HeldBack, mb.WaitsFor = n.epochs.HeldBack, n.ownLog.WaitsFor
	mb.Early, mb.Redone = n.mounted.Early.Changes, &n.mounted.Redone
	e := n.epochs
	e.ID, e.Net, e.Roster, e.State, e.Members, e.OwnLog = n.id, n.net, n.roster, facts, mb, n.ownLog
	e.Unsent = func(r *admin.Rejoin) {
		u := n.mounted.Unsent()
		r.UnsentChanges, r.UnsentFiles, r.UnsentUnknown = u.Ops, u.Files, u.Unknown
	}
	n.upkeep = &upkeep.Upkeep{
		ID: n.id, Data: n.data, Log: n.log, Events: &n.events, Started: &n.started, Quit: n.Quit,
		Checked: n.epochs.CountAgain, KV: n.state.Disk, Store: n.store, Roster: n.roster, Net: n.net,
		Mount: n.mounted, TasksMark: link.EncryptedFile, SweepEvery: n.cfg.SweepEvery,
	}
	n.upkeep.Init()
	n.upkeep.Checkpoints = n.newKeeper()
	n.lead = n.newLeadership()
	f := &drive.Subscriber{Log: n.log, Store: n.store, Roster: n.roster, Members: n.Membership, Keys: n.keys,
		Claims: n.upkeep.Claims, Mounted: n.mounted, Reached: n.store.Applied}
	machine.Subscribe(f)
	n.store.Recent.Reset(machine.Applied())
	machine.Subscribe(&n.store.Recent)
	machine.Subscribe(&n.store.Touched)
	n.plane, err = planehost.New(planehost.Parts{ID: n.id, Data: n.data, Log: n.log, State: facts, Roster: n.roster,
		Net: n.net, Leading: &n.lead.leading,
		At: func(ctx context.Context, path string, fn func(*meta.Image, meta.Inode) error) error {
			return n.Inspector.At(ctx, path, fn) // the inspector is created later
		}})
	if err != nil {
		return nil, err
	}
	machine.Subscribe(n.plane)
	return f, nil
}

func (n *Node) newLeadership() *leadership {
	l := &leadership{log: n.log, lapsed: make(chan struct{}, 1)}
	l.jobs = &job.Runner{Levels: n.store.Machine, Serving: n.started.Load, Log: n.log, Index: func() uint64 {
		v := n.store.Image(0)
		defer v.Close()
		return v.Index()
	}}
	l.members = &member.Leader{ID: n.id, Log: n.log, State: n.store.Client, Roster: n.roster, Net: n.net,
		Holdings: n.Membership.Holdings, Levels: n.levels, VoterGrace: cmp.Or(n.cfg.VoterGrace, voters.Grace)}
	l.mounts = &drive.Leader{Log: n.log, Store: n.store, Roster: n.roster,
		SessionExpiry: cmp.Or(n.cfg.SessionExpiry, drive.SessionExpiry), Stretch: n.net.Stretch}
	l.leads(0, false)
	return l
}

// openDriver creates the coherence driver, which keeps the kernel's caches consistent with the state.
func (n *Node) openDriver() {
	n.mounted.Driver = coherence.NewDriver(n.store.Machine.Applied(), coherence.Options{
		Session:       n.session.ID.Load(),
		Views:         n.store.At,
		Acked:         func(s lease.Seen) { n.store.Group.KernelAcked(s) },
		Hurry:         func() { n.store.Group.Hurry() },
		AckedPrepared: func(id uint64) { n.store.Group.KernelAckedPrepared(id) },
		Rejoin:        func() { n.store.Group.Rejoin() },
		Rest:          func() { n.store.Group.Rest() },
		RestAfter:     n.cfg.RestAfter,
		Unused:        n.mounted.Unused,
		Open:          n.mounted.Opened,
		Lost:          n.mounted.OnLeaseLost,
		Now:           clock.Boot,
		WhenCutOff:    drive.WhenCutOff(n.cfg.WhenCutOff),
		CutOffAfter:   n.cfg.CutOff,
		Stretch:       n.net.Stretch,
		Early:         n.cfg.Mount != "",
		Log:           n.log,
	})
}

// logOptions returns the options that describe the files of the log.
func (n *Node) logOptions() raft.Options {
	o := raft.Options{Self: n.id.ID(), Cluster: n.id.Cluster.String(), Dir: n.data.At("log"), Cipher: n.data.Cipher}
	if n.cfg.LogKeep > 0 {
		o.SegmentBytes = keptSegment
	}
	return o
}

// openGroup opens the log.
func (n *Node) openGroup(f *drive.Subscriber) error {
	driver, files := n.mounted.Driver, n.logOptions()
	group, err := raft.Open(raft.Options{
		Self:      files.Self,
		Cluster:   files.Cluster,
		Dir:       files.Dir,
		Disk:      n.data.Stalls.Entries,
		Stalls:    n.data.Stalls,
		Transport: n.net,
		Machine:   n.upkeep.Checkpoints,
		Session:   n.session.ID.Load(),
		Mounted:   n.cfg.Mount != "",
		Bootstrap: n.ca != nil,
		Now:       clock.Boot,
		Wall:      n.cfg.Machine.Now,
		Keep:      n.cfg.LogKeep,

		SegmentBytes: files.SegmentBytes,
		Cipher:       files.Cipher,

		Log:            n.log,
		DiskNearlyFull: n.data.Scarce,
		Far:            n.far,
		Ahead:          func(id cluster.PeerID) bool { return n.epochs.Histories.Ahead(id) },
		Delays:         delays{n.net, n.store.Machine},
		Rests:          drive.Rests{Levels: n.store.Machine, After: cmp.Or(n.cfg.RestAfter, coherence.RestAfter)},
		Lost:           n.ownLog.Lost.Load(),
		Readmit:        n.ownLog.Ask,
		Members:        n.roster.Everyone,
		Readmitted:     n.ownLog.Readmitted,
		OnApplied:      f.OnApplied,
		OnPrepared:     f.OnPrepared,
		OnUnprepared:   driver.Unprepared,
		OnReset:        f.OnReset,
		OnFetched:      driver.CatchingUp,
		OnReleased:     func(s lease.Seen) { driver.Released(s); n.store.Releases.Open(s) },
		OnLease:        driver.Leased,
		OnLeader:       n.lead.leads,
		OnLapse:        n.lead.lapse,
		OnNote:         n.lead.reported,
	})
	switch {
	case errors.Is(err, fault.Corrupt):
		return &recovery.RottenLog{Err: err}
	case errors.Is(err, fault.Conflict):
		return &unusableState{err}
	case err != nil:
		return n.data.Unreadable("log", err)
	}
	n.store.Group, n.Membership.Group = group, group
	n.absences = &member.Absences{
		Self: n.id.ID(), Log: n.log, State: n.store.Client, Roster: n.roster, Levels: n.store.Machine, Group: group,
		Grace: absence.Grace{
			Vanished: cmp.Or(n.cfg.Grace.Vanished, absence.Default.Vanished),
			Planned:  cmp.Or(n.cfg.Grace.Planned, absence.Default.Planned),
		},
		Started: &n.started, Leading: &n.lead.leading, Events: &n.events,
	}
	a := n.Auditor
	a.Self, a.Log, a.Store, a.Levels, a.Roster = n.id.ID(), n.log, n.store, n.store.Machine, n.roster
	b := n.sharer
	b.Self, b.Log, b.State, b.Levels = n.id.ID(), n.log, n.store.Client, n.store.Machine
	b.Roster, b.Events = n.roster, &n.events
	n.Maintenance = &member.Maintenance{Members: n.Membership, Absences: n.absences,
		Holdings: n.Membership.Holdings, Levels: n.store.Machine}
	n.net.Prompt(wire.KindRaft, wire.KindLease+15)
	return f.ReadMembers()
}

// farFrom is the round trip from which a shortcut for proposals saves more time than its two or three messages take.
const farFrom = time.Millisecond

// far reports whether the proposals of a peer take shortcuts.
func (n *Node) far(id cluster.PeerID) bool {
	return n.store.Machine.Level() >= level.Shortcuts && n.net.Distance(id) >= farFrom
}

// delays implements raft.Delays.
type delays struct {
	*peer.Net
	levels level.Source
}

func (d delays) LongLeases() bool { return d.levels.Level() >= level.Safety }

// stateParts returns the parts of the state that follow the log, besides the facts.
func stateParts(log *slog.Logger) map[byte]state.Part {
	return map[byte]state.Part{state.TagMeta: meta.Part{}, state.TagPlane: plane.Part{Log: log}}
}

// StateParts returns the parts of the replicated state, for a program that applies the log of a stopped peer.
func StateParts() map[byte]state.Part { return stateParts(slog.New(slog.DiscardHandler)) }
