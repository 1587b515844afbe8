// Package planehost is the daemon's side of the control plane. It lies above sched and fs, because tasks ask about
// files and their locks.
package planehost

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/net/peer"
	"dfs/net/wire"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

const (
	ringInterval  = 250 * time.Millisecond // how often the leader looks for expired alarms
	ringTimeout   = 5 * time.Second        // time limit for proposing one Ring op
	ringBatchMax  = 64                     // the most Ring ops that are proposed at a time
	stateAgeMax   = time.Second            // if the local state may be older than this, Ask tries to catch up
	freshTimeout  = 100 * time.Millisecond // how long Ask tries that, if its caller accepts an old answer
	planeConnsMax = 256
	planeTimeout  = 60 * time.Second // the longest wait for an op, or for catching up with the leader
)

// SidecarBackend proposes the sidecar's ops, answers the sidecar's questions
// from this peer's copy of the state, and tells the sidecar when the state has changed.
//
// It also measures the control plane's time limits, such as the lifetime of a session. The state stores each limit as a
// plane.Alarm. When an alarm expires, the SidecarBackend of the leader proposes a plane.Ring op, which acts on the
// expiry.
//
// Finally, SidecarBackend holds the keys and values that this peer stores outside the log (plane.Local).
type SidecarBackend struct {
	Deps
	hub        link.Hub
	local      *plane.Local
	alarmAdded chan struct{} // capacity 1: an alarm was added

	slowestDelay func() time.Duration // the measured delay of the cluster

	startedAt time.Time
	asleep    atomic.Bool // the machine is about to sleep

	localDrains atomic.Int32 // calls of DrainTasks that are not undone yet

	Worker  workerReport
	sidecar *control.Client // this machine's sidecar

	// this member's abilities: as the sidecar says, and as the state has them
	reportedAbilities, recordedAbilities atomic.Uint64
	abilitiesChanged                     chan struct{} // capacity 1: the two may differ

	record recordKeeper

	mu      sync.Mutex
	alarms  map[uint64]controlPlaneTimeout
	freshAt time.Duration // when the local state was last known to be up to date, by clock.Boot
}

// Deps are the parts of a peer that the control plane uses.
type Deps struct {
	ID        *identity.Identity
	Data      *datadir.Dir
	Log       *slog.Logger
	State     *statelog.Client
	Roster    *roster.Roster
	Net       *peer.Net
	Leading   *atomic.Bool
	Mount     Mount
	Mounts    bool // this peer is set up to mount the drive
	NoSidecar bool // it is set up without a control plane
	// At runs a function on the newest state, with the inode at the end of a path.
	At func(ctx context.Context, path string, fn func(*meta.StateView, meta.Inode) error) error
}

// controlPlaneTimeout is a time limit of the control plane. The field startedAt says when this peer began to measure
// it, by clock.Boot.
type controlPlaneTimeout struct {
	plane.Alarm
	startedAt time.Duration
}

var (
	_ link.Daemon      = (*SidecarBackend)(nil)
	_ link.Holder      = (*SidecarBackend)(nil)
	_ link.Rester      = (*SidecarBackend)(nil)
	_ state.Subscriber = (*SidecarBackend)(nil)
)

// New reads the current alarms from the state. It must be called before any log entry is applied, so that no
// change of an alarm is missed.
func New(deps Deps) (*SidecarBackend, error) {
	p := &SidecarBackend{
		Deps:             deps,
		local:            plane.NewLocal(),
		sidecar:          control.NewClient(deps.Data.Path),
		alarmAdded:       make(chan struct{}, 1),
		abilitiesChanged: make(chan struct{}, 1),
		record:           recordKeeper{changed: make(chan struct{}, 1)},
		freshAt:          clock.Boot(),
		slowestDelay:     deps.Net.SlowestDelay,
		startedAt:        time.Now(),
	}
	return p, p.readAlarms()
}

// LocalKey implements link.Holder.
func (p *SidecarBackend) LocalKey() (key [32]byte, encrypts bool) {
	return p.ID.LocalKey(), p.Data.Cipher.Enabled()
}

