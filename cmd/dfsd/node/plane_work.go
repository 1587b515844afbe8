package node

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/gossip"
	"dfs/net/wire"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

const kindRelay = wire.KindPlane + 2

// workerHint is the last report of this machine's sidecar.
type workerHint struct {
	mu   sync.Mutex
	said gossip.Work
	gate string        // address of the JSON protocol
	at   time.Duration // by clock.Boot
}

func (h *workerHint) work() gossip.Work {
	h.mu.Lock()
	defer h.mu.Unlock()
	if clock.Boot()-h.at > link.ReportTTL {
		return gossip.Work{}
	}
	return h.said
}

func (h *workerHint) address() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if clock.Boot()-h.at > link.ReportTTL {
		return ""
	}
	return h.gate
}

// ReportCapacity implements link.Daemon.
func (p *planeEnd) ReportCapacity(_ context.Context, w plane.Report) error {
	p.worker.mu.Lock()
	defer p.worker.mu.Unlock()
	p.worker.gate = w.Gate
	p.worker.said, p.worker.at = gossip.Work{Slots: w.Slots, Room: w.Capacity, Busy: w.OtherLoad, Memory: w.Memory,
		Runtimes: w.Runtimes}, clock.Boot()
	return nil
}

// workers returns the last report of every member's sidecar, by name.
func (p *planeEnd) workers() (all []plane.Report) {
	hints := p.roster.allHints()
	for _, m := range p.roster.view().Peers {
		w := hints[m.ID].work
		if m.ID == p.id.ID() {
			told := w.Busy // to the other peers, whose plans should agree with this peer's
			w = p.worker.work()
			w.Busy = told
		}
		if m.State == cluster.Draining {
			w.Room = 0
		}
		all = append(all, plane.Report{Peer: m.Name, Available: m.Available() && m.State == cluster.Alive &&
			w.Slots > 0 && m.Role <= cluster.User,
			Slots: w.Slots, Capacity: w.Room, OtherLoad: w.Busy, Memory: w.Memory, Runtimes: w.Runtimes})
	}
	slices.SortFunc(all, func(a, b plane.Report) int { return cmp.Compare(a.Peer, b.Peer) })
	return all
}

// Relay implements link.Daemon.
func (p *planeEnd) Relay(ctx context.Context, peer, verb string, ask []byte) ([]byte, error) {
	to := p.id.ID()
	if peer != "" {
		who, err := p.roster.find("relay", peer)
		if err != nil {
			return nil, err
		}
		to = who.ID
	}
	if to == p.id.ID() {
		return p.askSidecar(ctx, verb, ask)
	}
	reply := &localMessage{kind: kindRelay}
	err := p.net.Call(ctx, to, &localMessage{kindRelay, append(wire.AppendString(nil, verb), ask...)}, reply)
	return reply.body, err
}

// serveRelay passes another peer's request to this machine's sidecar.
func (p *planeEnd) serveRelay(ctx context.Context, from cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message,
	error) {
	r := wire.NewReader(body.Fields)
	verb := r.String(plane.NameMax)
	if err := r.Err(); err != nil {
		return nil, err
	}
	// the other verbs feed or signal a task, which needs the right to make changes
	if verb != link.SidecarVerb+"output" {
		if err := (roles{p.roster}).changes(from); err != nil {
			return nil, err
		}
	}
	b, err := p.askSidecar(ctx, verb, r.Rest())
	return &localMessage{kindRelay, b}, err
}

func (p *planeEnd) askSidecar(ctx context.Context, verb string, ask []byte) (answer []byte, err error) {
	if !strings.HasPrefix(verb, link.SidecarVerb) {
		return nil, fault.New("relay", fault.Refused, "%s is not for other peers", verb)
	}
	err = p.near.Ask(ctx, verb, json.RawMessage(ask), (*json.RawMessage)(&answer))
	return answer, err
}
