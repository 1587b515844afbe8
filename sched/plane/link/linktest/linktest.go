// Package linktest has the state of the control plane and its peers in memory, for tests of the parts beside a daemon.
// Proposals are applied at once. Peers can be cut off, answers can be lost, and alarms ring by the clock of the test
// (see testing/synctest).
package linktest

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

const ringInterval = 250 * time.Millisecond

// Cluster is the state with its peers. Safe for concurrent use.
type Cluster struct {
	t testing.TB

	mu      sync.Mutex
	machine *state.Machine
	inputs  map[string]plane.Input
	index   uint64
	peers   map[string]*Peer
	alarms  map[uint64]armedAlarm
}

type armedAlarm struct {
	plane.Alarm
	since time.Time
}

// New makes a cluster at the newest level, without peers.
func New(t testing.TB) *Cluster {
	c := &Cluster{t: t, peers: map[string]*Peer{}, inputs: map[string]plane.Input{}, alarms: map[uint64]armedAlarm{}}
	m, err := state.New(mem.New(), state.Options{Parts: map[byte]state.SubStateMachine{state.TagPlane: plane.Part{}}})
	if err != nil {
		t.Fatal(err)
	}
	c.machine = m
	m.Subscribe(c)

	key := make(ed25519.PublicKey, ed25519.PublicKeySize)
	proposer := cluster.Member{ID: cluster.IDOf(key), Key: key, Name: "proposer"} // of the ops of all peers
	for _, fact := range []state.ClusterFactOp{
		state.OpenSession{Peer: proposer.ID},
		state.Genesis{First: proposer},
		state.RaiseFormatLevel{Level: level.Newest},
	} {
		if _, err := c.apply(state.Encode(fact)); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func (c *Cluster) apply(body []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	results, err := c.machine.Apply(c.index,
		[]raft.Proposal{{Session: 1, Seq: c.index, Low: c.index, Time: time.Now().UnixNano(), Body: body}})
	if err != nil {
		return nil, err
	}
	c.machine.SetFloor(c.index)
	return results[0], nil
}

// Applied implements state.Subscriber. It is called with mu held.
func (c *Cluster) Applied(a state.AppliedEntry) {
	for _, change := range a.Changes {
		planeChange, ok := change.What.(*plane.Change)
		if !ok {
			continue
		}
		for _, id := range planeChange.Disarmed {
			delete(c.alarms, id)
		}
		for _, a := range planeChange.Armed {
			c.alarms[a.ID] = armedAlarm{a, time.Now()}
		}
		for _, p := range c.peers {
			if len(planeChange.Topics) > 0 && !p.cutOff {
				p.hub.Publish(planeChange.Topics)
			}
		}
	}
}

// Reset implements state.Subscriber.
func (*Cluster) Reset(uint64) {}

// RunAlarms rings alarms until ctx ends.
func (c *Cluster) RunAlarms(ctx context.Context) {
	tick := time.NewTicker(ringInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			for _, a := range c.dueAlarms(now) {
				if _, err := c.apply(plane.Encode(&plane.Ring{ID: a.ID, Stamp: a.Stamp})); err != nil {
					c.t.Error(err)
				}
			}
		}
	}
}

func (c *Cluster) dueAlarms(now time.Time) (due []plane.Alarm) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(c.alarms)) {
		if a := c.alarms[id]; now.Sub(a.since) >= time.Duration(a.After) {
			due = append(due, a.Alarm)
		}
	}
	return due
}

// AddInput adds a file of the drive for tasks that have it as an input.
func (c *Cluster) AddInput(path string, in plane.Input) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inputs[path] = in
}

// input answers plane.AskInput.
func (c *Cluster) input(path string) (r plane.Reply, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in, exists := c.inputs[path]
	if !exists {
		err = fault.New("path", fault.NotExist, "%q", path)
	}
	return plane.Reply{Input: in}, err
}

// Peer returns the peer with a name, and makes it if it is new.
func (c *Cluster) Peer(name string) *Peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.peers[name] == nil {
		c.peers[name] = &Peer{cluster: c, name: name, local: plane.NewLocal()}
	}
	return c.peers[name]
}

// Peer is a daemon as its sidecar sees it.
type Peer struct {
	cluster *Cluster
	name    string
	hub     link.Hub
	local   *plane.Local

	// RelayHandler answers the questions of other sidecars to this peer's; nil: there is no sidecar.
	RelayHandler func(ctx context.Context, verb string, ask []byte) ([]byte, error)

	// Guarded by the cluster's mu.
	cutOff        bool
	draining      bool
	answersToLose int
	report        plane.Report
	reportedAt    time.Time
	idle          bool
}

