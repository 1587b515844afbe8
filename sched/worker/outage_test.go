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
	*host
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

func newOutageLab(t *testing.T, n int, addedAge time.Duration) (l *lab, hosts []*outageHost) {
	l = newLab(t, n)
	for _, h := range l.hosts {
		o := &outageHost{host: h, health: link.MountHealth{Daemon: 1, Serves: true}}
		h.stop()
		h.mount = "/dfs"
		h.options = func(opts *Options) {
			opts.Slots = 4
			opts.Launcher = slowKiller{h.m}
			opts.AddedAge = addedAge
			opts.Daemon = refusingDaemon{h.log, &o.refuses, &o.stalls}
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
	h.log.Cut(true)
	time.Sleep(d)
	h.log.Cut(false)
}

// isRunning reports whether a program of the task runs anywhere, and is not frozen.
func (l *lab) isRunning(id uint64) bool {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	return l.m.active[id] != ""
}

func (l *lab) wantAttempt(id, attempt uint64) {
	l.t.Helper()
	if x := l.task(id); x.State != plane.TaskRunning || x.Attempt != attempt || !l.isRunning(id) {
		l.t.Errorf("task %d is %v in attempt %d, and its program runs: %v; want attempt %d", id, x.State, x.Attempt,
			l.isRunning(id), attempt)
	}
}

func (l *lab) wantState(id uint64, state plane.TaskState) {
	l.t.Helper()
	if x := l.task(id); x.State != state {
		l.t.Errorf("task %d is %v, want %v", id, x.State, state)
	}
}

const day = 24 * time.Hour

func TestAJobOutlivesATwentiethOfItsAge(t *testing.T) {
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
		virtual(t, func(t *testing.T) {
			l, hosts := newOutageLab(t, 1, c.age)
			id := l.submit(sleep(day))
			time.Sleep(3 * time.Second)

			hosts[0].log.Cut(true)
			time.Sleep(freezeMargin + time.Millisecond)
			if l.isRunning(id) {
				t.Errorf("%+v: the program is not frozen", c)
			}
			hosts[0].cutFor(c.outage - freezeMargin)
			time.Sleep(3 * time.Second)
			l.wantAttempt(id, c.attempt)
		})
	}
}

// Beside an old job, young attempts and holders are lost as soon as ever, and their programs never continue.
func TestOnlyOldAttemptsWithoutGrantsAreExtended(t *testing.T) {
	virtual(t, func(t *testing.T) {
		l, hosts := newOutageLab(t, 1, 0)
		if _, err := hosts[0].log.Propose(t.Context(), &plane.SetResource{Name: "licence", Total: 1}); err != nil {
			t.Fatal(err)
		}
		claimant := sleep(day)
		claimant.Claims = []plane.Amount{{Resource: "licence", N: 1}}
		holder := sleep(day)
		holder.Name = "holder"
		old := l.submit(sleep(day), claimant, holder)
		time.Sleep(10 * time.Minute)
		young := l.submit(sleepOnce(day))
		time.Sleep(2 * time.Second)

		hosts[0].log.Cut(true)
		time.Sleep(sessionTTL + time.Second)
		l.wantState(old, plane.TaskRunning)
		l.wantState(old+1, plane.TaskPending)
		l.wantState(old+2, plane.TaskPending)
		l.wantState(young, plane.TaskFailed)
		l.m.runs(young, "nobody", true)

		hosts[0].cutFor(10 * time.Second)
		time.Sleep(3 * time.Second)
		l.wantAttempt(old, 1)
		l.wantAttempt(old+1, 2)
		l.wantAttempt(old+2, 2)
	})
}

func TestJobsDoNotWaitForAPeerWithoutExtensions(t *testing.T) {
	for _, sleeps := range []bool{false, true} {
		virtual(t, func(t *testing.T) {
			l, hosts := newOutageLab(t, 1, day)
			h := hosts[0]
			h.refuses.Store(!sleeps)
			id := l.submit(sleep(day))
			time.Sleep(5 * time.Second)
			if sleeps {
				h.refuses.Store(true)
				h.worker.announceShutdown(t.Context())
			}

			h.log.Cut(true)
			time.Sleep(sessionTTL + time.Second)
			l.wantState(id, plane.TaskPending)
			h.log.Cut(false)
			time.Sleep(3 * time.Second)
			l.wantAttempt(id, 2)
		})
	}
}

func TestACancelledJobDoesNotWaitForItsExtension(t *testing.T) {
	virtual(t, func(t *testing.T) {
		l, hosts := newOutageLab(t, 1, day)
		id := l.submit(sleep(day))
		time.Sleep(5 * time.Second)
		hosts[0].log.Cut(true)
		time.Sleep(time.Minute)
		if _, err := l.c.Peer("client").Propose(t.Context(), &plane.Cancel{ID: id}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second)
		l.wantState(id, plane.TaskCancelled)
	})
}

// The loss shows only with a flush after the outage. No program that sees the drive runs before that.
func TestJobsOfAHarmedMountStartAgain(t *testing.T) {
	for name, harm := range map[string]func(*link.MountHealth){
		"none":       func(m *link.MountHealth) { m.Unflushed = []uint64{8} },
		"loss":       func(m *link.MountHealth) { m.Unflushed, m.Failures = nil, 1 },
		"new daemon": func(m *link.MountHealth) { m.Unflushed, m.Daemon = nil, 2 },
		"no flush":   func(*link.MountHealth) {},
	} {
		t.Run(name, func(t *testing.T) { virtual(t, func(t *testing.T) { playHarm(t, harm, name != "none") }) })
	}
}

func playHarm(t *testing.T, harm func(*link.MountHealth), isHarmful bool) {
	l, hosts := newOutageLab(t, 1, day)
	h := hosts[0]
	blind := sleep(day)
	blind.TrustCache = true
	caller := blind
	caller.Name = "caller"
	id := l.submit(sleep(day), sleepOnce(day), blind, caller)
	time.Sleep(5 * time.Second)

	h.changeMount(func(m *link.MountHealth) { m.Unflushed = []uint64{7} })
	h.cutFor(20 * time.Second)
	time.Sleep(5 * time.Second)
	if l.isRunning(id) {
		t.Error("the program runs before its bytes are flushed")
	}
	h.changeMount(harm)
	time.Sleep(mountWaitMax)

	l.wantAttempt(id, map[bool]uint64{false: 1, true: 2}[isHarmful])
	l.wantAttempt(id+1, 1)
	l.wantAttempt(id+2, 1)
	l.wantAttempt(id+3, 2)
	if stderr := h.readStderr(t, id+1); strings.Contains(stderr, "was cut off") != isHarmful {
		t.Errorf("standard error of the task that cannot start again: %q", stderr)
	}
}

func TestAnAttemptStartsWhenItsMountServes(t *testing.T) {
	virtual(t, func(t *testing.T) {
		l, hosts := newOutageLab(t, 1, 0)
		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = false })
		blind := sleep(day)
		blind.TrustCache = true

		id := l.submit(sleep(day), blind)
		time.Sleep(5 * time.Second)

		l.wantAttempt(id+1, 1)
		if l.isRunning(id) {
			t.Error("the program runs before its mount serves")
		}

		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = true })
		time.Sleep(time.Second)

		l.wantAttempt(id, 1)
	})
}

