package plane

import (
	"slices"
	"testing"
	"time"

	"dfs/net/fault"
)

// taskSpec returns a task that any peer can run.
func taskSpec(name string) Spec { return Spec{Name: name, Runtime: "auto", Home: "host-a"} }

func (w *planeFixture) submit(specs ...Spec) uint64 {
	w.t.Helper()
	return w.mustPropose(&Submit{Owner: "ann", Program: []byte("x"), Tasks: specs}).ID
}

// take gives a task to the session of a peer and returns its token, or 0 if it cannot be taken.
func (w *planeFixture) take(session, id uint64) uint64 {
	w.t.Helper()
	return w.mustPropose(&Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{"idle"}}).Tokens[0]
}

func (w *planeFixture) task(id uint64) Task {
	w.t.Helper()
	t, err := w.view().Task(id)
	if err != nil {
		w.t.Fatal(err)
	}
	return t
}

// readyTasks returns the ready tasks in order.
func (w *planeFixture) readyTasks() (ids []uint64) {
	w.t.Helper()
	all, _, err := w.view().Work(false)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, r := range all {
		ids = append(ids, r.ID)
	}
	return ids
}

func finishOp(id, token uint64, code int64) *Finish {
	return &Finish{ID: id, Token: token, Ending: Ending{Cause: Exited, ExitCode: code}}
}

func TestTaskRunsOnce(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	id := w.submit(taskSpec("sq.py"))
	token := w.take(s, id)
	if token == 0 || w.take(s, id) != 0 {
		t.Fatal("it was given twice, or never")
	}

	done := finishOp(id, token, 0)
	done.Result = []byte("25")
	w.mustPropose(done)
	if x := w.task(id); x.State != TaskDone || string(x.Result) != "25" || x.Attempt != 1 || x.Peer != "host-a" {
		t.Fatalf("%+v", x)
	}
	w.requireRefused(fault.Stale, done)
	w.requireRefused(fault.Conflict, &Retry{ID: id})
}

// A second attempt starts only after the session of the first has ended. Then the result of the first is refused.
func TestLateAttemptIsRefused(t *testing.T) {
	w := newFixture(t)
	a, b := w.openSession("host-a"), w.openSession("host-b")
	id := w.submit(taskSpec("slow"))
	late := w.take(a, id)
	if w.take(b, id) != 0 {
		t.Fatal("taken from a living peer")
	}

	w.fireAlarm(a)
	if x := w.task(id); x.State != TaskPending || x.Lost != 1 {
		t.Fatalf("%+v", x)
	}

	token := w.take(b, id)
	w.requireRefused(fault.Stale, finishOp(id, late, 0))
	w.requireRefused(fault.Stale, &Keep{ID: id, Token: late, State: []byte("1")})
	w.mustPropose(finishOp(id, token, 0))

	once := taskSpec("once")
	once.Once = true
	id = w.submit(once)
	w.take(b, id)
	w.mustPropose(&Close{Session: b})
	if x := w.task(id); x.State != TaskFailed || x.Cause != "lost" {
		t.Fatalf("%+v", x)
	}
}

func TestRetriesBackOff(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	spec := taskSpec("flaky")
	spec.Retries = 2
	id := w.submit(spec)

	for range 2 {
		w.mustPropose(finishOp(id, w.take(s, id), 1))
		if len(w.readyTasks()) != 0 || w.take(s, id) != 0 {
			t.Fatal("it does not rest")
		}
		w.fireAlarm(id)
	}

	w.mustPropose(finishOp(id, w.take(s, id), 3))
	if x := w.task(id); x.State != TaskFailed || x.ExitCode != 3 || x.Attempt != 3 {
		t.Fatalf("%+v", x)
	}

	w.mustPropose(&Retry{ID: id})
	w.mustPropose(finishOp(id, w.take(s, id), 0))
	if retryBackoff(1) != time.Second || retryBackoff(3) != 4*time.Second || retryBackoff(100) != time.Minute {
		t.Error(retryBackoff(1), retryBackoff(3), retryBackoff(100))
	}
}

