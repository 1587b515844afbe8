package worker

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/net/testenv"
	"dfs/sched/plane"
)

var simSeed = flag.Uint64("worker.seed", 0, "play this one history; 0: several")

func TestTasksSpreadEvenlyOverPeers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 3)
		time.Sleep(2 * time.Second)
		specs := make([]plane.Spec, 30)
		for i := range specs {
			specs[i] = sleepSpec(time.Second)
		}

		first := l.submit(specs...)
		begun := time.Now()
		for i := range specs {
			l.waitForEnd(first + uint64(i))
		}

		if took := time.Since(begun); took > 8*time.Second {
			t.Errorf("30 seconds of work on 6 slots took %v", took)
		}
		for _, h := range l.hosts {
			if n := l.tracker.attemptsByPeer[h.machine.peer]; n < 8 || n > 12 {
				t.Errorf("%s ran %d of 30", h.machine.peer, n)
			}
		}
	})
}

// Short tasks are taken ahead. Tasks that turn out to be long are given back, and no peer is idle meanwhile.
func TestTasksBehindLongOnesAreGivenBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 3)
		time.Sleep(2 * time.Second)
		short := make([]plane.Spec, 60)
		for i := range short {
			short[i] = sleepSpec(time.Millisecond)
		}

		first := l.submit(short...)
		for i := range short {
			l.waitForEnd(first + uint64(i))
		}

		time.Sleep(2 * time.Second) // the other peers hear of it
		if room := l.hosts[0].worker.capacity(); room != 2*(1+prefetchMax) {
			t.Errorf("room for %d", room)
		}

		long := make([]plane.Spec, 12)
		for i := range long {
			long[i] = sleepSpec(10 * time.Second)
		}
		begun := time.Now()
		first = l.submit(long...)
		for i := range long {
			if x := l.waitForEnd(first + uint64(i)); x.Failures+x.Lost > 0 || x.Attempt != 1 {
				t.Errorf("%+v", x)
			}
		}
		if took := time.Since(begun); took > 23*time.Second {
			t.Errorf("120 seconds of work on 6 slots took %v", took)
		}
	})
}

// If a peer counts as present but does not take its tasks, others take them after a moment.
func TestTasksOfUnresponsivePeerAreTakenByOthers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		l.hosts[1].crash() // its last report is valid for some seconds

		begun := time.Now()
		first := l.submit(sleepSpec(0), sleepSpec(0), sleepSpec(0), sleepSpec(0))
		for i := range uint64(4) {
			if x := l.waitForEnd(first + i); x.Peer != "host-a" {
				t.Errorf("%+v", x)
			}
		}
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("took %v", took)
		}
		l.hosts[1].start()
	})
}

// A program that needs what one peer lacks runs on another. If there is none, it fails.
func TestTasksWithAMissingRuntimeGoToOtherPeers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 3)
		time.Sleep(2 * time.Second)

		picky := plane.Spec{Name: "picky"}
		first := l.submit(picky, picky, picky, picky, picky, picky)
		for id := first; id < first+6; id++ {
			if x := l.waitForEnd(id); x.State != plane.TaskDone || x.Peer != "host-b" || x.Attempt != 1 {
				t.Errorf("%d: %v on %s in attempt %d", id, x.State, x.Peer, x.Attempt)
			}
		}

		l.hosts[1].daemon.Drain(true)
		time.Sleep(time.Second)
		begun := time.Now()
		x := l.waitForEnd(l.submit(picky))
		if took := time.Since(begun); x.State != plane.TaskFailed || x.ExitCode != 1 ||
			took > avoidTaskFor+2*time.Second {
			t.Errorf("%v after %v: %+v", x.State, took, x)
		}
	})
}

