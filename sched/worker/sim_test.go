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
		sim := startCluster(t, 3)
		time.Sleep(2 * time.Second)
		specs := make([]plane.Spec, 30)
		for i := range specs {
			specs[i] = sleepSpec(time.Second)
		}

		first := sim.submit(specs...)
		start := time.Now()
		for i := range specs {
			sim.waitForEnd(first + uint64(i))
		}

		if took := time.Since(start); took > 8*time.Second {
			t.Errorf("30 seconds of work on 6 slots took %v", took)
		}
		for _, host := range sim.hosts {
			if n := sim.tracker.attemptsByPeer[host.machine.peer]; n < 8 || n > 12 {
				t.Errorf("%s ran %d of 30", host.machine.peer, n)
			}
		}
	})
}

// Short tasks are taken ahead. Tasks that turn out to be long are given back, and no peer is idle meanwhile.
func TestTasksBehindLongOnesAreGivenBack(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 3)
		time.Sleep(2 * time.Second)
		short := make([]plane.Spec, 60)
		for i := range short {
			short[i] = sleepSpec(time.Millisecond)
		}

		first := sim.submit(short...)
		for i := range short {
			sim.waitForEnd(first + uint64(i))
		}

		time.Sleep(2 * time.Second) // the other peers hear of it
		if room := sim.hosts[0].worker.capacity(); room != 2*(1+prefetchMax) {
			t.Errorf("room for %d", room)
		}

		long := make([]plane.Spec, 12)
		for i := range long {
			long[i] = sleepSpec(10 * time.Second)
		}
		start := time.Now()
		first = sim.submit(long...)
		for i := range long {
			if task := sim.waitForEnd(first + uint64(i)); task.Failures+task.Lost > 0 || task.Attempt != 1 {
				t.Errorf("%+v", task)
			}
		}
		if took := time.Since(start); took > 23*time.Second {
			t.Errorf("120 seconds of work on 6 slots took %v", took)
		}
	})
}

// If a peer counts as present but does not take its tasks, others take them after a moment.
func TestTasksOfUnresponsivePeerAreTakenByOthers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		sim.hosts[1].crash() // its last report is valid for some seconds

		start := time.Now()
		first := sim.submit(sleepSpec(0), sleepSpec(0), sleepSpec(0), sleepSpec(0))
		for i := range uint64(4) {
			if task := sim.waitForEnd(first + i); task.Peer != "host-a" {
				t.Errorf("%+v", task)
			}
		}
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("took %v", took)
		}
		sim.hosts[1].start()
	})
}

// A program whose runtime one peer lacks runs on another peer. If there is none, it fails.
func TestTasksWithAMissingRuntimeGoToOtherPeers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 3)
		time.Sleep(2 * time.Second)

		needsHostB := plane.Spec{Name: "picky"}
		first := sim.submit(needsHostB, needsHostB, needsHostB, needsHostB, needsHostB, needsHostB)
		for id := first; id < first+6; id++ {
			if task := sim.waitForEnd(id); task.State != plane.TaskDone || task.Peer != "host-b" || task.Attempt != 1 {
				t.Errorf("%d: %v on %s in attempt %d", id, task.State, task.Peer, task.Attempt)
			}
		}

		sim.hosts[1].daemon.Drain(true)
		time.Sleep(time.Second)
		start := time.Now()
		task := sim.waitForEnd(sim.submit(needsHostB))
		if took := time.Since(start); task.State != plane.TaskFailed || task.ExitCode != 1 ||
			took > avoidTaskFor+2*time.Second {
			t.Errorf("%v after %v: %+v", task.State, took, task)
		}
	})
}