// Run serves the sidecar and handles expired alarms, until ctx ends. listen works like localrpc.Listen.
func (p *SidecarBackend) Run(ctx context.Context, listen func(dir, name string) (net.Listener, error)) error {
	l, err := listen(p.Data.Path, link.SocketName)
	if err != nil {
		return err
	}

	s := &http.Server{Handler: link.Serve(p), ConnContext: withClientProcess}
	localrpc.LimitServerTo(s, planeConnsMax)
	serveErr := make(chan error, 1)
	go func() { serveErr <- s.Serve(l) }()

	var recorder sync.WaitGroup
	defer recorder.Wait()
	recorder.Go(func() { p.recordAbilities(ctx) })
	recorder.Go(func() { p.keepMachineRecord(ctx) })

	p.ringAlarms(ctx)
	s.Close()
	if err := <-serveErr; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Applied implements state.Subscriber.
func (p *SidecarBackend) Applied(a state.AppliedEntry) {
	p.wakeRecorder()
	for _, c := range a.Changes {
		change, ok := c.What.(*plane.Change)
		if !ok {
			continue
		}
		p.mu.Lock()
		for _, id := range change.Disarmed {
			delete(p.alarms, id)
		}
		for _, alarm := range change.Armed {
			p.alarms[alarm.ID] = controlPlaneTimeout{alarm, clock.Boot()}
			clock.Wake(p.alarmAdded)
		}
		p.mu.Unlock()
		if len(change.Topics) > 0 {
			p.hub.Publish(change.Topics)
		}
	}
}

// Reset implements state.Subscriber.
func (p *SidecarBackend) Reset(uint64) {
	p.wakeRecorder()
	if err := p.readAlarms(); err != nil {
		p.Log.Error("cannot read the control plane's alarms", "err", err)
	}
	p.hub.Publish(nil)
}

// readAlarms reloads the alarms from the state, and restarts their timers.
func (p *SidecarBackend) readAlarms() error {
	r, _ := p.State.Machine.At(0)
	defer r.Close()
	alarms, err := plane.NewView(r).Alarms()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.alarms = map[uint64]controlPlaneTimeout{}
	for _, alarm := range alarms {
		p.alarms[alarm.ID] = controlPlaneTimeout{alarm, clock.Boot()}
		clock.Wake(p.alarmAdded)
	}
	return err
}

// ringAlarms runs until ctx ends. While this peer is the leader, it proposes a Ring op for each alarm that has expired.
func (p *SidecarBackend) ringAlarms(ctx context.Context) {
	for clock.Await(ctx, p.alarmAdded) {
		p.ringWhileArmed(ctx)
	}
}

// ringWhileArmed returns when no alarm is left.
func (p *SidecarBackend) ringWhileArmed(ctx context.Context) {
	lastTick := clock.Boot()
	leadsSince := lastTick
	for range clock.Ticks(ctx, ringInterval) {
		p.mu.Lock()
		noAlarms := len(p.alarms) == 0
		p.mu.Unlock()
		if noAlarms {
			return
		}

		now := clock.Boot()

		// A follower, or a process that was stopped, has received no renewals. Its time as the leader starts anew.
		if !p.Leading.Load() || now-lastTick > stage.StoppedAfter {
			lastTick = now
			leadsSince = now
			continue
		}

		var wg sync.WaitGroup
		for _, a := range p.expiredAlarms(now, now-leadsSince) {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, ringTimeout)
				defer cancel()
				if _, err := p.Propose(ctx, &plane.Ring{ID: a.ID, Stamp: a.Stamp}); err != nil && ctx.Err() == nil {
					p.Log.Warn("expired timer not processed", "err", err)
				}
			})
		}
		wg.Wait()
		lastTick = clock.Boot()
	}
}

