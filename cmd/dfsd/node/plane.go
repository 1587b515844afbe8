package node

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/state"
	"dfs/net/wire"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

const (
	ringEvery     = 250 * time.Millisecond
	ringWithin    = 5 * time.Second
	ringAtOnce    = 64                     // maximum of alarms proposed in one round
	freshEnough   = time.Second            // a state of this age needs no check with the leader
	freshWithin   = 100 * time.Millisecond // how long a request that accepts an old answer waits for a newer one
	entryFull     = 5 * time.Millisecond   // pause before an op that did not fit into an entry is proposed again
	planeConns    = 256
	planePatience = 60 * time.Second // time limit for ops and requests without their own
)

// planeEnd is the daemon's side of the control plane. It proposes the sidecar's ops, answers the sidecar's questions
// from the local replica, and reports changes. On the leader it also proposes Ring for expired alarms. It stores this
// peer's own keys and values (plane.Local).
type planeEnd struct {
	n     *Node
	hub   link.Hub
	local *plane.Local

	worker workerHint
	near   *control.Client // this machine's sidecar

	mu     sync.Mutex
	alarms map[uint64]alarm
	fresh  time.Duration // when this replica was last up to date, by clock.Boot
}

// alarm is an alarm of the control plane, with the time since when this peer has known it.
type alarm struct {
	plane.Alarm
	since time.Duration
}

var (
	_ link.Daemon      = (*planeEnd)(nil)
	_ link.Holder      = (*planeEnd)(nil)
	_ state.Subscriber = (*planeEnd)(nil)
)

// newPlaneEnd must be called before any entry is applied.
func newPlaneEnd(n *Node) (*planeEnd, error) {
	p := &planeEnd{n: n, local: plane.NewLocal(), near: control.NewClient(n.cfg.Data), fresh: clock.Boot()}
	return p, p.readAlarms()
}

// LocalKey implements link.Holder.
func (p *planeEnd) LocalKey() (key [32]byte, encrypts bool) {
	return p.n.id.LocalKey(), p.n.data.cipher.On()
}

// Run serves the sidecar and handles expired alarms, until ctx ends.
func (p *planeEnd) Run(ctx context.Context) error {
	l, err := admin.Listen(p.n.cfg.Data, link.SocketName)
	if err != nil {
		return err
	}
	s := &http.Server{Handler: link.Serve(p)}
	admin.BoundTo(s, planeConns)
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(l) }()
	p.ringAll(ctx)
	s.Close()
	if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Applied implements state.Subscriber.
func (p *planeEnd) Applied(a state.Applied) {
	for _, c := range a.Changes {
		what, ok := c.What.(*plane.Change)
		if !ok {
			continue
		}
		p.mu.Lock()
		for _, id := range what.Disarmed {
			delete(p.alarms, id)
		}
		for _, x := range what.Armed {
			p.alarms[x.ID] = alarm{x, clock.Boot()}
		}
		p.mu.Unlock()
		if len(what.Topics) > 0 {
			p.hub.Publish(what.Topics)
		}
	}
}

// Reset implements state.Subscriber.
func (p *planeEnd) Reset(uint64) {
	if err := p.readAlarms(); err != nil {
		p.n.log.Error("cannot read the control plane's alarms", "err", err)
	}
	p.hub.Publish(nil)
}

// readAlarms reloads the alarms from the state, and restarts their timers.
func (p *planeEnd) readAlarms() error {
	r, _ := p.n.store.machine.At(0)
	defer r.Close()
	all, err := plane.NewView(r).Alarms()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.alarms = map[uint64]alarm{}
	for _, x := range all {
		p.alarms[x.ID] = alarm{x, clock.Boot()}
	}
	return err
}

// ringAll rings the expired alarms while this peer leads.
func (p *planeEnd) ringAll(ctx context.Context) {
	tick := clock.NewTicker(ringEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if !p.n.lead.leading.Load() {
			continue
		}
		var wg sync.WaitGroup
		for _, a := range p.over(clock.Boot()) {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, ringWithin)
				defer cancel()
				if _, err := p.Propose(ctx, &plane.Ring{ID: a.ID, Stamp: a.Stamp}); err != nil && ctx.Err() == nil {
					p.n.log.Warn("expired timer not processed", "err", err)
				}
			})
		}
		wg.Wait()
	}
}

// over returns the expired alarms, the oldest first.
func (p *planeEnd) over(now time.Duration) (rings []plane.Alarm) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(p.alarms)) {
		if a := p.alarms[id]; now-a.since >= time.Duration(a.After) && len(rings) < ringAtOnce {
			rings = append(rings, a.Alarm)
		}
	}
	return rings
}