// Tasks that work on the drive run on peers that have mounted it. If there is none they wait, and hold up no others.
func TestDriveTasksRunOnlyOnPeersWithMount(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 3)
		mountedHost := sim.hosts[1]
		mountedHost.stop()
		mountedHost.mount = "/home/ann/dfs"
		mountedHost.start()
		time.Sleep(2 * time.Second)

		onDrive := plane.Spec{Dir: "/films"}
		checkRunOnHostB := func(first uint64) {
			t.Helper()
			for id := first; id < first+6; id++ {
				if task := sim.waitForEnd(id); task.State != plane.TaskDone || task.Peer != "host-b" ||
					task.Attempt != 1 {
					t.Errorf("%d: %v on %s in attempt %d: %s", id, task.State, task.Peer, task.Attempt, task.Error)
				}
			}
		}
		checkRunOnHostB(sim.submit(onDrive, onDrive, onDrive, onDrive, onDrive, onDrive))

		mountedHost.stop()
		time.Sleep(2 * time.Second)
		waiting := sim.submit(onDrive, onDrive, onDrive, onDrive, onDrive, onDrive)
		if task := sim.waitForEnd(sim.submit(plane.Spec{})); task.State != plane.TaskDone || sim.anyEnded(waiting, 6) {
			t.Errorf("%v behind tasks that wait for a mount", task.State)
		}
		mountedHost.start()
		checkRunOnHostB(waiting)
	})
}

// Many tasks that no peer can run now, because they need more memory than there is, keep no other task from running.
func TestUnrunnableTasksDoNotBlockOthers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		huge := make([]plane.Spec, 500)
		for i := range huge {
			huge[i].Memory = 1 << 60
		}
		sim.submit(huge...)

		start := time.Now()
		first := sim.submit(make([]plane.Spec, 40)...)
		for id := first; id < first+40; id++ {
			sim.waitForEnd(id)
		}
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("after %v", took)
		}
	})
}

// The tasks of a dead peer start elsewhere as soon as that is safe.
func TestTasksOfADeadPeerRunElsewhere(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		id := sim.submit(sleepSpec(time.Minute))
		time.Sleep(10 * time.Second)

		dead := sim.hosts[0]
		other := "host-b"
		if sim.task(id).Peer == other {
			dead = sim.hosts[1]
			other = "host-a"
		}

		dead.crash()
		start := time.Now()
		for sim.task(id).Peer != other {
			time.Sleep(10 * time.Millisecond)
		}
		if took := time.Since(start); took > sessionTTL+time.Second {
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
		sim := startCluster(t, 1)
		time.Sleep(2 * time.Second)
		id := sim.submit(sleepSpec(10 * time.Second))
		time.Sleep(2 * time.Second)

		sim.hosts[0].daemon.Cut(true)
		time.Sleep(sessionTTL - freezeMargin + time.Second)
		w := sim.hosts[0].worker
		w.slots.mu.Lock()
		halted := w.slots.halted
		w.slots.mu.Unlock()
		if !halted {
			t.Error("it goes on, and may soon be another's")
		}

		sim.hosts[0].daemon.Cut(false)
		if task := sim.waitForEnd(id); task.State != plane.TaskDone || task.Attempt != 1 {
			t.Errorf("%+v", task)
		}
	})
}

func TestCancelEndsRunningTask(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		id := sim.submit(sleepSpec(time.Hour))
		for sim.task(id).State != plane.TaskRunning {
			time.Sleep(10 * time.Millisecond)
		}

		if _, err := sim.hosts[0].daemon.Propose(t.Context(), &plane.Cancel{ID: id}); err != nil {
			t.Fatal(err)
		}

		start := time.Now()
		if task := sim.waitForEnd(id); task.State != plane.TaskCancelled || time.Since(start) > time.Second {
			t.Errorf("%+v after %v", task, time.Since(start))
		}
	})
}

// No other peer may run the tasks of a stopping worker while their programs are still ending. Afterwards the tasks run
// elsewhere.
func TestStoppingWorkerWaitsForItsPrograms(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		id := sim.submit(plane.Spec{Name: "linger", Estimate: int64(30 * time.Second)})
		for sim.task(id).State != plane.TaskRunning {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)

		for _, host := range sim.hosts {
			if host.machine.peer != sim.task(id).Peer {
				continue
			}
			start := time.Now()
			host.stop()
			if took := time.Since(start); took < shutdownGrace || took > shutdownGrace+time.Second {
				t.Errorf("a program that does not end holds the worker for %v", took)
			}
		}

		if task := sim.waitForEnd(id); task.State != plane.TaskDone || task.Attempt != 2 || task.Lost != 0 {
			t.Errorf("%+v", task)
		}
	})
}

