package planehost

import (
	"context"
	"math"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/sched/plane"
)

const recordRetryDelay = 2 * time.Second // pause after a SetAbilities that has failed

// noteAbilities wakes the recorder if the sidecar's runtimes or its record have changed.
func (p *SidecarBackend) noteAbilities(w plane.Report) {
	runtimes := w.Runtimes &^ plane.Unmounted // the sidecar also sets this bit while the peer starts and stops
	runtimes &^= plane.OnlyConfidential       // a script waits for a peer that pauses, and keeps its language
	if !p.Mounts {
		runtimes |= plane.Unmounted
	}
	p.reportedAbilities.Store(runtimes)
	p.record.note(w.Record)
	p.wakeRecorder()
}

func (p *SidecarBackend) wakeRecorder() {
	p.record.wake()
	if p.reportedAbilities.Load() != p.recordedAbilities.Load() {
		clock.Wake(p.abilitiesChanged)
	}
}

// recordAbilities keeps this member's abilities in the state, until ctx ends. If the member's role does not allow that
// yet, it checks again after each log entry.
func (p *SidecarBackend) recordAbilities(ctx context.Context) {
	if p.NoSidecar { // no report will replace the abilities of an earlier start
		p.recordedAbilities.Store(math.MaxUint64)
		p.wakeRecorder()
	}
	for clock.Await(ctx, p.abilitiesChanged) {
		if p.Roster.Role() > cluster.User {
			continue
		}
		runtimes := p.reportedAbilities.Load()
		if err := p.proposeAbilities(ctx, runtimes); err != nil {
			p.Log.Debug("cannot record which programs run here: trying again", "err", err)
			clock.Sleep(ctx, recordRetryDelay)
		} else {
			p.recordedAbilities.Store(runtimes)
		}
		p.wakeRecorder()
	}
}

func (p *SidecarBackend) proposeAbilities(ctx context.Context, runtimes uint64) error {
	if err := p.catchUp(ctx); err != nil {
		return err
	}
	r, _ := p.State.Machine.At(0)
	stored, err := plane.NewView(r).Abilities(p.ID.ID())
	r.Close()
	if err != nil || stored == runtimes {
		return err
	}
	_, err = p.Propose(ctx, &plane.SetAbilities{Runtimes: runtimes})
	return err
}

// abilities answers plane.AskAbilities.
func (p *SidecarBackend) abilities(v plane.View) (plane.Reply, error) {
	var reply plane.Reply
	hints := p.Roster.AllHints()
	for _, m := range p.Roster.View().Peers {
		if m.Role > cluster.User || m.State == cluster.Draining || m.State == cluster.Lost {
			continue
		}
		runtimes, err := v.Abilities(m.ID)
		if err != nil {
			return reply, err
		}
		if runtimes == 0 { // the member has just joined, or was just updated
			runtimes = hints[m.ID].Work.Runtimes
		}
		reply.Reports = append(reply.Reports, plane.Report{Peer: m.Name, Runtimes: runtimes})
	}
	return reply, p.addMachineRecords(v, reply.Reports)
}
