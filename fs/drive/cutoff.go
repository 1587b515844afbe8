package drive

import (
	"cmp"
	"time"

	"dfs/cluster/datadir"
	"dfs/cluster/stall"
	"dfs/fs/coherence"
	"dfs/net/clock"
	"dfs/net/fault"
)

// defaultCutOff is Config.CutOff's default.
const defaultCutOff = 15 * time.Second

// Forever is the time limit of operations that wait for the cluster without limit.
const Forever = 10 * 365 * 24 * time.Hour

// CutOff reports whether operations on this mount no longer wait for the cluster.
func (d *Mount) CutOff() bool {
	lost, cut := d.Driver.CutOff()
	if d.Ending.Load() && WhenCutOff(d.Config.WhenCutOff) == coherence.Wait { // programs wait, but not the end
		cut = !d.Driver.Serves() && clock.Boot()-lost >= d.Driver.LeaseTimeout()
	}
	return cut && d.FS != nil && (d.Started.Load() || d.Ending.Load())
}

// ReadsLastState reports whether programs read this peer's last state now, because it is cut off.
func (d *Mount) ReadsLastState() bool {
	if d.FS == nil || d.Unmounted.Load() {
		return false
	}
	return d.showsLastState() || (WhenCutOff(d.Config.WhenCutOff) == coherence.Read && d.CutOff())
}

// leaseProblem describes a mount without a lease: the reason, and the effect on users.
type leaseProblem struct {
	overdue bool // for longer than --cut-off-after
	Busy    bool // the only known reason is a busy disk, which is no fault
	Why     string
	State   string
}

// LeaseProblem returns the state of this mount; ok is true while it has its lease, or rests.
func (d *Mount) LeaseProblem() (p leaseProblem, ok bool) {
	if d.Driver.Serves() {
		return p, true
	}

	lost, cut := d.Driver.CutOff()
	sinceLost := clock.Boot() - lost
	p.overdue = cut
	p.Why = d.Members.ExplainNoQuorum(d.Roster.View())
	if d.Data.Stalls.Verdict() != stall.Well {
		p.Why = "this peer's " + datadir.NoAnswer
	}

	p.Busy = !cut && d.Data.Stalls.Busy() && !d.Store.Group.Status().Leader.IsZero()
	if p.Busy {
		p.Why = "this peer's disk is busy"
		p.State = "operations wait"
		return p, false
	}

	switch policy := WhenCutOff(d.Config.WhenCutOff); {
	case policy == coherence.Wait:
		p.overdue = sinceLost >= d.Driver.LeaseTimeout()
		p.State = "operations wait"
	case !p.overdue:
		limit := max(d.Config.cutOffTimeout(), d.Driver.LeaseTimeout().Truncate(time.Second))
		p.State = "operations wait, for " + limit.String() + " at most"
	case policy == coherence.Read:
		p.State = "the drive is read-only and shows what this peer last knew"
	default:
		p.State = "operations fail"
	}

	return p, false
}

// cutOffTimeout is how long operations wait for the cluster, unless machines or links are slow.
func (c Config) cutOffTimeout() time.Duration { return cmp.Or(c.CutOff, defaultCutOff) }

// cutOffElapsed is like CutOff, but also holds before this peer serves.
func (d *Mount) cutOffElapsed() bool {
	_, cut := d.Driver.CutOff()
	return cut
}

// watchCutOff ends waiting changes once the lease has been lost for too long, and reports when the mount is cut off or
// back.
func (d *Mount) watchCutOff() {
	if d.FS == nil {
		return
	}
	if !d.Started.Load() {
		if d.Ending.Load() { // the last flush must not wait for an absent cluster
			d.Store.CutOff.Check(fault.CutOff)
		}
		d.setReadOnly(d.showsLastState())
		return
	}

	problem, hasLease := d.LeaseProblem()
	if !hasLease {
		d.noteOffline()
	}

	prevIndex := d.watchedIndex
	leader := d.Store.Group.Status().Leader
	d.watchedIndex = d.Store.Applied.Index()
	switch {
	case !hasLease && !problem.overdue && d.watchedIndex > prevIndex &&
		(d.Net.IsSlow(leader) || d.Net.IsStreaming(leader)):
		d.Driver.CatchingUp() // the lease waits behind entries on a thin link
	case problem.Busy:
		d.Driver.CatchingUp()
	case hasLease && d.cutOffReported:
		d.Log.Info("the cluster is back: this mount serves again")
		d.Events.Add("connected", "the cluster is back: this mount serves again")
	case problem.overdue && !d.cutOffReported:
		d.Log.Warn("cut off from the cluster", "why", problem.Why, "now", problem.State)
		d.Events.Add("cut off", problem.Why+"; "+problem.State)
	}
	d.cutOffReported = problem.overdue

	kind := fault.CutOff
	if WhenCutOff(d.Config.WhenCutOff) == coherence.Read {
		kind = fault.ReadOnly
	}
	if problem.overdue {
		d.Store.CutOff.Check(fault.New("change", kind, "%s; %s", problem.Why, problem.State))
	} else {
		d.Store.CutOff.Check(kind) // the peer may be cut off before the next call, and the kind decides on EROFS or EIO
	}

	d.setReadOnly(problem.overdue && kind == fault.ReadOnly)
}

// WhenCutOff returns the policy for a value of --when-cut-off.
func WhenCutOff(text string) coherence.CutOffPolicy {
	switch text {
	case "wait":
		return coherence.Wait
	case "read":
		return coherence.Read
	}
	return coherence.Fail
}