var _ link.Daemon = (*Peer)(nil)

// Cut cuts the peer off, or reconnects it.
func (p *Peer) Cut(off bool) {
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	p.cutOff = off
	if !off {
		p.hub.Publish(nil)
	}
}

// Drain begins or ends the draining of the peer.
func (p *Peer) Drain(on bool) {
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	p.draining = on
}

// LoseAnswers carries out that many proposals without an answer.
func (p *Peer) LoseAnswers(answers int) {
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	p.answersToLose = answers
}

// checkReachable returns an error if the peer cannot reach the cluster.
func (p *Peer) checkReachable(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return fault.WrapKind("log", fault.Timeout, err)
	}
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	if p.cutOff {
		return fault.New("log", fault.Unreachable, "%s is cut off", p.name)
	}
	return nil
}

// Propose implements link.Daemon.
func (p *Peer) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if err := cmp.Or(p.checkReachable(ctx), plane.Check(op)); err != nil {
		return plane.Result{}, err
	}

	body := plane.Encode(op)
	if len(body) > raft.BodyMax {
		return plane.Result{}, fault.New("log", fault.TooBig, "an op of %d bytes", len(body))
	}
	raw, err := p.cluster.apply(body)
	if err != nil {
		return plane.Result{}, err
	}

	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	if p.answersToLose > 0 {
		p.answersToLose--
		return plane.Result{}, fault.New("log", fault.Unreachable, "the answer is lost")
	}
	return plane.ResultOf(raw)
}

// Ask implements link.Daemon. A peer that is cut off still answers questions that need not be fresh.
func (p *Peer) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	if err := p.checkReachable(ctx); err != nil && fresh {
		return plane.Reply{}, 0, err
	}
	if a.What == plane.AskInput {
		r, err := p.cluster.input(a.Name)
		return r, 0, err
	}
	if a.What == plane.AskAbilities {
		return plane.Reply{Reports: p.cluster.reports()}, 0, nil
	}

	r, _ := p.cluster.machine.At(0)
	defer r.Close()
	reply, err := plane.NewView(r).Answer(a)
	if a.What == plane.AskWork {
		reply.Reports = p.cluster.reports()
	}
	return reply, 0, err
}

func (c *Cluster) reports() (reports []plane.Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(c.peers)) {
		p := c.peers[name]
		report := p.report
		report.Peer = name
		report.Available = !p.cutOff &&
			(p.idle || (!p.reportedAt.IsZero() && time.Since(p.reportedAt) < link.ReportTTL))
		if p.draining {
			report.Available = false
			report.Capacity = 0
		}
		reports = append(reports, report)
	}
	return reports
}

// ReportCapacity implements link.Daemon.
func (p *Peer) ReportCapacity(_ context.Context, report plane.Report) error {
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	p.report = report
	p.reportedAt = time.Now()
	return nil
}

// ReportWhileIdle implements link.Rester. It returns only when ctx ends.
func (p *Peer) ReportWhileIdle(ctx context.Context, report plane.Report) error {
	setIdle := func(idle bool) {
		p.cluster.mu.Lock()
		defer p.cluster.mu.Unlock()
		p.report = report
		p.reportedAt = time.Now()
		p.idle = idle
	}
	setIdle(true)
	<-ctx.Done()
	setIdle(false)
	return nil
}

// Relay implements link.Daemon.
func (p *Peer) Relay(ctx context.Context, peer, verb string, ask []byte) ([]byte, error) {
	target := p
	if peer != "" && peer != p.name {
		target = p.cluster.Peer(peer)
	}
	if err := cmp.Or(p.checkReachable(ctx), target.checkReachable(ctx)); err != nil {
		return nil, err
	}
	if target.RelayHandler == nil {
		return nil, fault.New("relay", fault.Unreachable, "no control plane runs on %s", peer)
	}
	return target.RelayHandler(ctx, verb, ask)
}

// Follow implements link.Daemon.
func (p *Peer) Follow(ctx context.Context, fn func([]string)) error { return p.hub.Follow(ctx, fn) }

// ProposeAt implements link.Daemon.
func (p *Peer) ProposeAt(_ context.Context, _ string, op *plane.Commit) (plane.Result, error) {
	return p.local.Do(op)
}

// AskAt implements link.Daemon.
func (p *Peer) AskAt(_ context.Context, _ string, a plane.Ask) (plane.Reply, error) {
	return p.local.Answer(a)
}

// Self implements link.Daemon.
func (p *Peer) Self() string { return p.name }
