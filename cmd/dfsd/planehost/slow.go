package planehost

import (
	"time"

	"dfs/cluster/level"
	"dfs/net/latency"
	"dfs/sched/plane"
)

// A machine needs longer to renew its sessions if the cluster is slow. Sessions whose TTL a person has given stay as
// they are.

const (
	shortestTTL = 6 * time.Second // of the sessions that machines renew
	// No renewal succeeds without a leader. So a new leader, or one that was stopped, waits this long for them.
	hearWithin = 3 * time.Second
)

// stretch lengthens a time of a session. These times are made for twice the usual delay.
func (p *Host) stretch(d time.Duration) time.Duration {
	return min(latency.ScaleTimeout(d, p.slowest()/2), plane.TTLMax)
}

// ofMachine reports whether id is a session that a machine renews.
func (p *Host) ofMachine(id uint64) bool {
	r, _ := p.State.Machine.At(0)
	defer r.Close()
	s, err := plane.NewView(r).Session(id)
	return err == nil && s.Home != ""
}

// forDelay adapts an op that opens or renews a machine's session to the measured delay.
func (p *Host) forDelay(op plane.Op) plane.Op {
	switch o := op.(type) {
	case *plane.Open:
		if o.Home != "" {
			o.TTL = int64(p.stretch(time.Duration(o.TTL)))
		}
	case *plane.Renew:
		ttl := p.stretch(shortestTTL)
		if ttl > shortestTTL && len(o.Sessions) == 1 && p.State.Machine.Level() >= level.Homes &&
			p.ofMachine(o.Sessions[0]) {
			return &plane.Prolong{Session: o.Sessions[0], TTL: int64(ttl)}
		}
	}
	return op
}

// awaitsRenewal reports whether an expired alarm belongs to a machine's session whose renewal may still be on its way.
// This peer has led without a pause for the time "led". Ending a session later is always safe.
func (p *Host) awaitsRenewal(a armedAlarm, now, led time.Duration) bool {
	overdue := now - a.since - time.Duration(a.After)
	return (overdue < p.stretch(shortestTTL)-shortestTTL || led < p.stretch(hearWithin)) && p.ofMachine(a.ID)
}
