package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/testenv"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// outageHost gives a host a mount, and a daemon that may refuse extensions. Its attempts are as old as addedAge.
type outageHost struct {
	*workerHost
	refusesExtensions atomic.Bool // as before a sleep
	stalls            atomic.Bool // proposals wait, as they do for a leader

	mu     sync.Mutex
	health link.MountHealth
}

type refusingDaemon struct {
	link.Daemon
	refuses, stalls *atomic.Bool
}

func (d refusingDaemon) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	for d.stalls.Load() && ctx.Err() == nil {
		clock.Sleep(ctx, retryDelay)
	}
	if _, extends := op.(*plane.ExtendAttempts); extends && d.refuses.Load() {
		return plane.Result{}, fault.Unsupported
	}
	return d.Daemon.Propose(ctx, op)
}

// Ask takes longer to catch up than a renewal takes, so the work loop learns of lost attempts too late.
func (d refusingDaemon) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	if fresh {
		clock.Sleep(ctx, 2*retryDelay)
	}
	return d.Daemon.Ask(ctx, a, fresh)
}

// slowKiller kills programs with a delay, in which a wrong thaw would let them run.
type slowKiller struct{ Launcher }

func (k slowKiller) Start(ctx context.Context, j Job) (Process, error) {
	lateCtx, kill := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { time.AfterFunc(retryDelay, kill) })
	return k.Launcher.Start(lateCtx, j)
}

func startOutageCluster(t *testing.T, n int, addedAge time.Duration) (sim *simulatedCluster, hosts []*outageHost) {
	sim = startCluster(t, n)
	for _, host := range sim.hosts {
		outage := &outageHost{workerHost: host, health: link.MountHealth{Daemon: 1, Serves: true}}
		host.stop()
		host.mount = "/dfs"
		host.adjustOptions = func(opts *Options) {
			opts.Slots = 4
			opts.Launcher = slowKiller{host.machine}
			opts.AddedAge = addedAge
			opts.Daemon = refusingDaemon{host.daemon, &outage.refusesExtensions, &outage.stalls}
			opts.MountHealth = func(context.Context, bool) (link.MountHealth, error) {
				outage.mu.Lock()
				defer outage.mu.Unlock()
				health := outage.health
				health.Unflushed = append([]uint64(nil), health.Unflushed...)
				return health, nil
			}
		}
		host.start()
		hosts = append(hosts, outage)
	}
	time.Sleep(2 * time.Second)
	return sim, hosts
}

func (h *outageHost) changeMount(change func(*link.MountHealth)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(&h.health)
}

func (h *outageHost) cutFor(d time.Duration) {
	h.daemon.Cut(true)
	time.Sleep(d)
	h.daemon.Cut(false)
}

// isRunning reports whether a program of the task runs anywhere, and is not frozen.
func (c *simulatedCluster) isRunning(id uint64) bool {
	c.tracker.mu.Lock()
	defer c.tracker.mu.Unlock()
	return c.tracker.active[id] != ""
}

func (c *simulatedCluster) checkRunningAttempt(id, attempt uint64) {
	c.t.Helper()
	if task := c.task(id); task.State != plane.TaskRunning || task.Attempt != attempt || !c.isRunning(id) {
		c.t.Errorf("task %d is %v in attempt %d, and its program runs: %v; want attempt %d",
			id, task.State, task.Attempt, c.isRunning(id), attempt)
	}
}

func (c *simulatedCluster) checkState(id uint64, state plane.TaskState) {
	c.t.Helper()
	if task := c.task(id); task.State != state {
		c.t.Errorf("task %d is %v, want %v", id, task.State, state)
	}
}

const day = 24 * time.Hour

func TestJobSurvivesOutageUpToTwentiethOfItsAge(t *testing.T) {
	for _, tc := range []struct {
		age, outage time.Duration
		attempt     uint64
	}{
		{30 * time.Second, 7 * time.Second, 2},
		{10 * time.Minute, 30 * time.Second, 1},
		{10 * time.Minute, 40 * time.Second, 2},
		{day, 5 * time.Minute, 1},
		{day, 5*time.Minute + 10*time.Second, 2},
	} {
		inVirtualTime(t, func(t *testing.T) {
			sim, hosts := startOutageCluster(t, 1, tc.age)
			id := sim.submit(sleepSpec(day))
			time.Sleep(3 * time.Second)

			hosts[0].daemon.Cut(true)
			time.Sleep(freezeMargin + time.Millisecond)
			if sim.isRunning(id) {
				t.Errorf("%+v: the program is not frozen", tc)
			}
			hosts[0].cutFor(tc.outage - freezeMargin)
			time.Sleep(3 * time.Second)
			sim.checkRunningAttempt(id, tc.attempt)
		})
	}
}

