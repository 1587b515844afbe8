package recovery

import (
	"cmp"
	"runtime"
	"slices"
	"time"

	"dfs/cluster/member"
	"dfs/cluster/voters"
	"dfs/net/clock"
	"dfs/net/cluster"
)

// adviseRecoveryAfter is the time for which most voters must be away before people are told how to continue without
// them. A restart, and usually a reboot, is over by then.
const adviseRecoveryAfter = time.Minute

// majorityOutage measures for how long a majority of the voters has been away.
type majorityOutage struct {
	since    time.Time // zero: a majority may be present
	reported bool
}

// observe records the present state. It returns true once, when people should be told.
func (o *majorityOutage) observe(v cluster.View, now time.Time, after time.Duration) (report bool) {
	if self := v.Find(v.Self); self != nil && self.Optional() { // more likely, this machine is the one that is away
		*o = majorityOutage{}
		return false
	}

	voters := 0
	dead := 0
	for _, p := range v.Peers {
		if p.Voter {
			voters++
			if p.ID != v.Self && p.Seen == cluster.Dead {
				dead++
			}
		}
	}

	switch {
	case voters == 0 || voters-dead > voters/2:
		*o = majorityOutage{}
	case o.since.IsZero():
		o.since = now
	}

	report = o.hasLasted(now, after) && !o.reported
	o.reported = o.reported || report
	return report
}

// hasLasted reports whether the outage has lasted for adviseRecoveryAfter.
func (o *majorityOutage) hasLasted(now time.Time, after time.Duration) bool {
	return !o.since.IsZero() && now.Sub(o.since) >= after
}

// Watch checks whether a majority can come back by itself, and looks for members of other epochs.
func (e *EpochManager) Watch() {
	e.watchRemoval()
	e.reportOtherEpochs()
	if len(e.laterEpochMembers()) > 0 {
		clock.Wake(e.outdated)
	}

	after := cmp.Or(min(e.VoterGrace, adviseRecoveryAfter), adviseRecoveryAfter)
	v := e.Roster.View()
	// With a spare, the voter is more likely switched off than lost, and has changes that a recovery would drop.
	want, _ := voters.Target(v.Peers)
	takeTurns := want == 1 && voters.HasSpare(v.Peers)

	e.mu.Lock()
	report := e.away.observe(v, time.Now(), after)
	e.majorityLongAway = e.away.hasLasted(time.Now(), after) && !takeTurns
	e.mu.Unlock()

	if report && len(e.blockingMembers()) == 0 {
		why := member.ExplainNoQuorum(v)
		e.Log.Error("most voters are away", "why", why, "if they are lost for good", adviceRecover)
		e.Events.Add("majority away", why+"; "+outageAdvice(v, runtime.GOOS))
	}
}

// outageAdvice ends the alert of a peer without a majority. Setup recovers only on an admin's Linux machine.
func outageAdvice(v cluster.View, system string) string {
	const first = "check power and network; if a machine is lost for good, run "
	if self := v.Find(v.Self); self != nil && self.Role == cluster.Admin && system == "linux" {
		return first + "dfsd setup on " + self.Name
	}
	return first + adviceRecover
}

const (
	adviceRecover = "dfsctl cluster recover"
	adviceRejoin  = "dfsctl cluster rejoin"
)

// Advice returns the command that makes this peer serve again, if a person must run one; otherwise "".
func (e *EpochManager) Advice() string {
	if e.RemovedErr() != nil {
		return e.adviceRemoved()
	}
	_, next := e.Histories.describeProblem()
	by := e.blockingMembers()
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case slices.ContainsFunc(by, hasRemoved):
		return e.adviceRemoved()
	case len(by) > 0:
		return adviceRejoin
	case next != "":
		return next
	case e.majorityLongAway:
		return adviceRecover
	}
	return ""
}
