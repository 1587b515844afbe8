package runqueue

import (
	"errors"
	"go/parser"
	"go/token"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/net/testenv"
	"dfs/osmodel/cpu"
	"dfs/osmodel/cpu/discipline"
)

// Real tasks and the simulator are scheduled by the same code: both import the package of disciplines, and neither has
// an order of its own.
func TestQueueAndSimulatorImportSameDisciplines(t *testing.T) {
	const shared = "dfs/osmodel/cpu/discipline"
	for _, file := range []string{"runqueue.go", "../../osmodel/cpu/machine.go"} {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		var imports []string
		for _, spec := range f.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			imports = append(imports, name)
		}
		if !slices.Contains(imports, shared) {
			t.Errorf("%s imports %v, not %s", file, imports, shared)
		}
	}
}

// If both are driven in the same way, the queue of real tasks and the simulator give the CPU to the same tasks at the
// same times.
func TestRealTasksRunInTheSimulatorsOrder(t *testing.T) {
	for seed := range testenv.Seeds(t, 300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		names := []discipline.Name{discipline.FCFS, discipline.SJF, discipline.SRTF, discipline.Priority, discipline.RR,
			discipline.MLFQ}
		opts := discipline.Options{
			Name:       names[rng.IntN(len(names))],
			Quantum:    1 + rng.Int64N(4),
			Preemptive: rng.IntN(2) == 0,
		}
		var processes []cpu.Process
		var arrival int64
		for i := range 1 + rng.IntN(6) {
			processes = append(processes, cpu.Process{
				ID:       strconv.Itoa(i),
				Arrival:  arrival,
				Bursts:   []int64{1 + rng.Int64N(8)},
				Priority: rng.IntN(4),
			})
			arrival += rng.Int64N(4)
		}

		result, err := cpu.Simulate(processes, cpu.Options{Options: opts})
		if err != nil {
			t.Fatal(err)
		}
		var want []string // the task on the CPU, tick by tick
		for _, span := range result.Gantt {
			for range span.End - span.Start {
				want = append(want, span.ID)
			}
		}

		if got := runOnOneCPU(t, opts, processes); !slices.Equal(got, want) {
			t.Fatalf("seed %d: %+v\n%+v\ngot  %q\nwant %q", seed, opts, processes, got, want)
		}
	}
}

// runOnOneCPU runs the processes on one CPU with a Queue, tick by tick.
func runOnOneCPU(t *testing.T, opts discipline.Options, processes []cpu.Process) (chart []string) {
	t.Helper()
	q, clock := newQueue(t, Options{Discipline: opts})
	start := clock.now
	remaining := map[string]int64{}
	done := 0
	running := ""
	sliceEnd := time.Time{}

	for now := int64(0); ; now++ {
		clock.now = start.Add(time.Duration(now) * time.Millisecond)
		if running != "" {
			remaining[running]--
			q.Charge(running, time.Millisecond)
		}

		for _, p := range processes {
			if p.Arrival == now {
				remaining[p.ID] = p.Bursts[0]
				mustPush(t, q, Task{
					ID:       p.ID,
					Priority: p.Priority,
					Estimate: time.Duration(p.Bursts[0]) * time.Millisecond,
				})
			}
		}

		switch {
		case running == "":
		case remaining[running] == 0:
			q.Done(running)
			running = ""
			done++
			if done == len(processes) {
				return chart
			}
		case !sliceEnd.IsZero() && !clock.now.Before(sliceEnd), q.Preempts(running):
			q.Return(running)
			running = ""
		}

		if running == "" {
			id, slice, ok := q.Pop()
			running = id
			sliceEnd = (time.Time{})
			if ok && slice > 0 {
				sliceEnd = clock.now.Add(slice)
			}
		}
		chart = append(chart, running)
	}
}

type fakeClock struct{ now time.Time }

func (c *fakeClock) Now() time.Time { return c.now }

func newQueue(t *testing.T, opts Options) (*Queue, *fakeClock) {
	t.Helper()
	clock := &fakeClock{time.Unix(1_000_000, 0)}
	opts.Now = clock.Now
	q, err := New(opts)
	if err != nil {
		t.Fatal(err)
	}
	return q, clock
}