// Tasks that work on the drive run on peers that have mounted it. If there is none they wait, and hold up no others.
func TestDriveTasksRunOnlyOnPeersWithMount(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 3)
		b := l.hosts[1]
		b.stop()
		b.mount = "/home/ann/dfs"
		b.start()
		time.Sleep(2 * time.Second)

		onDrive := plane.Spec{Dir: "/films"}
		run := func(first uint64) {
			t.Helper()
			for id := first; id < first+6; id++ {
				if x := l.waitForEnd(id); x.State != plane.TaskDone || x.Peer != "host-b" || x.Attempt != 1 {
					t.Errorf("%d: %v on %s in attempt %d: %s", id, x.State, x.Peer, x.Attempt, x.Error)
				}
			}
		}
		run(l.submit(onDrive, onDrive, onDrive, onDrive, onDrive, onDrive))

		b.stop()
		time.Sleep(2 * time.Second)
		waiting := l.submit(onDrive, onDrive, onDrive, onDrive, onDrive, onDrive)
		if x := l.waitForEnd(l.submit(plane.Spec{})); x.State != plane.TaskDone || l.anyEnded(waiting, 6) {
			t.Errorf("%v behind tasks that wait for a mount", x.State)
		}
		b.start()
		run(waiting)
	})
}

// Many tasks that no peer can run now, because they need more memory than there is, keep no other task from running.
func TestUnrunnableTasksDoNotBlockOthers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		huge := make([]plane.Spec, 500)
		for i := range huge {
			huge[i].Memory = 1 << 60
		}
		l.submit(huge...)

		begun := time.Now()
		first := l.submit(make([]plane.Spec, 40)...)
		for id := first; id < first+40; id++ {
			l.waitForEnd(id)
		}
		if took := time.Since(begun); took > 5*time.Second {
			t.Errorf("after %v", took)
		}
	})
}

// The tasks of a dead peer start elsewhere as soon as that is safe.
func TestTasksOfADeadPeerRunElsewhere(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		id := l.submit(sleepSpec(time.Minute))
		time.Sleep(10 * time.Second)

		dead := l.hosts[0]
		other := "host-b"
		if l.task(id).Peer == other {
			dead = l.hosts[1]
			other = "host-a"
		}

		dead.crash()
		begun := time.Now()
		for l.task(id).Peer != other {
			time.Sleep(10 * time.Millisecond)
		}
		if took := time.Since(begun); took > sessionTTL+time.Second {
			t.Errorf("after %v", took)
		} else {
			t.Logf("after %v", took)
		}
		dead.start()
	})
}

// If the cluster does not answer for some seconds, no work is lost: programs are frozen and then continue.
func TestShortOutageCostsNoAttempt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		time.Sleep(2 * time.Second)
		id := l.submit(sleepSpec(10 * time.Second))
		time.Sleep(2 * time.Second)

		l.hosts[0].daemon.Cut(true)
		time.Sleep(sessionTTL - freezeMargin + time.Second)
		w := l.hosts[0].worker
		w.slots.mu.Lock()
		halted := w.slots.halted
		w.slots.mu.Unlock()
		if !halted {
			t.Error("it goes on, and may soon be another's")
		}

		l.hosts[0].daemon.Cut(false)
		if x := l.waitForEnd(id); x.State != plane.TaskDone || x.Attempt != 1 {
			t.Errorf("%+v", x)
		}
	})
}

func TestCancelEndsRunningTask(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		id := l.submit(sleepSpec(time.Hour))
		for l.task(id).State != plane.TaskRunning {
			time.Sleep(10 * time.Millisecond)
		}

		if _, err := l.hosts[0].daemon.Propose(t.Context(), &plane.Cancel{ID: id}); err != nil {
			t.Fatal(err)
		}

		begun := time.Now()
		if x := l.waitForEnd(id); x.State != plane.TaskCancelled || time.Since(begun) > time.Second {
			t.Errorf("%+v after %v", x, time.Since(begun))
		}
	})
}

// While the programs of a worker that ends take their time, no other peer may run their tasks. Then these run
// elsewhere.
func TestStoppingWorkerWaitsForItsPrograms(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		id := l.submit(plane.Spec{Name: "linger", Estimate: int64(30 * time.Second)})
		for l.task(id).State != plane.TaskRunning {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)

		for _, h := range l.hosts {
			if h.machine.peer != l.task(id).Peer {
				continue
			}
			begun := time.Now()
			h.stop()
			if took := time.Since(begun); took < shutdownGrace || took > shutdownGrace+time.Second {
				t.Errorf("a program that does not end holds the worker for %v", took)
			}
		}

		if x := l.waitForEnd(id); x.State != plane.TaskDone || x.Attempt != 2 || x.Lost != 0 {
			t.Errorf("%+v", x)
		}
	})
}

