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
func (o *majorityOutage) observe(v cluster.View, now time.Time, delay time.Duration) (report bool) {
	if self := v.Find(v.Self); self != nil && self.Optional() { // more likely, this machine is the one that is away
		*o = majorityOutage{}
		return false
	}

	voterCount := 0
	deadCount := 0
	for _, p := range v.Peers {
		if p.Voter {
			voterCount++
			if p.ID != v.Self && p.Seen == cluster.Dead {
				deadCount++
			}
		}
	}

	switch {
	case voterCount == 0 || voterCount-deadCount > voterCount/2:
		*o = majorityOutage{}
	case o.since.IsZero():
		o.since = now
	}

	report = o.hasLasted(now, delay) && !o.reported
	o.reported = o.reported || report
	return report
}

// hasLasted reports whether the outage has lasted for adviseRecoveryAfter.
func (o *majorityOutage) hasLasted(now time.Time, delay time.Duration) bool {
	return !o.since.IsZero() && now.Sub(o.since) >= delay
}

// Watch checks whether a majority can come back by itself, and looks for members of other epochs.
func (e *EpochManager) Watch() {
	e.watchRemoval()
	e.reportOtherEpochs()
	if len(e.laterEpochMembers()) > 0 {
		clock.Wake(e.laterEpochSeen)
	}

	adviceDelay := cmp.Or(min(e.VoterGrace, adviseRecoveryAfter), adviseRecoveryAfter)
	v := e.Roster.View()
	// With a spare, the voter is more likely switched off than lost, and has changes that a recovery would drop.
	voterTarget, _ := voters.Target(v.Peers)
	voteAlternates := voterTarget == 1 && voters.HasSpare(v.Peers)

	e.mu.Lock()
	report := e.outage.observe(v, time.Now(), adviceDelay)
	e.majorityLongAway = e.outage.hasLasted(time.Now(), adviceDelay) && !voteAlternates
	e.mu.Unlock()

	if report && len(e.blockingMembers()) == 0 {
		why := member.ExplainNoQuorum(v)
		e.Log.Error("no quorum of voters is reachable", "why", why, "if they are lost for good", adviceRecover)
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
	_, historyAdvice := e.Histories.describeProblem()
	blockers := e.blockingMembers()
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case slices.ContainsFunc(blockers, hasRemoved):
		return e.adviceRemoved()
	case len(blockers) > 0:
		return adviceRejoin
	case historyAdvice != "":
		return historyAdvice
	case e.majorityLongAway:
		return adviceRecover
	}
	return ""
}