func TestOnlyCrashesCountAsLostAttempts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		host := sim.hosts[0]
		once := sleepSpec(time.Hour)
		once.Once = true
		id := sim.submit(sleepSpec(time.Hour), once)

		interruptRepeatedly := func(endWorker func()) plane.Task {
			for range plane.LostMax {
				time.Sleep(10 * time.Second)
				endWorker()
				host.start()
			}
			time.Sleep(10 * time.Second)
			return sim.task(id)
		}

		if task := interruptRepeatedly(func() { host.stop() }); task.State != plane.TaskRunning ||
			task.Attempt != plane.LostMax+1 {
			t.Errorf("after clean stops: %+v", task)
		}
		if task := sim.task(id + 1); task.State != plane.TaskFailed || task.Attempt != 1 {
			t.Errorf("a task that may run only once: %+v", task)
		}
		if task := interruptRepeatedly(host.crash); task.State != plane.TaskFailed || task.Attempt != 2*plane.LostMax {
			t.Errorf("after crashes: %+v", task)
		}
	})
}

// The programs of a drained peer are asked to end, and run elsewhere. After the draining the peer takes tasks again.
func TestTasksOfADrainedPeerRunElsewhere(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 2)
		time.Sleep(2 * time.Second)
		lingering := plane.Spec{Name: "linger", Estimate: int64(30 * time.Second)}
		first := sim.submit(lingering, lingering, lingering, lingering)
		time.Sleep(time.Second)

		drained, other := sim.hosts[0], sim.hosts[1]
		firstPeer := map[uint64]string{}
		for id := first; id < first+4; id++ {
			firstPeer[id] = sim.task(id).Peer
		}

		drained.daemon.Drain(true)
		for id, peer := range firstPeer {
			task := sim.waitForEnd(id)
			if task.State != plane.TaskDone || task.Peer != other.machine.peer {
				t.Errorf("%d: %v on %s, attempt %d", id, task.State, task.Peer, task.Attempt)
			}
			if wasOnDrained := peer == drained.machine.peer; wasOnDrained != (task.Attempt == 2) {
				t.Errorf("%d ran on %s first, and then in attempt %d", id, peer, task.Attempt)
			}
		}

		drained.daemon.Drain(false)
		other.daemon.Drain(true)
		if task := sim.waitForEnd(sim.submit(sleepSpec(time.Second))); task.Peer != drained.machine.peer {
			t.Errorf("undrained, and the task ran on %s", task.Peer)
		}
	})
}

// Open shells, however many, keep no task from running.
func TestOpenShellsTakeNoSlot(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		shell := sleepSpec(time.Hour)
		shell.Columns = 80
		shell.Rows = 24
		first := sim.submit(shell, shell, shell, shell)
		for i := range uint64(4) {
			for sim.task(first+i).State != plane.TaskRunning {
				time.Sleep(10 * time.Millisecond)
			}
		}

		start := time.Now()
		if task := sim.waitForEnd(sim.submit(sleepSpec(time.Second))); task.State != plane.TaskDone ||
			time.Since(start) > 3*time.Second {
			t.Errorf("%+v after %v", task, time.Since(start))
		}
		if _, err := sim.hosts[0].daemon.Propose(t.Context(), &plane.Cancel{ID: first}); err != nil {
			t.Fatal(err)
		}
		sim.waitForEnd(first)
	})
}