func TestCancelEndsPendingAndRunningTasks(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	waiting, running := w.submit(taskSpec("a")), w.submit(taskSpec("b"))
	token := w.take(s, running)

	if r := w.mustPropose(&Cancel{waiting}); r.Outcome != Done || w.take(s, waiting) != 0 {
		t.Fatalf("%+v", r)
	}
	if r := w.mustPropose(&Cancel{running}); r.Outcome != Waits {
		t.Fatalf("%+v", r)
	}

	w.mustPropose(&Finish{ID: running, Token: token, Ending: Ending{Cause: "killed"}})
	if x := w.task(running); x.State != TaskCancelled {
		t.Fatalf("%+v", x)
	}
	if r := w.mustPropose(&Cancel{running}); r.Outcome != Repeat {
		t.Fatalf("%+v", r)
	}
}

func TestDependenciesAndArrayLimitGateReadiness(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	first, second := w.submit(taskSpec("a")), w.submit(taskSpec("b"))
	both := taskSpec("c")
	both.After = []uint64{second, first, first}
	last := w.submit(both)
	w.mustPropose(finishOp(first, w.take(s, first), 0))
	if slices.Contains(w.readyTasks(), last) {
		t.Fatal("it did not wait for both")
	}
	w.mustPropose(finishOp(second, w.take(s, second), 0))
	if !slices.Contains(w.readyTasks(), last) {
		t.Fatal("it waits for nothing")
	}

	chain := []uint64{w.submit(taskSpec("root"))}
	for range 3 {
		next := taskSpec("next")
		next.After = chain[len(chain)-1:]
		chain = append(chain, w.submit(next))
	}

	w.mustPropose(finishOp(chain[0], w.take(s, chain[0]), 1))
	for _, id := range chain[:3] {
		w.fireAlarm(id)
	}
	if x := w.task(chain[3]); x.State != TaskCancelled {
		t.Fatalf("%+v", x)
	}
	w.mustPropose(&Cancel{last})

	four := make([]Spec, 4)
	for i := range four {
		four[i] = taskSpec("array")
	}
	array := w.mustPropose(&Submit{Program: []byte("x"), AtOnce: 2, Tasks: four}).ID
	for i := range uint64(4) {
		if left := min(2, 4-i); uint64(len(w.readyTasks())) != left {
			t.Fatalf("%d can run, want %d", len(w.readyTasks()), left)
		}
		w.mustPropose(finishOp(array+i, w.take(s, array+i), int64(i%2)))
	}
}

func TestClaimsAreHeldWhileTasksRun(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	w.mustPropose(&SetResource{Name: "gpu", Total: 3})
	spec := taskSpec("train")
	spec.Claims = []Amount{{"gpu", 4}}
	w.requireRefused(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{spec}})
	spec.Claims = []Amount{{"gpu", 2}}
	a, b := w.submit(spec), w.submit(spec)

	token := w.take(s, a)
	if token == 0 || w.take(s, b) != 0 {
		t.Fatal("four of three are held")
	}

	w.mustPropose(finishOp(a, token, 0))
	if w.take(s, b) == 0 {
		t.Fatal("the first one's were not given back")
	}
	w.mustPropose(&Close{s})
	if bank, _ := w.view().Bank(); len(bank.Processes) != 0 || bank.Free()["gpu"] != 3 {
		t.Fatalf("%+v", bank)
	}
}