func TestAnAttemptDoesNotWaitForItsMountForEver(t *testing.T) {
	virtual(t, func(t *testing.T) {
		l, hosts := newOutageLab(t, 1, 0)
		hosts[0].changeMount(func(m *link.MountHealth) { m.Serves = false })

		id := l.submit(sleep(day))
		time.Sleep(mountWaitMax + 5*time.Second)

		l.wantAttempt(id, 1)
	})
}

// Failures between two outages are forgotten, and those of an earlier outage count only once.
func TestEachOutageIsJudgedByItsOwnFailures(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(2, 12, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { virtual(t, func(t *testing.T) { playOutages(t, seed) }) })
	}
}

func playOutages(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 2))
	l, hosts := newOutageLab(t, 1, day)
	h := hosts[0]
	id := l.submit(sleep(day))
	attempt := uint64(1)

	for range 6 {
		h.changeMount(func(m *link.MountHealth) { m.Failures += r.Uint64N(2) })
		time.Sleep(5 * time.Second)

		h.log.Cut(true)
		time.Sleep(15 * time.Second)
		failures := r.Uint64N(2)
		h.changeMount(func(m *link.MountHealth) { m.Failures += failures })
		h.cutFor(time.Duration(r.Int64N(int64(time.Minute))))
		time.Sleep(5 * time.Second)

		attempt += failures
		l.wantAttempt(id, attempt)
	}
}

// The renewal that ends an outage was often sent at its beginning, so its time is over when it is answered.
func TestOneOutageGivesOneNote(t *testing.T) {
	virtual(t, func(t *testing.T) {
		l, hosts := newOutageLab(t, 1, day)
		h := hosts[0]
		id := l.submit(sleepOnce(day))
		time.Sleep(5 * time.Second)

		h.stalls.Store(true)
		time.Sleep(20 * time.Second)
		h.changeMount(func(m *link.MountHealth) { m.Failures++ })
		h.stalls.Store(false)
		time.Sleep(5 * time.Second)

		l.wantAttempt(id, 1)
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
func (p *sleeper) HoldsGrants() bool { return p.j.Task.Name == "holder" && p.CPU() > 2*time.Minute }

// LostCall implements ControlPlaneUser.
func (p *sleeper) LostCall() bool { return p.j.Task.Name == "caller" }

// Random histories of old and young jobs, with outages around the ends of their extensions. The machines of the lab
// fail the test if two attempts overlap.
func TestAttemptsOfLongJobsNeverOverlap(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.ByTier(2, 12, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { virtual(t, func(t *testing.T) { playLongJobs(t, seed) }) })
	}
}

func playLongJobs(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	l, hosts := newOutageLab(t, 3, time.Duration(r.IntN(4))*20*time.Second)
	upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	var ids []uint64

	for range 50 {
		switch h := hosts[r.IntN(3)]; r.IntN(14) {
		case 0, 1, 2:
			h.log.Cut(true)
			if r.IntN(3) == 0 {
				h.changeMount(func(m *link.MountHealth) { m.Failures++ })
			}
			h.cutFor(5*time.Second + upTo(15*time.Second))
			h.log.LoseAnswers(r.IntN(3))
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
			s := sleep(upTo(5 * time.Minute))
			s.Name = []string{"sleep", "sleep", "linger", "holder"}[r.IntN(4)]
			s.Once = r.IntN(6) == 0
			s.Env = plane.RunOptions{Grace: upTo(30 * time.Second)}.Variables(nil)
			ids = append(ids, l.submitSurely(s))
		}
		time.Sleep(upTo(10 * time.Second))
	}

	for _, id := range ids {
		x := l.wait(id)
		if x.State != plane.TaskDone && !x.Once && x.Lost < plane.LostMax {
			t.Errorf("%+v", x)
		}
	}
}
