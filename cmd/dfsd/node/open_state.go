package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"math"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/crypt"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/writebuffer"
	"dfs/cluster"
	"dfs/cluster/absence"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cluster/lease"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/cluster/voters"
	"dfs/fs/coherence"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/wire"
)

// openState opens the log and the state. It replaces either if it is provably damaged. Any other error ends the start.
func (n *Node) openState() error {
	n.session.id.Store(randomSession())
	n.ownLog = &ownLog{id: n.id, data: n.data, log: n.log, events: &n.events, net: n.net, roster: n.roster,
		hold: n.epochs.hold, quit: n.quit, nonce: rand64()}
	if err := n.ownLog.readLost(); err != nil {
		return err
	}
	if err := n.data.hasRoom(); err != nil {
		return err
	}
	err := n.tryState(n.ca != nil)
	var unusable *unusableState
	if errors.As(err, &unusable) {
		if err = n.rebuildState(unusable.error); err == nil {
			err = n.tryState(true)
		}
	}
	var rot *rottenLog
	if errors.As(err, &rot) {
		if err = n.mendState(func(m *state.Machine) error { return n.ownLog.lose(m, rot.error) }); err == nil {
			err = n.tryState(true)
		}
	}
	if err != nil {
		return err
	}
	last := n.store.group.Tail().Last
	if n.ownLog.lost.Load() {
		last = math.MaxUint64
	}
	return n.upkeep.checkpoints.Open(last)
}

// tryState opens the state and the log as they are on the disk. It may return a *rottenLog or an *unusableState.
func (n *Node) tryState(mayBeEmpty bool) error {
	f, err := n.openMachine()
	switch {
	case errors.Is(err, fault.Corrupt):
		return &unusableState{err}
	case err != nil:
		return n.data.unreadable("state", err)
	case n.store.machine.Applied() == 0 && !mayBeEmpty:
		return &unusableState{errNoState}
	}
	n.openDriver()
	return n.openGroup(f)
}

// keptSegment is the size of the log's segments with Config.LogKeep, because the log is truncated by whole segments.
const keptSegment = 256 << 10

// stateStore stores the replicated state on disk. Above it, a buffer gathers writes.
type stateStore struct {
	*writebuffer.Store
	disk *badger.Store
}

// openState opens the store of the replicated state, which belongs to a peer.
func (d *directory) openState(id *identity.Identity) (*stateStore, error) {
	key := [32]byte(crypt.DatabaseKey(id.LocalKey()))
	disk, err := badger.Open(d.at("state"), badger.Options{
		Log: d.log, Free: func() (int64, error) { return d.left("state") }, Spare: stateReserve,
		Key: &key, Encrypt: id.Encrypts.Load,
	})
	if errors.Is(err, fault.Refused) {
		err = misfits("put the state back that belongs here, or the identity that belongs to it",
			"%s is encrypted with another key than that of peer %s of cluster %s, whose identity is here",
			d.at("state"), id.ID().Short(), id.Cluster)
	}
	if err != nil {
		return nil, err
	}
	return &stateStore{writebuffer.New(disk, writebuffer.Options{}), disk}, nil
}