// Propose implements link.Daemon.
func (p *planeEnd) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if err := plane.Check(op); err != nil {
		return plane.Result{}, err
	}
	if p.n.store.cramped.Load() && plane.Grows(op) {
		return plane.Result{}, fault.New("plane", fault.NoSpace,
			"the disks of log and state are nearly full: delete something")
	}
	if p.n.roster.role() != cluster.Admin {
		plane.Squash(op)
	}
	ctx, cancel := context.WithTimeout(ctx, planePatience)
	defer cancel()
	body := plane.Encode(op)
	for {
		skips := p.n.session.skips.Load()
		_, raw, err := p.n.store.group.ProposeApplied(ctx, 0, body)
		var res plane.Result
		if err == nil {
			res, err = plane.ResultOf(raw)
		}
		switch {
		case errors.Is(err, fault.Busy): // the entry was full
			clock.Sleep(ctx, entryFull) // if ctx has ended, the next attempt returns its error
		case errors.Is(err, fault.Ended): // this daemon's session has ended, and a new one begins
			if p.n.session.skips.Load() != skips {
				return res, fault.New("plane", fault.Timeout,
					"this peer was away for so long that nobody knows whether it happened")
			}
			if err := p.n.session.wait(ctx, p.n.store); err != nil {
				return res, err
			}
		default:
			return res, roles{p.n.roster}.advise(err)
		}
	}
}

// Ask implements link.Daemon.
func (p *planeEnd) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	var err error
	if fresh {
		err = p.catchUp(ctx)
	} else if p.age() > freshEnough {
		short, cancel := context.WithTimeout(ctx, freshWithin)
		_ = p.catchUp(short) // after an error, the old state is answered together with its age
		cancel()
	}
	if err != nil {
		return plane.Reply{}, 0, err
	}
	if a.What == plane.AskInput {
		in, err := p.input(ctx, a.Name)
		return plane.Reply{Input: in}, 0, err
	}
	age := p.age()
	r, at := p.n.store.machine.At(0)
	defer r.Close()
	if at == 0 {
		return plane.Reply{}, 0, errFetching
	}
	reply, err := plane.NewView(r).Answer(a)
	if err == nil && a.What == plane.AskGraph {
		reply.Locks, err = p.fileLocks(r, at)
	}
	if a.What == plane.AskWork {
		reply.Reports = p.workers()
	}
	return reply, age, err
}

// age returns the maximal age of this replica's state.
func (p *planeEnd) age() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return clock.Boot() - p.fresh
}

// catchUp returns when this replica includes everything that was committed before the call.
func (p *planeEnd) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, planePatience)
	defer cancel()
	began := clock.Boot()
	index, err := p.n.store.group.ReadIndex(ctx)
	if err != nil {
		return err
	}
	if err := p.n.store.reached.wait(ctx, index); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fresh = max(p.fresh, began)
	return nil
}

// Follow implements link.Daemon.
func (p *planeEnd) Follow(ctx context.Context, fn func([]string)) error { return p.hub.Follow(ctx, fn) }

// Self implements link.Daemon.
func (p *planeEnd) Self() string {
	if m, ok := p.n.roster.member(p.n.id.ID()); ok {
		return m.Name
	}
	return p.n.id.ID().Short()
}

// Messages for a peer's own memory.
const (
	kindLocalDo  = wire.KindPlane
	kindLocalAsk = wire.KindPlane + 1
)

// localMessage is an op or a request for a peer's own memory, or its answer, in the encoding of package plane.
type localMessage struct {
	kind wire.Kind
	body []byte
}

func (m *localMessage) Kind() wire.Kind        { return m.kind }
func (m *localMessage) Append(b []byte) []byte { return append(b, m.body...) }
func (m *localMessage) Decode(b []byte) error  { m.body = b; return nil }

// ProposeAt implements link.Daemon.
func (p *planeEnd) ProposeAt(ctx context.Context, peer string, op *plane.Commit) (plane.Result, error) {
	b, err := p.callLocal(ctx, peer, &localMessage{kindLocalDo, plane.Encode(op)})
	if err != nil {
		return plane.Result{}, err
	}
	return plane.DecodeResult(b)
}

// AskAt implements link.Daemon.
func (p *planeEnd) AskAt(ctx context.Context, peer string, a plane.Ask) (plane.Reply, error) {
	b, err := p.callLocal(ctx, peer, &localMessage{kindLocalAsk, plane.EncodeAsk(a)})
	if err != nil {
		return plane.Reply{}, err
	}
	return plane.DecodeReply(b)
}

func (p *planeEnd) callLocal(ctx context.Context, peer string, m *localMessage) ([]byte, error) {
	to := p.n.id.ID()
	if peer != "" {
		who, err := p.n.member("kv", peer)
		if err != nil {
			return nil, err
		}
		to = who.ID
	}
	if to == p.n.id.ID() {
		return p.doLocal(m.kind, m.body)
	}
	reply := &localMessage{kind: m.kind}
	err := p.n.net.Call(ctx, to, m, reply)
	return reply.body, err
}

// serveLocal answers requests of other peers.
func (p *planeEnd) serveLocal(_ context.Context, _ cluster.PeerID, kind wire.Kind, body wire.Body) (wire.Message,
	error) {
	b, err := p.doLocal(kind, body.Fields)
	return &localMessage{kind, b}, err
}

func (p *planeEnd) doLocal(kind wire.Kind, body []byte) ([]byte, error) {
	if kind == kindLocalAsk {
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