func TestOnlyCrashesCountAsLostAttempts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		h := l.hosts[0]
		once := sleepSpec(time.Hour)
		once.Once = true
		id := l.submit(sleepSpec(time.Hour), once)

		interrupt := func(end func()) plane.Task {
			for range plane.LostMax {
				time.Sleep(10 * time.Second)
				end()
				h.start()
			}
			time.Sleep(10 * time.Second)
			return l.task(id)
		}

		if x := interrupt(func() { h.stop() }); x.State != plane.TaskRunning || x.Attempt != plane.LostMax+1 {
			t.Errorf("after clean stops: %+v", x)
		}
		if x := l.task(id + 1); x.State != plane.TaskFailed || x.Attempt != 1 {
			t.Errorf("a task that may run only once: %+v", x)
		}
		if x := interrupt(h.crash); x.State != plane.TaskFailed || x.Attempt != 2*plane.LostMax {
			t.Errorf("after crashes: %+v", x)
		}
	})
}

// The programs of a drained peer are asked to end, and run elsewhere. After the draining the peer takes tasks again.
func TestTasksOfADrainedPeerRunElsewhere(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		lingers := plane.Spec{Name: "linger", Estimate: int64(30 * time.Second)}
		first := l.submit(lingers, lingers, lingers, lingers)
		time.Sleep(time.Second)

		drained, other := l.hosts[0], l.hosts[1]
		before := map[uint64]string{}
		for id := first; id < first+4; id++ {
			before[id] = l.task(id).Peer
		}

		drained.daemon.Drain(true)
		for id, peer := range before {
			x := l.waitForEnd(id)
			if x.State != plane.TaskDone || x.Peer != other.machine.peer {
				t.Errorf("%d: %v on %s, attempt %d", id, x.State, x.Peer, x.Attempt)
			}
			if again := peer == drained.machine.peer; again != (x.Attempt == 2) {
				t.Errorf("%d ran on %s first, and then in attempt %d", id, peer, x.Attempt)
			}
		}

		drained.daemon.Drain(false)
		other.daemon.Drain(true)
		if x := l.waitForEnd(l.submit(sleepSpec(time.Second))); x.Peer != drained.machine.peer {
			t.Errorf("undrained, and the task ran on %s", x.Peer)
		}
	})
}

// Open shells, however many, keep no task from running.
func TestOpenShellsTakeNoSlot(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		shell := sleepSpec(time.Hour)
		shell.Columns = 80
		shell.Rows = 24
		first := l.submit(shell, shell, shell, shell)
		for i := range uint64(4) {
			for l.task(first+i).State != plane.TaskRunning {
				time.Sleep(10 * time.Millisecond)
			}
		}

		begun := time.Now()
		if x := l.waitForEnd(l.submit(sleepSpec(time.Second))); x.State != plane.TaskDone ||
			time.Since(begun) > 3*time.Second {
			t.Errorf("%+v after %v", x, time.Since(begun))
		}
		if _, err := l.hosts[0].daemon.Propose(t.Context(), &plane.Cancel{ID: first}); err != nil {
			t.Fatal(err)
		}
		l.waitForEnd(first)
	})
}

func TestOutputIsReadableWhileTaskRuns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		id := l.submit(sleepSpec(time.Minute))
		for l.task(id).State != plane.TaskRunning {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)

		w := l.hosts[0].worker
		ps, next, ended, err := w.Read(t.Context(), id, 1, 0)
		if err != nil || ended || len(ps) != 1 || string(ps[0].Data) != "attempt 1\n" || ps[0].Stream != Stdout {
			t.Fatal(ps, ended, err)
		}
		// it waits for the end
		if ps, _, ended, err := w.Read(t.Context(), id, 1, next); err != nil || !ended || len(ps) != 0 {
			t.Fatal(ps, ended, err)
		}
		if _, _, _, err := w.Read(t.Context(), id, 2, 0); !errors.Is(err, fault.NotExist) {
			t.Fatal(err)
		}
	})
}

// An idle peer starts a task in the same moment in which it takes it.
func TestIdlePeerStartsTaskAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		time.Sleep(2*time.Second + reportInterval/2)
		begun := time.Now()
		for id := l.submit(sleepSpec(0)); !l.task(id).State.Ended(); time.Sleep(time.Microsecond) {
			if time.Since(begun) >= stepPauseMin/2 {
				t.Fatal("it waits for the next look at the list of tasks")
			}
		}
	})
}