// expiredAlarms returns the alarms that have expired, at most ringBatchMax of them, in the order of their ids.
func (p *SidecarBackend) expiredAlarms(now, leadingFor time.Duration) (rings []plane.Alarm) {
	var expired []controlPlaneTimeout
	p.mu.Lock()
	for _, id := range slices.Sorted(maps.Keys(p.alarms)) {
		if a := p.alarms[id]; now-a.startedAt >= time.Duration(a.After) {
			expired = append(expired, a)
		}
	}
	p.mu.Unlock()
	for _, a := range expired {
		if len(rings) < ringBatchMax && !p.awaitsRenewal(a, now, leadingFor) {
			rings = append(rings, a.Alarm)
		}
	}
	return rings
}

// Propose implements link.Daemon.
func (p *SidecarBackend) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if err := plane.Check(op); err != nil {
		return plane.Result{}, err
	}
	if err := p.checkExtend(op); err != nil {
		return plane.Result{}, err
	}
	if plane.Grows(op) {
		if err := p.State.CheckRoom("plane"); err != nil {
			return plane.Result{}, err
		}
	}

	if p.Roster.Role() != cluster.Admin {
		if plane.SubmitsConfidential(op) {
			return plane.Result{}, fault.Advise(fault.New("task submit", fault.Permission,
				"confidential tasks need the role admin, and this machine has the role %s", p.Roster.Role()),
				"the same command on an admin peer")
		}
		plane.Squash(op) // only an admin's tasks may run as root
	}
	if p.State.Machine.Level() < level.Level28 {
		plane.DropFileLimits(op)
		plane.DropEndingDetails(op)
	}

	ctx, cancel := context.WithTimeout(ctx, planeTimeout)
	defer cancel()
	body := plane.Encode(p.adaptToDelay(op))
	for {
		snapshots := p.State.Session.Snapshots.Load()
		_, raw, err := p.State.Group.ProposeApplied(ctx, 0, body)
		var res plane.Result
		if err == nil {
			res, err = plane.ResultOf(raw)
		}
		switch {
		case errors.Is(err, fault.Busy): // the log had no room for op, so op was not applied
			clock.Sleep(ctx, statelog.EntryFullDelay) // if ctx ends, the next proposal fails with the error of ctx
		case errors.Is(err, fault.Ended):
			// This daemon's session has ended, so op will not be applied any more. It is safe to propose op again
			// once a new session has begun, provided that op was not applied earlier. If this peer has installed a
			// Raft snapshot meanwhile, it has skipped some log entries, and cannot tell whether op was among them.
			if p.State.Session.Snapshots.Load() != snapshots {
				return res, fault.New("plane", fault.Timeout,
					"this peer was offline for so long that nobody knows whether it happened")
			}
			if err := p.State.Session.Wait(ctx, p.State); err != nil {
				return res, err
			}
		default:
			return res, roster.RoleChecker{Roster: p.Roster}.Advise(err)
		}
	}
}

// Ask implements link.Daemon.
func (p *SidecarBackend) Ask(ctx context.Context, req plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	var err error
	if fresh {
		err = p.catchUp(ctx)
	} else if p.stateAge() > stateAgeMax {
		catchUpCtx, cancel := context.WithTimeout(ctx, freshTimeout)
		_ = p.catchUp(catchUpCtx) // if this fails, the caller gets an older answer, and learns its age
		cancel()
	}
	if err != nil {
		return plane.Reply{}, 0, err
	}

	if req.What == plane.AskInput {
		in, err := p.describeInput(ctx, req.Name)
		return plane.Reply{Input: in}, 0, err
	}

	age := p.stateAge()
	r, index := p.State.Machine.At(0)
	defer r.Close()
	if index == 0 {
		return plane.Reply{}, 0, statelog.ErrFetching
	}
	if req.What == plane.AskAbilities {
		reply, err := p.abilities(plane.NewView(r))
		return reply, age, err
	}

	reply, err := plane.NewView(r).Answer(req)
	if err == nil && req.What == plane.AskGraph {
		reply.Locks, err = p.fileLocks(r, index)
	}
	if err == nil && req.What == plane.AskWork {
		// Reports travel by gossip, so the state does not have them.
		reply.Reports = p.workerReports()
		err = p.addMachineRecords(plane.NewView(r), reply.Reports)
	}
	return reply, age, err
}

