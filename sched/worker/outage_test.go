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
	refuses atomic.Bool // as below the level, or before a sleep
	stalls  atomic.Bool // proposals wait, as they do for a leader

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

func startOutageCluster(t *testing.T, n int, addedAge time.Duration) (l *simulatedCluster, hosts []*outageHost) {
	l = startCluster(t, n)
	for _, h := range l.hosts {
		o := &outageHost{workerHost: h, health: link.MountHealth{Daemon: 1, Serves: true}}
		h.stop()
		h.mount = "/dfs"
		h.options = func(opts *Options) {
			opts.Slots = 4
			opts.Launcher = slowKiller{h.machine}
			opts.AddedAge = addedAge
			opts.Daemon = refusingDaemon{h.daemon, &o.refuses, &o.stalls}
			opts.MountHealth = func(context.Context, bool) (link.MountHealth, error) {
				o.mu.Lock()
				defer o.mu.Unlock()
				health := o.health
				health.Unflushed = append([]uint64(nil), health.Unflushed...)
				return health, nil
			}
		}
		h.start()
		hosts = append(hosts, o)
	}
	time.Sleep(2 * time.Second)
	return l, hosts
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
func (l *simulatedCluster) isRunning(id uint64) bool {
	l.tracker.mu.Lock()
	defer l.tracker.mu.Unlock()
	return l.tracker.active[id] != ""
}

func (l *simulatedCluster) checkRunningAttempt(id, attempt uint64) {
	l.t.Helper()
	if x := l.task(id); x.State != plane.TaskRunning || x.Attempt != attempt || !l.isRunning(id) {
		l.t.Errorf("task %d is %v in attempt %d, and its program runs: %v; want attempt %d", id, x.State, x.Attempt,
			l.isRunning(id), attempt)
	}
}

func (l *simulatedCluster) checkState(id uint64, state plane.TaskState) {
	l.t.Helper()
	if x := l.task(id); x.State != state {
		l.t.Errorf("task %d is %v, want %v", id, x.State, state)
	}
}

const day = 24 * time.Hour

func TestJobSurvivesOutageUpToTwentiethOfItsAge(t *testing.T) {
	for _, c := range []struct {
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
			l, hosts := startOutageCluster(t, 1, c.age)
			id := l.submit(sleepSpec(day))
			time.Sleep(3 * time.Second)

			hosts[0].daemon.Cut(true)
			time.Sleep(freezeMargin + time.Millisecond)
			if l.isRunning(id) {
				t.Errorf("%+v: the program is not frozen", c)
			}
			hosts[0].cutFor(c.outage - freezeMargin)
			time.Sleep(3 * time.Second)
			l.checkRunningAttempt(id, c.attempt)
		})
	}
}

// Beside an old job, young attempts and holders are lost as soon as ever, and their programs never continue.
func TestOnlyOldAttemptsWithoutGrantsAreExtended(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l, hosts := startOutageCluster(t, 1, 0)
		if _, err := hosts[0].daemon.Propose(t.Context(), &plane.SetResource{Name: "licence", Total: 1}); err != nil {
			t.Fatal(err)
		}
		claimant := sleepSpec(day)
		claimant.Claims = []plane.Amount{{Resource: "licence", N: 1}}
		holder := sleepSpec(day)
		holder.Name = "holder"

		old := l.submit(sleepSpec(day), claimant, holder)
		time.Sleep(10 * time.Minute)
		young := l.submit(sleepOnceSpec(day))
		time.Sleep(2 * time.Second)

		hosts[0].daemon.Cut(true)
		time.Sleep(sessionTTL + time.Second)
		l.checkState(old, plane.TaskRunning)
		l.checkState(old+1, plane.TaskPending)
		l.checkState(old+2, plane.TaskPending)
		l.checkState(young, plane.TaskFailed)
		l.tracker.setRunning(young, "nobody", true)

		hosts[0].cutFor(10 * time.Second)
		time.Sleep(3 * time.Second)
		l.checkRunningAttempt(old, 1)
		l.checkRunningAttempt(old+1, 2)
		l.checkRunningAttempt(old+2, 2)
	})
}

func TestJobsDoNotWaitForAPeerWithoutExtensions(t *testing.T) {
	for _, sleeps := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T) {
			l, hosts := startOutageCluster(t, 1, day)
			h := hosts[0]
			h.refuses.Store(!sleeps)
			id := l.submit(sleepSpec(day))
			time.Sleep(5 * time.Second)
			if sleeps {
				h.refuses.Store(true)
				h.worker.announceShutdown(t.Context())
			}

			h.daemon.Cut(true)
			time.Sleep(sessionTTL + time.Second)
			l.checkState(id, plane.TaskPending)
			h.daemon.Cut(false)
			time.Sleep(3 * time.Second)
			l.checkRunningAttempt(id, 2)
		})
	}
}

func TestCancelledJobDoesNotWaitForItsExtension(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l, hosts := startOutageCluster(t, 1, day)
		id := l.submit(sleepSpec(day))
		time.Sleep(5 * time.Second)

		hosts[0].daemon.Cut(true)
		time.Sleep(time.Minute)

		if _, err := l.state.Peer("client").Propose(t.Context(), &plane.Cancel{ID: id}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second)
		l.checkState(id, plane.TaskCancelled)
	})
}