// An outage extends the attempt of an old job. Young attempts and holders of grants are lost as early as without
// extensions, and their programs never continue.
func TestOnlyOldAttemptsWithoutGrantsAreExtended(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, hosts := startOutageCluster(t, 1, 0)
		if _, err := hosts[0].daemon.Propose(t.Context(), &plane.SetResource{Name: "licence", Total: 1}); err != nil {
			t.Fatal(err)
		}
		claimant := sleepSpec(day)
		claimant.Claims = []plane.Amount{{Resource: "licence", N: 1}}
		holder := sleepSpec(day)
		holder.Name = "holder"

		oldJob := sim.submit(sleepSpec(day), claimant, holder)
		time.Sleep(10 * time.Minute)
		youngJob := sim.submit(sleepOnceSpec(day))
		time.Sleep(2 * time.Second)

		hosts[0].daemon.Cut(true)
		time.Sleep(sessionTTL + time.Second)
		sim.checkState(oldJob, plane.TaskRunning)
		sim.checkState(oldJob+1, plane.TaskPending)
		sim.checkState(oldJob+2, plane.TaskPending)
		sim.checkState(youngJob, plane.TaskFailed)
		sim.tracker.setRunning(youngJob, "nobody", true)

		hosts[0].cutFor(10 * time.Second)
		time.Sleep(3 * time.Second)
		sim.checkRunningAttempt(oldJob, 1)
		sim.checkRunningAttempt(oldJob+1, 2)
		sim.checkRunningAttempt(oldJob+2, 2)
	})
}

func TestJobsDoNotWaitForAPeerWithoutExtensions(t *testing.T) {
	for _, sleeps := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T) {
			sim, hosts := startOutageCluster(t, 1, day)
			host := hosts[0]
			host.refusesExtensions.Store(!sleeps)
			id := sim.submit(sleepSpec(day))
			time.Sleep(5*time.Second + renewInterval/2) // between two renewals
			if sleeps {
				host.refusesExtensions.Store(true)
				host.worker.announceShutdown(t.Context())
			}

			host.daemon.Cut(true)
			time.Sleep(sessionTTL + time.Second)
			sim.checkState(id, plane.TaskPending)
			host.daemon.Cut(false)
			time.Sleep(3 * time.Second)
			sim.checkRunningAttempt(id, 2)
		})
	}
}

func TestCancelledJobDoesNotWaitForItsExtension(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, hosts := startOutageCluster(t, 1, day)
		id := sim.submit(sleepSpec(day))
		time.Sleep(5 * time.Second)

		hosts[0].daemon.Cut(true)
		time.Sleep(time.Minute)

		if _, err := sim.state.Peer("client").Propose(t.Context(), &plane.Cancel{ID: id}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second)
		sim.checkState(id, plane.TaskCancelled)
	})
}

// The loss shows only with a flush after the outage. No program that sees the drive runs before that.
func TestJobsRestartIfMountLostWritesInOutage(t *testing.T) {
	for name, injectFault := range map[string]func(*link.MountHealth){
		"none":       func(m *link.MountHealth) { m.Unflushed = []uint64{8} },
		"loss":       func(m *link.MountHealth) { m.Unflushed, m.Failures = nil, 1 },
		"new daemon": func(m *link.MountHealth) { m.Unflushed, m.Daemon = nil, 2 },
		"no flush":   func(*link.MountHealth) {},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { runMountFaultScenario(t, injectFault, name != "none") })
		})
	}
}

func runMountFaultScenario(t *testing.T, injectFault func(*link.MountHealth), isHarmful bool) {
	sim, hosts := startOutageCluster(t, 1, day)
	host := hosts[0]
	withoutDrive := sleepSpec(day)
	withoutDrive.TrustCache = true
	caller := withoutDrive
	caller.Name = "caller"
	id := sim.submit(sleepSpec(day), sleepOnceSpec(day), withoutDrive, caller)
	time.Sleep(5 * time.Second)

	host.changeMount(func(m *link.MountHealth) { m.Unflushed = []uint64{7} })
	host.cutFor(20 * time.Second)
	time.Sleep(5 * time.Second)
	if sim.isRunning(id) {
		t.Error("the program runs before its bytes are flushed")
	}
	host.changeMount(injectFault)
	time.Sleep(mountWaitMax)

	sim.checkRunningAttempt(id, map[bool]uint64{false: 1, true: 2}[isHarmful])
	sim.checkRunningAttempt(id+1, 1)
	sim.checkRunningAttempt(id+2, 1)
	sim.checkRunningAttempt(id+3, 2)
	if stderr := host.readStderr(t, id+1); strings.Contains(stderr, "was disconnected") != isHarmful {
		t.Errorf("standard error of the task that cannot start again: %q", stderr)
	}
}

func TestAttemptStartsWhenItsMountServes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, hosts := startOutageCluster(t, 1, 0)
		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = false })
		withoutDrive := sleepSpec(day)
		withoutDrive.TrustCache = true

		id := sim.submit(sleepSpec(day), withoutDrive)
		time.Sleep(5 * time.Second)

		sim.checkRunningAttempt(id+1, 1)
		if sim.isRunning(id) {
			t.Error("the program runs before its mount serves")
		}

		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = true })
		time.Sleep(time.Second)

		sim.checkRunningAttempt(id, 1)
	})
}