func mustPush(t *testing.T, q *Queue, tasks ...Task) {
	t.Helper()
	for _, task := range tasks {
		if err := q.Push(task); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRoundRobinRotatesTasks(t *testing.T) {
	q, clock := newQueue(t, Options{Discipline: discipline.Options{Name: discipline.RR, Quantum: 20}})
	mustPush(t, q, Task{ID: "a"}, Task{ID: "b"}, Task{ID: "c"})

	var order []string
	for range 5 {
		id, slice, ok := q.Pop()
		if !ok || slice != 20*time.Millisecond {
			t.Fatal(id, slice, ok)
		}
		order = append(order, id)
		clock.now = clock.now.Add(slice)
		q.Charge(id, slice)
		q.Return(id)
	}

	if got := strings.Join(order, ""); got != "abcab" {
		t.Error(got)
	}
	if !q.Done("c") || q.Done("c") || strings.Join(q.Waiting(), "") != "ab" {
		t.Error(q.Waiting())
	}
}

func TestEstimatesOrderShortestFirst(t *testing.T) {
	q, _ := newQueue(t, Options{Discipline: discipline.Options{Name: discipline.SJF}})
	mustPush(t, q, Task{ID: "unknown"}, Task{ID: "long", Estimate: time.Hour}, Task{ID: "short", Estimate: time.Second})
	for _, want := range []string{"short", "long", "unknown"} {
		if id, _, _ := q.Pop(); id != want {
			t.Errorf("%s, want %s", id, want)
		}
	}
}

func TestDisciplineCanBeSwitchedWhileTasksRun(t *testing.T) {
	q, clock := newQueue(t, Options{})
	mustPush(t, q, Task{ID: "a", Priority: 1}, Task{ID: "b", Priority: 1}, Task{ID: "c", Priority: 9})
	if id, _, _ := q.Pop(); id != "a" {
		t.Fatal(id)
	}

	if err := q.Switch(discipline.Options{Name: discipline.Priority, Preemptive: true}); err != nil {
		t.Fatal(err)
	}
	if !q.Preempts("a") {
		t.Error("c does not preempt a, which was running during the change")
	}
	clock.now = clock.now.Add(time.Millisecond)
	q.Charge("a", time.Millisecond)
	q.Return("a")
	if id, _, _ := q.Pop(); id != "c" || q.Len() != 2 {
		t.Error(id, q.Waiting())
	}

	if err := q.Switch(discipline.Options{Name: "?"}); !errors.Is(err, fault.Invalid) {
		t.Error(err)
	}
	mustPush(t, q, Task{ID: "d", Priority: 99})
	if err := q.Switch(discipline.Options{Name: discipline.CFS}); !errors.Is(err, fault.Invalid) || q.Len() != 3 {
		t.Error(err, q.Len())
	}
}

func TestPushRefusesDuplicatesAndOverflow(t *testing.T) {
	q, _ := newQueue(t, Options{Max: 2})
	mustPush(t, q, Task{ID: "a"}, Task{ID: "b"})
	if err := q.Push(Task{ID: "a"}); !errors.Is(err, fault.Exist) {
		t.Error(err)
	}
	if err := q.Push(Task{ID: "c"}); !errors.Is(err, fault.Quota) {
		t.Error(err)
	}

	q.Done("b")
	if q.Push(Task{ID: "c"}) != nil {
		t.Error("no room after one was done")
	}
}

// With many workers on one queue, each task runs once at a time and gets all its turns.
func TestConcurrentWorkersNeverShareTask(t *testing.T) {
	q, err := New(Options{Discipline: discipline.Options{Name: discipline.RR, Quantum: 1}})
	if err != nil {
		t.Fatal(err)
	}

	const tasks, turns, workers = 50, 20, 8
	for i := range tasks {
		mustPush(t, q, Task{ID: strconv.Itoa(i)})
	}

	var mu sync.Mutex
	busy, turnsTaken := map[string]bool{}, map[string]int{}
	beginTurn := func(id string) { // one turn of a task
		mu.Lock()
		defer mu.Unlock()
		if busy[id] {
			t.Errorf("%s runs twice at once", id)
		}
		busy[id] = true
	}
	endTurn := func(id string) (done bool) {
		mu.Lock()
		defer mu.Unlock()
		busy[id] = false
		turnsTaken[id]++
		return turnsTaken[id] == turns
	}

	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for {
				id, slice, ok := q.Pop()
				if !ok {
					return // the other workers finish their tasks
				}
				beginTurn(id)
				q.Charge(id, slice)
				if endTurn(id) {
					q.Done(id)
				} else {
					q.Return(id)
				}
			}
		})
	}
	wg.Wait()

	for i := range tasks {
		if n := turnsTaken[strconv.Itoa(i)]; n != turns {
			t.Errorf("task %d had %d turns", i, n)
		}
	}
}