// The loss shows only with a flush after the outage. No program that sees the drive runs before that.
func TestJobsRestartIfMountLostWritesInOutage(t *testing.T) {
	for name, harm := range map[string]func(*link.MountHealth){
		"none":       func(m *link.MountHealth) { m.Unflushed = []uint64{8} },
		"loss":       func(m *link.MountHealth) { m.Unflushed, m.Failures = nil, 1 },
		"new daemon": func(m *link.MountHealth) { m.Unflushed, m.Daemon = nil, 2 },
		"no flush":   func(*link.MountHealth) {},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { runMountFaultScenario(t, harm, name != "none") })
		})
	}
}

func runMountFaultScenario(t *testing.T, harm func(*link.MountHealth), isHarmful bool) {
	l, hosts := startOutageCluster(t, 1, day)
	h := hosts[0]
	blind := sleepSpec(day)
	blind.TrustCache = true
	caller := blind
	caller.Name = "caller"
	id := l.submit(sleepSpec(day), sleepOnceSpec(day), blind, caller)
	time.Sleep(5 * time.Second)

	h.changeMount(func(m *link.MountHealth) { m.Unflushed = []uint64{7} })
	h.cutFor(20 * time.Second)
	time.Sleep(5 * time.Second)
	if l.isRunning(id) {
		t.Error("the program runs before its bytes are flushed")
	}
	h.changeMount(harm)
	time.Sleep(mountWaitMax)

	l.checkRunningAttempt(id, map[bool]uint64{false: 1, true: 2}[isHarmful])
	l.checkRunningAttempt(id+1, 1)
	l.checkRunningAttempt(id+2, 1)
	l.checkRunningAttempt(id+3, 2)
	if stderr := h.readStderr(t, id+1); strings.Contains(stderr, "was cut off") != isHarmful {
		t.Errorf("standard error of the task that cannot start again: %q", stderr)
	}
}

func TestAttemptStartsWhenItsMountServes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l, hosts := startOutageCluster(t, 1, 0)
		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = false })
		blind := sleepSpec(day)
		blind.TrustCache = true

		id := l.submit(sleepSpec(day), blind)
		time.Sleep(5 * time.Second)

		l.checkRunningAttempt(id+1, 1)
		if l.isRunning(id) {
			t.Error("the program runs before its mount serves")
		}

		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = true })
		time.Sleep(time.Second)

		l.checkRunningAttempt(id, 1)
	})
}

func TestAttemptDoesNotWaitForMountForever(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l, hosts := startOutageCluster(t, 1, 0)
		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = false })

		id := l.submit(sleepSpec(day))
		time.Sleep(mountWaitMax + 5*time.Second)

		l.checkRunningAttempt(id, 1)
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
	r := rand.New(rand.NewPCG(seed, 2))
	l, hosts := startOutageCluster(t, 1, day)
	h := hosts[0]
	id := l.submit(sleepSpec(day))
	attempt := uint64(1)

	for range 6 {
		h.changeMount(func(m *link.MountHealth) { m.Failures += r.Uint64N(2) })
		time.Sleep(5 * time.Second)

		h.daemon.Cut(true)
		time.Sleep(15 * time.Second)
		failures := r.Uint64N(2)
		h.changeMount(func(m *link.MountHealth) { m.Failures += failures })
		h.cutFor(time.Duration(r.Int64N(int64(time.Minute))))
		time.Sleep(5 * time.Second)

		attempt += failures
		l.checkRunningAttempt(id, attempt)
	}
}

// The renewal that ends an outage was often sent at its beginning, so its time is over when it is answered.
func TestOneOutageGivesOneNote(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l, hosts := startOutageCluster(t, 1, day)
		h := hosts[0]
		id := l.submit(sleepOnceSpec(day))
		time.Sleep(5 * time.Second)

		h.stalls.Store(true)
		time.Sleep(20 * time.Second)
		h.changeMount(func(m *link.MountHealth) { m.Failures++ })
		h.stalls.Store(false)
		time.Sleep(5 * time.Second)

		l.checkRunningAttempt(id, 1)
		if stderr := h.readStderr(t, id); strings.Count(stderr, "was cut off") != 1 {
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
	return p.job.Task.Name == "holder" && p.CPU() > 2*time.Minute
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
	r := rand.New(rand.NewPCG(seed, 1))
	l, hosts := startOutageCluster(t, 3, time.Duration(r.IntN(4))*20*time.Second)
	upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	var ids []uint64

	for range 50 {
		switch h := hosts[r.IntN(3)]; r.IntN(14) {
		case 0, 1, 2:
			h.daemon.Cut(true)
			if r.IntN(3) == 0 {
				h.changeMount(func(m *link.MountHealth) { m.Failures++ })
			}
			h.cutFor(5*time.Second + upTo(15*time.Second))
			h.daemon.LoseAnswers(r.IntN(3))
		case 3:
			h.crash()
			time.Sleep(upTo(15 * time.Second))
			h.start()
		case 4:
			h.worker.StopForReload(t.Context())
			h.stop()
			h.start()
		case 5:
			h.refuses.Store(!h.refuses.Load())
		case 6: // a sleep, of which the worker knows nothing
			h.worker.announceShutdown(t.Context())
			h.cutFor(upTo(15 * time.Second))
		default:
			s := sleepSpec(upTo(5 * time.Minute))
			s.Name = []string{"sleep", "sleep", "linger", "holder"}[r.IntN(4)]
			s.Once = r.IntN(6) == 0
			s.Env = plane.RunOptions{Grace: upTo(30 * time.Second)}.Variables(nil)
			ids = append(ids, l.submitViaClient(s))
		}
		time.Sleep(upTo(10 * time.Second))
	}

	for _, id := range ids {
		x := l.waitForEnd(id)
		if x.State != plane.TaskDone && !x.Once && x.Lost < plane.LostMax {
			t.Errorf("%+v", x)
		}
	}
}
