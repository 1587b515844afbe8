package planehost

import (
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"

	"dfs/cluster/gossip"
	"dfs/cluster/roster"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// KindRelay is the kind of a request for another machine's sidecar.
const KindRelay = wire.KindPlane + 2

// workerReport is the last report of this machine's sidecar.
type workerReport struct{ link.LastReport }

// Work returns the part of the report that is gossiped.
func (r *workerReport) Work() gossip.TaskCapacity {
	w := r.Get().ForEarlierVersions()
	return gossip.TaskCapacity{
		Slots:        w.Slots,
		Room:         w.Capacity,
		Busy:         w.OtherLoad,
		Memory:       w.Memory,
		Runtimes:     w.Runtimes,
		MemoryLimit:  w.TaskMemory.Limit,
		UsedReserved: w.TaskMemory.UsedReserved,
		UsedByOthers: w.TaskMemory.UsedByOthers,
	}
}

// Address returns the address of the JSON protocol.
func (r *workerReport) Address() string { return r.Get().Gate }

// ReportCapacity implements link.Daemon.
func (p *SidecarBackend) ReportCapacity(_ context.Context, w plane.Report) error {
	p.noteAbilities(w)
	p.Worker.Set(w)
	return nil
}

// ReportWhileIdle implements link.Rester.
func (p *SidecarBackend) ReportWhileIdle(ctx context.Context, w plane.Report) error {
	p.noteAbilities(w)
	return p.Worker.Rest(ctx, w, &p.hub)
}

// workerReports returns the last report of every member's sidecar, by name.
func (p *SidecarBackend) workerReports() (reports []plane.Report) {
	hints := p.Roster.AllHints()
	for _, m := range p.Roster.View().Peers {
		work := hints[m.ID].Work
		if m.ID == p.ID.ID() {
			gossiped := work.Busy // to the other peers, whose plans should agree with this peer's
			work = p.Worker.Work()
			work.Busy = gossiped
			if p.localDrains.Load() > 0 {
				work.Room = 0
			}
		}
		if m.State == cluster.Draining || m.State == cluster.Lost { // tasks would fail on a leaving peer's mount
			work.Room = 0
		}
		if m.Role != cluster.Admin {
			work.Runtimes |= plane.RootSquashed
		}
		reports = append(reports, plane.Report{
			Peer: m.Name,
			Available: m.Available() && m.State == cluster.Alive &&
				work.Slots > 0 && m.Role <= cluster.User,
			Slots:     work.Slots,
			Capacity:  work.Room,
			OtherLoad: work.Busy,
			Memory:    work.Memory,
			Runtimes:  work.Runtimes,
			TaskMemory: plane.TaskMemory{
				Limit:        work.MemoryLimit,
				UsedReserved: work.UsedReserved,
				UsedByOthers: work.UsedByOthers,
			},
		})
	}
	slices.SortFunc(reports, func(a, b plane.Report) int { return cmp.Compare(a.Peer, b.Peer) })
	return reports
}

// Relay implements link.Daemon.
func (p *SidecarBackend) Relay(ctx context.Context, peer, verb string, req []byte) ([]byte, error) {
	to := p.ID.ID()
	if peer != "" {
		member, err := p.Roster.Find("relay", peer)
		if err != nil {
			return nil, err
		}
		to = member.ID
	}
	if to == p.ID.ID() {
		return p.callSidecar(ctx, to, verb, req)
	}
	reply := &peerLocalKVMessage{kind: KindRelay}
	err := p.Net.Call(ctx, to, &peerLocalKVMessage{KindRelay, append(wire.AppendString(nil, verb), req...)}, reply)
	return reply.body, err
}

// ServeRelay passes another peer's request to this machine's sidecar.
func (p *SidecarBackend) ServeRelay(
	ctx context.Context, from cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message,
	error) {
	r := wire.NewReader(body.Fields)
	verb := r.String(plane.NameMax)
	if err := r.Err(); err != nil {
		return nil, err
	}
	// the other verbs feed or signal a task, which needs the right to make changes
	if verb != link.OutputVerb && verb != link.MeasureVerb {
		if err := (roster.RoleChecker{Roster: p.Roster}).RequireWriter(from); err != nil {
			return nil, err
		}
	}
	b, err := p.callSidecar(ctx, from, verb, r.Rest())
	return &peerLocalKVMessage{KindRelay, b}, err
}

// relayedVerb matches no path that leads to another verb. The sidecar would serve that as a request of its owner.
var relayedVerb = regexp.MustCompile("^" + link.SidecarVerb + "[a-z-]+$")

func (p *SidecarBackend) callSidecar(
	ctx context.Context, from cluster.PeerID, verb string, req []byte,
) (answer []byte, err error) {
	if !relayedVerb.MatchString(verb) {
		return nil, fault.New("relay", fault.Refused, "%s is not for other peers", verb)
	}
	err = p.sidecar.Relay(ctx, from, verb, req, (*json.RawMessage)(&answer))
	return answer, err
}