// openMachine opens the state, and creates the parts that use it. The result follows the state.
func (n *Node) openMachine() (_ *subscriber, err error) {
	if n.state, err = n.data.openState(n.id); err != nil {
		return nil, err
	}
	machine, err := state.New(n.state, state.Options{Parts: stateParts(n.log), Members: n.levels, Log: n.log})
	if err != nil {
		return nil, err
	}
	if err := n.data.checkState(machine); err != nil {
		return nil, err
	}
	n.levels.now = machine
	facts := &stateLog{machine: machine, released: &gate{}, cut: newCutOff(n.mounted.cutOff), session: &n.session}
	n.store = &store{stateLog: facts, leaving: n.leavingErr, log: n.log}
	n.store.reached = newReached(machine.Applied(),
		func(ctx context.Context) (uint64, error) { return n.store.group.ReadIndex(ctx) }, n.epochs.advice)
	n.keys = newRing(n.id, facts)
	n.ownLog.store = facts
	n.recalls = &recalls{self: n.id.ID(), net: n.net, store: n.store, roster: n.roster, mounted: n.mounted}
	n.introductions = &introductions{self: n.id.ID(), net: n.net, store: facts, roster: n.roster}
	n.mounted.id, n.mounted.store, n.mounted.roster = n.id, n.store, n.roster
	mb := n.membership
	mb.id, mb.data, mb.log, mb.store, mb.reached, mb.roster = n.id, n.data, n.log, facts, facts.reached, n.roster
	mb.location, mb.holdings, mb.net = n.location, &holdings{store: n.store, roster: n.roster}, n.net
	mb.heldBack, mb.waitsFor = n.epochs.heldBack, n.ownLog.waitsFor
	mb.early, mb.redone = n.mounted.early.changes, &n.mounted.redone
	e := n.epochs
	e.id, e.net, e.roster, e.store, e.members, e.ownLog = n.id, n.net, n.roster, facts, mb, n.ownLog
	e.unsent = func(r *admin.Rejoin) {
		u := n.mounted.unsent()
		r.UnsentChanges, r.UnsentFiles, r.UnsentUnknown = u.Ops, u.Files, u.Unknown
	}
	n.upkeep = n.newUpkeep()
	n.upkeep.checkpoints = n.newKeeper()
	n.lead = n.newLeadership()
	f := &subscriber{log: n.log, store: n.store, roster: n.roster, members: n.membership, keys: n.keys,
		claims: n.upkeep.claims, mounted: n.mounted, reached: n.store.reached}
	machine.Subscribe(f)
	n.plane, err = newPlaneEnd(planeParts{id: n.id, data: n.data, log: n.log, store: facts, roster: n.roster,
		net: n.net, leading: &n.lead.leading,
		at: func(ctx context.Context, path string, fn func(*meta.Image, meta.Inode) error) error {
			return n.inspector.at(ctx, path, fn) // the inspector is created later
		}})
	if err != nil {
		return nil, err
	}
	machine.Subscribe(n.plane)
	return f, nil
}

// newUpkeep returns the upkeep of a block store that is opened later.
func (n *Node) newUpkeep() *upkeep {
	u := &upkeep{
		id: n.id, data: n.data, log: n.log, events: &n.events, started: &n.started, quit: n.quit,
		checked: n.epochs.countAgain,
		kv:      n.state.disk, store: n.store, reached: n.store.reached, roster: n.roster, net: n.net,
		tellers: newBadReplicaReports(),
	}
	u.claims = &repair.Claims{
		Self:    n.id.ID(),
		View:    n.store.newest,
		Live:    func(ctx context.Context, id blockstore.ID) (blockset.Set, error) { return u.blocks.Live(ctx, id) },
		Propose: n.store.Apply,
		Damaged: u.damaged,
		Elsewhere: func(ctx context.Context, e extent.Extent) bool {
			return elsewhere(u.roster.view(), u.holds)(ctx, e)
		},
	}
	u.claims.Survey()
	return u
}

func (n *Node) newLeadership() *leadership {
	l := &leadership{log: n.log, store: n.store, roster: n.roster, events: &n.events, lapsed: make(chan struct{}, 1)}
	l.members = &memberLeader{id: n.id, log: n.log, store: n.store.stateLog, roster: n.roster, net: n.net,
		holdings: n.membership.holdings, levels: n.levels, voterGrace: cmp.Or(n.cfg.VoterGrace, voters.Grace)}
	l.mounts = &mountLeader{log: n.log, store: n.store, roster: n.roster,
		sessionExpiry: cmp.Or(n.cfg.SessionExpiry, sessionExpiry)}
	l.leads(0, false)
	return l
}

// openDriver creates the coherence driver, which keeps the kernel's caches consistent with the state.
func (n *Node) openDriver() {
	n.mounted.driver = coherence.NewDriver(n.store.machine.Applied(), coherence.Options{
		Session:       n.session.id.Load(),
		Views:         n.store.At,
		Acked:         func(s lease.Seen) { n.store.group.KernelAcked(s) },
		Hurry:         func() { n.store.group.Hurry() },
		AckedPrepared: func(id uint64) { n.store.group.KernelAckedPrepared(id) },
		Rejoin:        func() { n.store.group.Rejoin() },
		Open:          n.mounted.opened,
		Lost:          n.mounted.onLeaseLost,
		Now:           clock.Boot,
		WhenCutOff:    whenCutOff(n.cfg.WhenCutOff),
		CutOffAfter:   n.cfg.CutOff,
		Early:         n.cfg.Mount != "",
		Log:           n.log,
	})
}

