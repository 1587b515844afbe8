package planehost

import (
	"time"

	"dfs/net/latency"
	"dfs/sched/plane"
)

// A machine needs longer to renew its sessions if the cluster is slow. Sessions whose TTL a person has given stay as
// they are.

const (
	shortestTTL = 6 * time.Second // of the sessions that machines renew
	// No renewal succeeds without a leader. So a new leader, or one that was stopped, waits renewalGrace for them.
	renewalGrace = 3 * time.Second
)

// scaleTimeout lengthens a time of a session. These times are made for twice the usual delay.
func (p *SidecarBackend) scaleTimeout(d time.Duration) time.Duration {
	return min(latency.ScaleTimeout(d, p.slowestDelay()/2), plane.TTLMax)
}

// isMachineSession reports whether id is a session that a machine renews.
func (p *SidecarBackend) isMachineSession(id uint64) bool {
	r, _ := p.State.Machine.At(0)
	defer r.Close()
	s, err := plane.NewView(r).Session(id)
	return err == nil && s.Home != ""
}

// adaptToDelay adapts an op that opens or renews a machine's session to the measured delay.
func (p *SidecarBackend) adaptToDelay(op plane.Op) plane.Op {
	switch o := op.(type) {
	case *plane.Open:
		if o.Home != "" {
			o.TTL = int64(p.scaleTimeout(time.Duration(o.TTL)))
		}
	case *plane.ExtendAttempts:
		o.TTL = int64(p.scaleTimeout(time.Duration(o.TTL)))
	case *plane.Renew:
		ttl := p.scaleTimeout(shortestTTL)
		if ttl > shortestTTL && len(o.Sessions) == 1 && p.isMachineSession(o.Sessions[0]) {
			return &plane.Prolong{Session: o.Sessions[0], TTL: int64(ttl)}
		}
	}
	return op
}

// awaitsRenewal reports whether an expired alarm belongs to a machine's session whose renewal may still be on its way.
// This peer has led without a pause for the time leadingFor. Ending a session later is always safe.
func (p *SidecarBackend) awaitsRenewal(a controlPlaneTimeout, now, leadingFor time.Duration) bool {
	overdue := now - a.startedAt - time.Duration(a.After)
	return (overdue < p.scaleTimeout(shortestTTL)-shortestTTL || leadingFor < p.scaleTimeout(renewalGrace)) &&
		p.isMachineSession(a.ID)
}