func TestOutputIsReadableWhileTaskRuns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		id := sim.submit(sleepSpec(time.Minute))
		for sim.task(id).State != plane.TaskRunning {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)

		w := sim.hosts[0].worker
		pieces, next, ended, err := w.Read(t.Context(), id, 1, 0)
		if err != nil || ended || len(pieces) != 1 || string(pieces[0].Data) != "attempt 1\n" ||
			pieces[0].Stream != Stdout {
			t.Fatal(pieces, ended, err)
		}
		// This read waits for the end of the attempt.
		pieces, _, ended, err = w.Read(t.Context(), id, 1, next)
		if err != nil || !ended || len(pieces) != 0 {
			t.Fatal(pieces, ended, err)
		}
		if _, _, _, err := w.Read(t.Context(), id, 2, 0); !errors.Is(err, fault.NotExist) {
			t.Fatal(err)
		}
	})
}

// An idle peer starts a task in the same moment in which it takes it.
func TestIdlePeerStartsTaskAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		time.Sleep(2*time.Second + reportInterval/2)
		start := time.Now()
		for id := sim.submit(sleepSpec(0)); !sim.task(id).State.Ended(); time.Sleep(time.Microsecond) {
			if time.Since(start) >= stepPauseMin/2 {
				t.Fatal("it waits for the next look at the list of tasks")
			}
		}
	})
}

// The reason why a program cannot start is the error of its task, and not also its output.
func TestRefusedTaskHasErrorButNoOutput(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 1)
		task := sim.waitForEnd(sim.submit(plane.Spec{Name: "impossible"}))
		pieces, _, ended, err := sim.hosts[0].worker.Read(t.Context(), task.ID, task.Attempt, 0)
		if !strings.Contains(task.Error, errImpossible.Error()) || len(pieces) > 0 || !ended || err != nil {
			t.Errorf("%q, output %v, %v %v", task.Error, pieces, ended, err)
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
			sim := startCluster(t, 1)
			if _, err := sim.hosts[0].daemon.Propose(t.Context(),
				&plane.SetDiscipline{Discipline: discipline, Quantum: int64(50 * time.Millisecond)}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)

			specs := make([]plane.Spec, 8) // they run on two slots
			for i := range specs {
				specs[i] = sleepSpec(time.Second)
			}
			first := sim.submit(specs...)
			start := time.Now()
			for !sim.anyEnded(first, 8) {
				time.Sleep(10 * time.Millisecond)
			}

			if took := time.Since(start); took < want-300*time.Millisecond || took > want+300*time.Millisecond {
				t.Errorf("%s: the first ended after %v, want %v", discipline, took, want)
			}
			for i := range uint64(8) {
				sim.waitForEnd(first + i)
			}
			if took := time.Since(start); took > 4500*time.Millisecond {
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
	rng := rand.New(rand.NewPCG(seed, 0))
	sim := startCluster(t, 3)
	submitted := map[uint64]plane.Spec{}

	for range 40 {
		switch host := sim.hosts[rng.IntN(3)]; rng.IntN(8) {
		case 0:
			host.daemon.Cut(true)
			time.Sleep(time.Duration(rng.IntN(20_000)) * time.Millisecond)
			host.daemon.Cut(false)
		case 1:
			host.crash()
			time.Sleep(time.Duration(rng.IntN(15_000)) * time.Millisecond)
			host.start()
		case 2:
			host.daemon.LoseAnswers(1 + rng.IntN(3))
		default:
			spec := sleepSpec(time.Duration(rng.IntN(30_000)) * time.Millisecond)
			spec.Retries = uint64(rng.IntN(2))
			if rng.IntN(5) == 0 {
				spec.Name = "fail"
			}
			submitted[sim.submitViaClient(spec)] = spec
		}
		time.Sleep(time.Duration(rng.IntN(2_000)) * time.Millisecond)
	}

	for id, spec := range submitted {
		task := sim.waitForEnd(id)
		want := plane.TaskDone
		if spec.Name == "fail" || task.Lost >= plane.LostMax {
			want = plane.TaskFailed
		}
		if task.State != want || (spec.Name == "fail" && task.Cause == plane.Exited && task.Failures != spec.Retries) {
			t.Errorf("seed %d: %+v", seed, task)
		}
		if want == plane.TaskDone && string(task.Result) != `"`+task.Peer+`"` {
			t.Errorf("seed %d: %s published, and %s ran it last", seed, task.Result, task.Peer)
		}
	}
}