// stateAge returns the time since this peer's copy of the state was last known to be up to date.
func (p *SidecarBackend) stateAge() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return clock.Boot() - p.freshAt
}

// catchUp waits until this peer has applied every log entry that was committed before the call.
func (p *SidecarBackend) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, planeTimeout)
	defer cancel()
	began := clock.Boot()
	index, err := p.State.Group.ReadIndex(ctx)
	if err != nil {
		return err
	}
	if err := p.State.Applied.Wait(ctx, index); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.freshAt = max(p.freshAt, began)
	return nil
}

// Follow implements link.Daemon.
func (p *SidecarBackend) Follow(ctx context.Context, fn func([]string)) error {
	defer p.noteSidecar(ctx)()
	return p.hub.Follow(ctx, fn)
}

// Self implements link.Daemon.
func (p *SidecarBackend) Self() string {
	if m, ok := p.Roster.Member(p.ID.ID()); ok {
		return m.Name
	}
	return p.ID.ID().Short()
}

// Kinds of messages that change or read the keys and values that a peer stores outside the log (plane.Local).
const (
	KindLocalDo  = wire.KindPlane
	KindLocalAsk = wire.KindPlane + 1
)

// peerLocalKVMessage carries an op or a question for a peer's plane.Local, or the answer. Package plane encodes the
// body.
type peerLocalKVMessage struct {
	kind wire.Kind
	body []byte
}

func (k *peerLocalKVMessage) Kind() wire.Kind        { return k.kind }
func (k *peerLocalKVMessage) Append(b []byte) []byte { return append(b, k.body...) }
func (k *peerLocalKVMessage) Decode(b []byte) error  { k.body = b; return nil }

// ProposeAt implements link.Daemon.
func (p *SidecarBackend) ProposeAt(ctx context.Context, peer string, op *plane.Commit) (plane.Result, error) {
	b, err := p.callLocal(ctx, peer, &peerLocalKVMessage{KindLocalDo, plane.Encode(op)})
	if err != nil {
		return plane.Result{}, err
	}
	return plane.DecodeResult(b)
}

// AskAt implements link.Daemon.
func (p *SidecarBackend) AskAt(ctx context.Context, peer string, req plane.Ask) (plane.Reply, error) {
	b, err := p.callLocal(ctx, peer, &peerLocalKVMessage{KindLocalAsk, plane.EncodeAsk(req)})
	if err != nil {
		return plane.Reply{}, err
	}
	return plane.DecodeReply(b)
}

func (p *SidecarBackend) callLocal(ctx context.Context, peer string, m *peerLocalKVMessage) ([]byte, error) {
	to := p.ID.ID()
	if peer != "" {
		member, err := p.Roster.Find("kv", peer)
		if err != nil {
			return nil, err
		}
		to = member.ID
	}
	if to == p.ID.ID() {
		return p.handleLocal(m.kind, m.body)
	}
	reply := &peerLocalKVMessage{kind: m.kind}
	err := p.Net.Call(ctx, to, m, reply)
	return reply.body, err
}

// ServeLocal answers another peer's request to change or read the keys and values in this peer's plane.Local.
func (p *SidecarBackend) ServeLocal(
	_ context.Context, _ cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wire.Message,
	error) {
	b, err := p.handleLocal(kind, body.Fields)
	return &peerLocalKVMessage{kind, b}, err
}

func (p *SidecarBackend) handleLocal(kind wire.Kind, body []byte) ([]byte, error) {
	if kind == KindLocalAsk {
		a, err := plane.DecodeAsk(body)
		if err != nil {
			return nil, err
		}
		reply, err := p.local.Answer(a)
		return plane.EncodeReply(reply), err
	}
	op, err := plane.Decode(body)
	if err != nil {
		return nil, err
	}
	c, ok := op.(*plane.Commit)
	if !ok {
		return nil, fault.New("plane", fault.Unsupported, "a peer's own memory has only keys and values")
	}
	res, err := p.local.Do(c)
	return plane.EncodeResult(res), err
}