// A moved task ends on its old peer, which is not a failure. Only the new peer can take it, from its checkpoint.
func TestMovedTaskResumesFromCheckpointOnNewPeer(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	id := w.submit(taskSpec("long"))
	token := w.take(s, id)

	w.mustPropose(&Keep{ID: id, Token: token, State: []byte("7")})
	w.mustPropose(&Move{ID: id, Peer: "host-b"})
	if as, _ := w.view().Attempts(); !as[0].Cancelled {
		t.Fatalf("%+v", as)
	}

	w.mustPropose(&Finish{ID: id, Token: token, Ending: Ending{Cause: "killed"}})
	if w.take(s, id) != 0 {
		t.Fatal("the first peer has it again")
	}

	token = w.mustPropose(&Take{Session: s, Peer: "host-b", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
	r, err := w.view().Answer(Ask{What: AskTask, Number: id, Variant: true})
	if err != nil || string(r.Checkpoint) != "7" || r.Tasks[0].Failures != 0 || token == 0 {
		t.Fatalf("%+v %v", r, err)
	}
	w.mustPropose(finishOp(id, token, 0))
	w.requireRefused(fault.Conflict, &Move{ID: id, Peer: "host-a"})
}

// A peer to which a task was moved may die too. The ending of an attempt does not appear in the next one.
func TestMovedTaskOutlivesItsPeer(t *testing.T) {
	w := newFixture(t)
	a, b := w.openSession("host-a"), w.openSession("host-b")
	id := w.submit(taskSpec("long"))
	w.mustPropose(&Move{ID: id, Peer: "host-b"})
	takeB := &Take{Session: b, Peer: "host-b", IDs: []uint64{id}, Why: []string{""}}
	if w.take(a, id) != 0 || w.mustPropose(takeB).Tokens[0] == 0 {
		t.Fatal("it is host-b's alone")
	}

	w.mustPropose(&Close{Session: b})
	token := w.take(a, id)
	if token == 0 {
		t.Fatal("it waits for a peer that is gone")
	}

	w.mustPropose(&Move{ID: id, Peer: "host-b"})
	w.mustPropose(&Cancel{ID: id})
	w.mustPropose(&Finish{ID: id, Token: token, Ending: Ending{Cause: "killed"}})
	w.mustPropose(&Retry{ID: id})
	if token = w.take(a, id); token == 0 {
		t.Fatal("it waits for the peer that it was to go to before")
	}
	if as, _ := w.view().Attempts(); as[0].Cancelled {
		t.Error("the new attempt is to end for a move of the old one")
	}

	w.mustPropose(&Move{ID: id, Peer: "host-b"})
	w.mustPropose(&Move{ID: id, Peer: "host-a"})
	w.mustPropose(&Finish{ID: id, Token: token, Ending: Ending{Cause: "killed"}})
	if w.take(a, id) == 0 {
		t.Error("it was told to stay at last")
	}
}

// The process table has the running tasks, and signals reach them.
func TestRunningTasksAppearInProcessTable(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	id := w.submit(taskSpec("a"))
	token := w.take(s, id)
	pid := w.task(id).PID
	child := w.mustPropose(&Processes{Do: ProcessCreate, PID: pid, Node: "host-a", Name: "child"}).ID

	w.mustPropose(&Processes{Do: ProcessSignal, PID: pid, Signal: "STOP"})
	if as, _ := w.view().Attempts(); !as[0].Stopped || as[0].Cancelled {
		t.Fatalf("%+v", as)
	}
	w.requireRefused(fault.Refused, &Processes{Do: ProcessExit, PID: pid})

	if r := w.mustPropose(&Processes{Do: ProcessTerminate, PID: pid}); !slices.Equal(r.Gone, []uint64{child, pid}) {
		t.Fatalf("%+v", r)
	}
	if as, _ := w.view().Attempts(); !as[0].Cancelled {
		t.Fatalf("%+v", as)
	}

	w.mustPropose(&Finish{ID: id, Token: token, Ending: Ending{Cause: "killed"}})
	if x := w.task(id); x.State != TaskCancelled {
		t.Fatalf("%+v", x)
	}

	parent := w.mustPropose(&Processes{Do: ProcessCreate, Node: "host-a", Name: "parent"}).ID
	child = w.mustPropose(&Processes{Do: ProcessCreate, PID: parent, Node: "host-a", Name: "child"}).ID
	if r := w.mustPropose(&Processes{Do: ProcessWait, PID: parent}); r.Outcome != Waits {
		t.Fatalf("%+v", r)
	}

	w.mustPropose(&Processes{Do: ProcessExit, PID: child, Status: 3})
	if r := w.mustPropose(&Processes{Do: ProcessWait, PID: parent}); r.ID != child || r.Count != 3 {
		t.Fatalf("%+v", r)
	}
}

func TestDisciplineOrdersReadyTasks(t *testing.T) {
	w := newFixture(t)
	specs := []Spec{taskSpec("a"), taskSpec("b"), taskSpec("c")}
	specs[0].Estimate, specs[1].Priority, specs[2].Estimate = int64(time.Minute), 1, int64(time.Second)
	a := w.submit(specs...)

	for _, x := range []struct {
		op   SetDiscipline
		want []uint64
	}{
		{SetDiscipline{Discipline: "fcfs"}, []uint64{a, a + 1, a + 2}},
		{SetDiscipline{Discipline: "sjf"}, []uint64{a + 2, a, a + 1}},
		{SetDiscipline{Discipline: "priority"}, []uint64{a + 1, a, a + 2}},
		{SetDiscipline{Discipline: "rr"}, []uint64{a, a + 1, a + 2}},
	} {
		for w.mustPropose(&x.op).Outcome == More {
		}
		if got := w.readyTasks(); !slices.Equal(got, x.want) {
			t.Errorf("%s: %v, want %v", x.op.Discipline, got, x.want)
		}
	}
	w.requireRefused(fault.Invalid, &SetDiscipline{Discipline: "fair"})
}

// A task that waits long enough is ahead of every later one, however important that is.
func TestAgingPreventsStarvation(t *testing.T) {
	s := defaultSchedule()
	old := Task{Submitted: 0}
	for priority := range int64(100) {
		later := Task{Spec: Spec{Priority: priority}, Submitted: priority*s.Aging + 1}
		if s.rankOf(&old) >= s.rankOf(&later) {
			t.Fatalf("priority %d passes what has waited %v", priority, time.Duration(later.Submitted))
		}
	}
}

// Tasks that no peer can run do not hide those behind them.
func TestUnrunnableTasksDoNotHideLaterOnes(t *testing.T) {
	w := newFixture(t)
	strange := make([]Spec, 500)
	for i := range strange {
		strange[i] = taskSpec("module")
		strange[i].Runtime = "wasm"
	}

	w.submit(strange...)
	id := w.submit(taskSpec("behind"))
	all, more, err := w.view().Work(false)
	if err != nil || !more || len(all) != readyPerList+1 || all[len(all)-1].ID != id {
		t.Fatal(len(all), more, err)
	}
}

// truncatingReader is a state whose scans return only the first byte of each value.
type truncatingReader struct{ stateReader }

func (c truncatingReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	return c.stateReader.Scan(prefix, from, func(key, value []byte) bool { return fn(key, value[:1]) })
}

func TestWorkReportsADamagedRecord(t *testing.T) {
	w := newFixture(t)
	w.submit(taskSpec("waiting"))

	if all, _, err := NewView(truncatingReader{w.view().reader}).Work(false); err == nil {
		t.Fatalf("no error, and %d tasks", len(all))
	}
}

// checkTaskInvariants checks the invariants of tasks after every op.
func (w *planeFixture) checkTaskInvariants(tokens map[uint64]uint64) {
	w.t.Helper()
	r, _ := w.machine.At(0)
	defer r.Close()
	v := NewView(r)
	s, err := v.Schedule()
	if err != nil {
		w.t.Fatal(err)
	}
	all, err := v.Tasks(0, noLimit)
	if err != nil {
		w.t.Fatal(err)
	}
	ready, _, _ := v.Work(false)
	attempts, _ := v.Attempts()

	var pending, running, kept, takeable uint64
	for _, t := range all {
		switch {
		case t.State == TaskPending:
			pending++
			if t.Waits == ForPeer {
				takeable++
				if !slices.ContainsFunc(ready, func(r Ready) bool { return r.ID == t.ID }) {
					w.t.Fatalf("nobody sees %+v", t)
				}
			}
		case t.State == TaskRunning:
			running++
			isListed := func(a Attempt) bool {
				return a == Attempt{t.ID, t.Token, t.Session, t.Peer, t.Cancelled, t.Stopped, t.HasTerminal(), t.CPUs,
					a.Memory, a.PID} // the last two depend on the level
			}
			if !slices.ContainsFunc(attempts, isListed) || tokens[t.ID] != t.Token {
				w.t.Fatalf("its peer does not know of %+v", t)
			}
		default:
			kept++
		}
	}

	if s.Pending != pending || s.Running != running || s.Remembered != kept || uint64(len(ready)) != takeable ||
		uint64(len(attempts)) != running {
		w.t.Fatalf("%+v: %d pending, %d running, %d kept, %d takeable", s, pending, running, kept, takeable)
	}
}

// The work of the log for one task: submit, take, finish.
func BenchmarkTask(b *testing.B) {
	w := newFixture(b)
	do := func(op Op) Result {
		r, err := w.propose(op)
		if err != nil {
			b.Fatal(err)
		}
		return r
	}
	s := do(&Open{TTL: nanos(time.Minute)}).ID
	b.ReportAllocs()
	for b.Loop() {
		id := do(&Submit{Program: []byte("x"), Tasks: []Spec{taskSpec("a")}}).ID
		token := do(&Take{Session: s, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		do(finishOp(id, token, 0))
	}
}
