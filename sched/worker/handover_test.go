package worker

import (
	"testing"
	"time"

	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// replaceDaemon is a slow reload, after which the new daemon's mount has had so many failures.
func (h *outageHost) replaceDaemon(t *testing.T, failures uint64) {
	h.worker.BeginHandover(t.Context())
	h.daemon.Cut(true)
	time.Sleep(30 * time.Second)
	h.changeMount(func(m *link.MountHealth) {
		m.Daemon++
		m.Failures = failures
	})
	h.daemon.Cut(false)
	h.worker.EndHandover(t.Context())
	time.Sleep(3 * time.Second)
}

func TestYoungAttemptsSurviveSlowHandover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, hosts := startOutageCluster(t, 1, 0)
		hosts[0].changeMount(func(m *link.MountHealth) { m.Failures = 3 })
		if _, err := hosts[0].daemon.Propose(t.Context(), &plane.SetResource{Name: "licence", Total: 1}); err != nil {
			t.Fatal(err)
		}
		claimant := sleepSpec(day)
		claimant.Claims = []plane.Amount{{Resource: "licence", N: 1}}
		first := sim.submit(sleepSpec(day), claimant, sleepOnceSpec(day))
		time.Sleep(3 * time.Second)

		hosts[0].replaceDaemon(t, 0)
		for id := first; id < first+3; id++ {
			sim.checkRunningAttempt(id, 1)
		}

		// A later outage is noticed as early as ever.
		hosts[0].daemon.Cut(true)
		time.Sleep(sessionTTL + time.Second)
		sim.checkState(first, plane.TaskPending)
		sim.checkState(first+1, plane.TaskPending)
	})
}

func TestAttemptRestartsIfMountFailsAfterHandover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, hosts := startOutageCluster(t, 1, 0)
		id := sim.submit(sleepSpec(day))
		time.Sleep(3 * time.Second)

		hosts[0].replaceDaemon(t, 1)

		sim.checkRunningAttempt(id, 2)
	})
}

func TestPausedWorkerTakesOnlyChildrenOfItsAttempts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, hosts := startOutageCluster(t, 1, 0)
		parent := sim.submit(sleepSpec(day))
		time.Sleep(3 * time.Second)

		hosts[0].worker.PauseTaking()
		childSpec := sleepSpec(day)
		childSpec.Parent = sim.task(parent).PID
		other := sim.submit(sleepSpec(day))
		child := sim.submit(childSpec)
		time.Sleep(3 * time.Second)
		sim.checkRunningAttempt(child, 1)
		sim.checkState(other, plane.TaskPending)

		hosts[0].worker.ResumeTaking()
		time.Sleep(time.Second)
		sim.checkRunningAttempt(other, 1)
	})
}

func TestHolderSurvivesHandoverOnlyWithItsGrants(t *testing.T) {
	for name, wantAttempt := range map[string]uint64{"holder": 1, "expired holder": 2} {
		inVirtualTime(t, func(t *testing.T) {
			sim, hosts := startOutageCluster(t, 1, 0)
			spec := sleepSpec(day)
			spec.Name = name
			id := sim.submit(spec)
			time.Sleep(3 * time.Minute)

			hosts[0].replaceDaemon(t, 0)

			sim.checkRunningAttempt(id, wantAttempt)
		})
	}
}