// The reason why a program cannot start is the error of its task, and not also its output.
func TestRefusedTaskHasErrorButNoOutput(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 1)
		x := l.waitForEnd(l.submit(plane.Spec{Name: "impossible"}))
		ps, _, ended, err := l.hosts[0].worker.Read(t.Context(), x.ID, x.Attempt, 0)
		if !strings.Contains(x.Error, errImpossible.Error()) || len(ps) > 0 || !ended || err != nil {
			t.Errorf("%q, output %v, %v %v", x.Error, ps, ended, err)
		}
	})
}

// With turns, tasks that start together end together; without turns, one after the other.
func TestOnlyRoundRobinInterleavesTasks(t *testing.T) {
	for discipline, want := range map[string]time.Duration{
		"rr":       4 * time.Second,
		"fcfs":     time.Second,
		"priority": time.Second,
	} {
		inVirtualTime(t, func(t *testing.T) {
			l := startCluster(t, 1)
			if _, err := l.hosts[0].daemon.Propose(t.Context(),
				&plane.SetDiscipline{Discipline: discipline, Quantum: int64(50 * time.Millisecond)}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)

			specs := make([]plane.Spec, 8) // they run on two slots
			for i := range specs {
				specs[i] = sleepSpec(time.Second)
			}
			first := l.submit(specs...)
			begun := time.Now()
			for !l.anyEnded(first, 8) {
				time.Sleep(10 * time.Millisecond)
			}

			if took := time.Since(begun); took < want-300*time.Millisecond || took > want+300*time.Millisecond {
				t.Errorf("%s: the first ended after %v, want %v", discipline, took, want)
			}
			for i := range uint64(8) {
				l.waitForEnd(first + i)
			}
			if took := time.Since(begun); took > 4500*time.Millisecond {
				t.Errorf("%s: 8 seconds of work on 2 slots took %v", discipline, took)
			}
		})
	}
}

// Random histories: peers are cut off, crash and come back while tasks run. No task is lost, none runs twice at the
// same time, and all end.
func TestNoTaskIsLostUnderRandomFailures(t *testing.T) {
	if *simSeed != 0 {
		inVirtualTime(t, func(t *testing.T) { runRandomFailures(t, *simSeed) })
		return
	}
	for seed := range testenv.Seeds(t, testenv.ByTier(4, 20, 300)) {
		seed++ // the flag cannot name 0
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { runRandomFailures(t, seed) })
		})
	}
}

func runRandomFailures(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	l := startCluster(t, 3)
	submitted := map[uint64]plane.Spec{}

	for range 40 {
		switch h := l.hosts[r.IntN(3)]; r.IntN(8) {
		case 0:
			h.daemon.Cut(true)
			time.Sleep(time.Duration(r.IntN(20_000)) * time.Millisecond)
			h.daemon.Cut(false)
		case 1:
			h.crash()
			time.Sleep(time.Duration(r.IntN(15_000)) * time.Millisecond)
			h.start()
		case 2:
			h.daemon.LoseAnswers(1 + r.IntN(3))
		default:
			s := sleepSpec(time.Duration(r.IntN(30_000)) * time.Millisecond)
			s.Retries = uint64(r.IntN(2))
			if r.IntN(5) == 0 {
				s.Name = "fail"
			}
			submitted[l.submitViaClient(s)] = s
		}
		time.Sleep(time.Duration(r.IntN(2_000)) * time.Millisecond)
	}

	for id, s := range submitted {
		x := l.waitForEnd(id)
		want := plane.TaskDone
		if s.Name == "fail" || x.Lost >= plane.LostMax {
			want = plane.TaskFailed
		}
		if x.State != want || (s.Name == "fail" && x.Cause == plane.Exited && x.Failures != s.Retries) {
			t.Errorf("seed %d: %+v", seed, x)
		}
		if want == plane.TaskDone && string(x.Result) != `"`+x.Peer+`"` {
			t.Errorf("seed %d: %s published, and %s ran it last", seed, x.Result, x.Peer)
		}
	}
}
