package worker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"dfs/net/testenv"
	"dfs/sched/plane"
)

const (
	sizedCPUs   = 4
	sizedMemory = 8 << 30
)

// sizedMachine fails the test if its programs have more CPUs or memory than it has. The kernel kills the first attempt
// of a program with the name "evicted".
type sizedMachine struct {
	fakeMachine
	mu       sync.Mutex
	programs []*fakeProcess
}

type sizedProcess struct{ *fakeProcess }

func (p sizedProcess) WasEvicted() bool {
	return p.job.Task.Name == "evicted" && p.job.Task.Attempt == 1
}

func (m *sizedMachine) Start(ctx context.Context, j Job) (Process, error) {
	p, err := m.fakeMachine.Start(ctx, j)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.programs = append(m.programs, p.(*fakeProcess))
	return sizedProcess{p.(*fakeProcess)}, nil
}

// load returns the CPUs of the programs that run, and the memory of those that have not ended.
func (m *sizedMachine) load() (cpus uint64, memory int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.programs {
		p.mu.Lock()
		if !p.ended {
			memory += p.job.Task.Memory
			if !p.frozen {
				cpus += p.job.Task.Needs().CPUs
			}
		}
		p.mu.Unlock()
	}
	return cpus, memory
}

// startSizedCluster returns a cluster, and a function that lets time pass and checks the machines meanwhile.
func startSizedCluster(t *testing.T, n int) (sim *simulatedCluster, advanceTime func(time.Duration)) {
	sim = startCluster(t, n)
	var machines []*sizedMachine
	for _, host := range sim.hosts {
		m := &sizedMachine{fakeMachine: host.machine}
		machines = append(machines, m)
		host.stop()
		host.adjustOptions = func(opts *Options) {
			opts.Launcher = m
			opts.Slots = sizedCPUs
			opts.MemoryFree = func() uint64 { return sizedMemory }
		}
		host.start()
	}
	time.Sleep(2*time.Second + time.Microsecond) // checks fall between the moments at which turns change

	return sim, func(d time.Duration) {
		t.Helper()
		for deadline := time.Now().Add(d); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
			for _, m := range machines {
				if cpus, memory := m.load(); cpus > sizedCPUs || memory > sizedMemory {
					t.Fatalf("%s runs programs with %d CPUs and %d MiB", m.peer, cpus, memory>>20)
				}
			}
		}
	}
}

func sizedSpec(d time.Duration, cpus uint64, memory int64) plane.Spec {
	return plane.Spec{Estimate: int64(d), CPUs: cpus, Memory: memory}
}

// Random histories of tasks of all sizes, under each discipline, while peers are cut off and crash.
func TestSizedTasksOverbookNoMachine(t *testing.T) {
	disciplines := []string{"priority", "rr", "fcfs", "mlfq", "sjf"}
	for seed := range testenv.Seeds(t, testenv.ByTier(3, 15, 300)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				sim, advanceTime := startSizedCluster(t, 3)
				discipline := &plane.SetDiscipline{Discipline: disciplines[seed%5], Quantum: int64(time.Second / 4)}
				if _, err := sim.hosts[0].daemon.Propose(t.Context(), discipline); err != nil {
					t.Fatal(err)
				}

				var ids []uint64
				for range 60 {
					switch host := sim.hosts[random.IntN(3)]; random.IntN(20) {
					case 0:
						host.daemon.Cut(true)
						advanceTime(time.Duration(random.IntN(10)) * time.Second)
						host.daemon.Cut(false)
					case 1:
						host.crash()
						host.start()
					case 2:
						host.daemon.LoseAnswers(2)
					default:
						spec := sizedSpec(time.Duration(1+random.IntN(5_000))*time.Millisecond, 0, random.Int64N(7)<<30)
						spec.CPUs = random.Uint64N(sizedCPUs + 1)
						ids = append(ids, sim.submitViaClient(spec))
					}
					advanceTime(time.Duration(random.IntN(3)) * 100 * time.Millisecond)
				}

				deadline := time.Now().Add(5 * time.Minute)
				for _, id := range ids {
					for !sim.task(id).State.Ended() && time.Now().Before(deadline) {
						advanceTime(time.Second)
					}
					if task := sim.task(id); task.State != plane.TaskDone && task.Lost < plane.LostMax {
						t.Fatalf("%+v", task)
					}
				}
			})
		})
	}
}

// Workers take the tasks of slow peers, and take short tasks in advance. Neither may use the kept room.
func TestLargeTaskIsNotStarvedByLaterSmallOnes(t *testing.T) {
	for _, length := range []time.Duration{10 * time.Millisecond, time.Second} {
		inVirtualTime(t, func(t *testing.T) {
			sim, advanceTime := startSizedCluster(t, 2)
			specs := make([]plane.Spec, 300)
			for i := range specs {
				specs[i] = sleepSpec(length * time.Duration(1+i%7))
			}
			const large = 40
			specs[large].CPUs = sizedCPUs
			first := sim.submit(specs...)

			for !sim.task(first + large).State.Ended() {
				advanceTime(time.Second / 10)
			}
			if task := sim.task(first + large + 100); task.Started != 0 &&
				task.Started < sim.task(first+large).Started {
				t.Errorf("with tasks of %v, a hundred later ones have passed the large one", length)
			}
		})
	}
}

func TestChangedLimitsApplyWithoutRestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, advanceTime := startSizedCluster(t, 1)
		w := sim.hosts[0].worker
		running := sim.submit(sizedSpec(10*time.Second, sizedCPUs, 0))
		advanceTime(time.Second)

		w.SetLimits(Limits{NoTasks: true})
		later := sim.submit(sizedSpec(time.Minute, 0, 1<<30), sizedSpec(time.Minute, 0, 1<<30), sleepSpec(time.Minute),
			sleepSpec(time.Minute))
		expectRunning := func(want ...bool) {
			t.Helper()
			advanceTime(2 * time.Second)
			for i, want := range want {
				if task := sim.task(later + uint64(i)); (task.State == plane.TaskRunning) != want {
					t.Errorf("with %+v, task %d is %v", *w.limits.Load(), i, task.State)
				}
			}
		}
		if task := sim.waitForEnd(running); task.State != plane.TaskDone || task.Attempt != 1 {
			t.Errorf("%+v", task)
		}
		expectRunning(false, false, false, false)

		w.SetLimits(Limits{CPUs: 3, Memory: 1 << 30})
		expectRunning(true, false, true, false) // one CPU is kept for the second
		w.SetLimits(Limits{})
		expectRunning(true, true, true, true)
	})
}

func TestEvictedAttemptCountsAsLostNotFailed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, _ := startSizedCluster(t, 1)
		task := sim.waitForEnd(sim.submit(plane.Spec{Name: "evicted"}))
		if task.State != plane.TaskDone || task.Attempt != 2 || task.Lost != 1 || task.Failures != 0 {
			t.Errorf("%+v", task)
		}
	})
}