func TestAttemptDoesNotWaitForMountForever(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, hosts := startOutageCluster(t, 1, 0)
		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = false })

		id := sim.submit(sleepSpec(day))
		time.Sleep(mountWaitMax + 5*time.Second)

		sim.checkRunningAttempt(id, 1)
	})
}

// Failures between two outages are forgotten, and those of an earlier outage count only once.
func TestEachOutageIsJudgedByItsOwnFailures(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(2, 12, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { runRandomOutages(t, seed) })
		})
	}
}

func runRandomOutages(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 2))
	sim, hosts := startOutageCluster(t, 1, day)
	host := hosts[0]
	id := sim.submit(sleepSpec(day))
	attempt := uint64(1)

	for range 6 {
		host.changeMount(func(m *link.MountHealth) { m.Failures += rng.Uint64N(2) })
		time.Sleep(5 * time.Second)

		host.daemon.Cut(true)
		time.Sleep(15 * time.Second)
		failures := rng.Uint64N(2)
		host.changeMount(func(m *link.MountHealth) { m.Failures += failures })
		host.cutFor(time.Duration(rng.Int64N(int64(time.Minute))))
		time.Sleep(5 * time.Second)

		attempt += failures
		sim.checkRunningAttempt(id, attempt)
	}
}

// The renewal that ends an outage was often sent at its beginning, so its time is over when it is answered.
func TestOneOutageGivesOneNote(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, hosts := startOutageCluster(t, 1, day)
		host := hosts[0]
		id := sim.submit(sleepOnceSpec(day))
		time.Sleep(5 * time.Second)

		host.stalls.Store(true)
		time.Sleep(20 * time.Second)
		host.changeMount(func(m *link.MountHealth) { m.Failures++ })
		host.stalls.Store(false)
		time.Sleep(5 * time.Second)

		sim.checkRunningAttempt(id, 1)
		if stderr := host.readStderr(t, id); strings.Count(stderr, "was disconnected") != 1 {
			t.Errorf("standard error: %q", stderr)
		}
	})
}

// readStderr returns the standard error of the first attempt of a task.
func (h *outageHost) readStderr(t *testing.T, id uint64) string {
	t.Helper()
	pieces, _, _, err := h.worker.Read(t.Context(), id, 1, 0)
	if err != nil {
		t.Fatal(err)
	}

	var stderr strings.Builder
	for _, p := range pieces {
		if p.Stream == Stderr {
			stderr.Write(p.Data)
		}
	}
	return stderr.String()
}

// HoldsGrants implements ControlPlaneUser.
func (p *fakeProcess) HoldsGrants() bool {
	return strings.HasSuffix(p.job.Task.Name, "holder") && p.CPU() > 2*time.Minute
}

// ConfirmGrants implements ControlPlaneUser.
func (p *fakeProcess) ConfirmGrants(context.Context) (bool, error) {
	return p.job.Task.Name != "expired holder", nil
}

// LostCall implements ControlPlaneUser.
func (p *fakeProcess) LostCall() bool { return p.job.Task.Name == "caller" }

// Random histories of old and young jobs, with outages around the ends of their extensions. The attemptTracker
// fails the test if two attempts overlap.
func TestAttemptsOfLongJobsNeverOverlap(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(2, 12, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { runRandomLongJobs(t, seed) })
		})
	}
}

func runRandomLongJobs(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 1))
	sim, hosts := startOutageCluster(t, 3, time.Duration(rng.IntN(4))*20*time.Second)
	randomUpTo := func(d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d))) }
	var ids []uint64

	for range 50 {
		switch host := hosts[rng.IntN(3)]; rng.IntN(14) {
		case 0, 1, 2:
			host.daemon.Cut(true)
			if rng.IntN(3) == 0 {
				host.changeMount(func(m *link.MountHealth) { m.Failures++ })
			}
			host.cutFor(5*time.Second + randomUpTo(15*time.Second))
			host.daemon.LoseAnswers(rng.IntN(3))
		case 3:
			host.crash()
			time.Sleep(randomUpTo(15 * time.Second))
			host.start()
		case 4:
			host.worker.StopForReload(t.Context())
			host.stop()
			host.start()
		case 5:
			host.refusesExtensions.Store(!host.refusesExtensions.Load())
		case 6: // a sleep, of which the worker knows nothing
			host.worker.announceShutdown(t.Context())
			host.cutFor(randomUpTo(15 * time.Second))
		default:
			spec := sleepSpec(randomUpTo(5 * time.Minute))
			spec.Name = []string{"sleep", "sleep", "linger", "holder"}[rng.IntN(4)]
			spec.Once = rng.IntN(6) == 0
			spec.Env = plane.RunOptions{Grace: randomUpTo(30 * time.Second)}.Variables(nil)
			ids = append(ids, sim.submitViaClient(spec))
		}
		time.Sleep(randomUpTo(10 * time.Second))
	}

	for _, id := range ids {
		task := sim.waitForEnd(id)
		if task.State != plane.TaskDone && !task.Once && task.Lost < plane.LostMax {
			t.Errorf("%+v", task)
		}
	}
}
