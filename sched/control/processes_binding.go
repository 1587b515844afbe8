package control

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/net/cluster"
	"dfs/osmodel/proc"
	"dfs/sched/plane"
)

// A process that "dfsctl proc create" adds to the process table must end when its machine dies. So the process is bound
// to a session of the machine. The sidecar renews this session for as long as the machine's process 1 lives.

const unbindInterval = 30 * time.Second // interval of checks whether the machine's session is still needed

func (p *processHandler) machineHold() Hold { return Hold{PID: 1, Owner: "machine"} }

// machineSession returns the session of the machine, 0 if nothing is bound to it.
func (p *processHandler) machineSession() uint64 {
	hold := p.machineHold()
	return p.sessions.sessionOfHome(sessionHome(p.log.Self(), hold.PID, hold.Owner))
}

// bindToMachine binds this peer's created processes to the machine's session.
func (p *processHandler) bindToMachine(ctx context.Context) {
	if p.bindMu.lock(ctx) != nil {
		return
	}
	defer p.bindMu.unlock()
	if p.machineSession() != 0 {
		return
	}

	id, _, err := p.sessions.sessionFor(ctx, p.machineHold())
	if err == nil {
		_, err = p.log.propose(ctx, &plane.Processes{Do: plane.ProcessBind, Other: id, Node: p.log.Self()})
	}
	if err != nil {
		p.log.logger.Debug("processes of this machine do not end with it", "err", err)
		p.unbindFromMachine(id)
	}
}

// unbindFromMachine closes the session of the machine. The processes go on.
func (p *processHandler) unbindFromMachine(id uint64) {
	if id == 0 {
		return
	}
	op := &plane.Processes{Do: plane.ProcessBind, Other: id, Node: p.log.Self(), Status: 1}
	opCtx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	if _, err := p.log.Propose(opCtx, op); err != nil {
		return // it is tried again
	}

	p.sessions.forget(id)
	p.log.cleanUp(&plane.Close{Session: id})
}

// run ends the session of the machine once nothing needs it, until ctx ends.
func (p *processHandler) run(ctx context.Context) {
	tick := time.NewTicker(unbindInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			p.unbindIfUnused(ctx)
		}
	}
}

// unbindIfUnused closes the session of the machine if no process that "dfsctl proc create" added on this peer is alive.
func (p *processHandler) unbindIfUnused(ctx context.Context) {
	if p.machineSession() == 0 || p.bindMu.lock(ctx) != nil {
		return
	}
	defer p.bindMu.unlock()
	r, _, err := p.log.Ask(ctx, plane.Ask{What: plane.AskProcesses}, true)
	if err == nil && !slices.ContainsFunc(r.Processes, func(x plane.Process) bool {
		return x.Node == p.log.Self() && x.Parent != 0 && x.Task == 0 && x.Alive()
	}) {
		p.unbindFromMachine(p.machineSession())
	}
}

// peerLister reports the state of the members. *admin.Client implements it.
type peerLister interface {
	Status(ctx context.Context) (admin.Status, error)
}

// deadPeers returns the names of peers that are dead, as far as this one knows.
func (p *processHandler) deadPeers(ctx context.Context) (names []string) {
	if p.peers == nil {
		return nil
	}

	statusCtx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	status, err := p.peers.Status(statusCtx)
	if err != nil {
		p.log.logger.Debug("nobody says which peers are dead", "err", err)
	}

	for _, peer := range status.Peers {
		if peer.State == cluster.Dead.String() {
			names = append(names, peer.Name)
		}
	}
	return names
}

// markDeadRoots shows the root process of a dead peer as terminated, once all other processes of that peer have ended.
// The stored table keeps the root process, because the peer may come back.
func markDeadRoots(table []plane.Process, deadPeers []string) []plane.Process {
	for i := range table {
		root := &table[i]
		stillRuns := func(o plane.Process) bool { return o.Node == root.Node && o.Parent != 0 && o.Alive() }
		if root.Parent == 0 && slices.Contains(deadPeers, root.Node) && !slices.ContainsFunc(table, stillRuns) {
			root.State = proc.Terminated
			root.Status = proc.StatusKill
		}
	}
	return table
}