// logOptions returns the options that describe the files of the log.
func (n *Node) logOptions() raft.Options {
	o := raft.Options{Self: n.id.ID(), Cluster: n.id.Cluster.String(), Dir: n.data.at("log"), Cipher: n.data.cipher}
	if n.cfg.LogKeep > 0 {
		o.SegmentBytes = keptSegment
	}
	return o
}

// openGroup opens the log.
func (n *Node) openGroup(f *subscriber) error {
	driver, files := n.mounted.driver, n.logOptions()
	group, err := raft.Open(raft.Options{
		Self:      files.Self,
		Cluster:   files.Cluster,
		Dir:       files.Dir,
		Disk:      n.data.stalls.entries,
		Stalls:    n.data.stalls,
		Transport: n.net,
		Machine:   n.upkeep.checkpoints,
		Session:   n.session.id.Load(),
		Mounted:   n.cfg.Mount != "",
		Bootstrap: n.ca != nil,
		Now:       clock.Boot,
		Wall:      time.Now,
		Keep:      n.cfg.LogKeep,

		SegmentBytes: files.SegmentBytes,
		Cipher:       files.Cipher,

		Log:            n.log,
		DiskNearlyFull: n.data.scarce,
		Far:            n.far,
		Lost:           n.ownLog.lost.Load(),
		Readmit:        n.ownLog.ask,
		Members:        n.roster.everyone,
		Readmitted:     n.ownLog.readmitted,
		OnApplied:      f.applied,
		OnPrepared:     f.prepared,
		OnUnprepared:   driver.Unprepared,
		OnReset:        f.reset,
		OnFetched:      driver.CatchingUp,
		OnReleased:     func(s lease.Seen) { driver.Released(s); n.store.released.open(s) },
		OnLease:        driver.Leased,
		OnLeader:       n.lead.leads,
		OnLapse:        n.lead.lapse,
		OnNote:         n.lead.reported,
	})
	switch {
	case errors.Is(err, fault.Corrupt):
		return &rottenLog{err}
	case errors.Is(err, fault.Conflict):
		return &unusableState{err}
	case err != nil:
		return n.data.unreadable("log", err)
	}
	n.store.group, n.membership.group = group, group
	n.house.absences = &absences{
		self: n.id.ID(), log: n.log, store: n.store.stateLog, roster: n.roster, levels: n.store.machine, group: group,
		grace: absence.Grace{
			Vanished: cmp.Or(n.cfg.Grace.Vanished, absence.Default.Vanished),
			Planned:  cmp.Or(n.cfg.Grace.Planned, absence.Default.Planned),
		},
		started: &n.started, leading: &n.lead.leading, events: &n.events,
	}
	*n.auditor = auditor{self: n.id.ID(), log: n.log, store: n.store, levels: n.store.machine, roster: n.roster,
		queue: n.auditor.queue}
	b := n.house.bulletin
	b.self, b.log, b.store, b.levels = n.id.ID(), n.log, n.store.stateLog, n.store.machine
	b.roster, b.events = n.roster, &n.events
	n.caretaker = &caretaker{members: n.membership, absences: n.house.absences,
		holdings: n.membership.holdings, levels: n.store.machine}
	n.net.Prompt(wire.KindRaft, wire.KindLease+15)
	return f.readMembers()
}

// randomSession returns a number that no other session has, and that is not 0.
func randomSession() uint64 { return rand64() | 1 }

func rand64() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.BigEndian.Uint64(b[:])
}

func whenCutOff(text string) coherence.CutOff {
	switch text {
	case "wait":
		return coherence.Wait
	case "read":
		return coherence.Read
	}
	return coherence.Fail
}

// farFrom is the round trip from which a shortcut for proposals saves more time than its two or three messages take.
const farFrom = time.Millisecond

// far reports whether the proposals of a peer take shortcuts.
func (n *Node) far(id cluster.PeerID) bool {
	return n.store.machine.Level() >= level.Shortcuts && n.net.Distance(id) >= farFrom
}
