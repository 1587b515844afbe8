package plane

import (
	"slices"
	"testing"
	"time"

	"dfs/net/fault"
)

// taskSpec returns a task that any peer can run.
func taskSpec(name string) Spec { return Spec{Name: name, Runtime: "auto", Home: "host-a"} }

func (f *planeFixture) submit(specs ...Spec) uint64 {
	f.t.Helper()
	return f.mustPropose(&Submit{Owner: "ann", Program: []byte("x"), Tasks: specs}).ID
}

// take gives a task to the session of a peer and returns its token, or 0 if it cannot be taken.
func (f *planeFixture) take(session, id uint64) uint64 {
	f.t.Helper()
	return f.mustPropose(&Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{"idle"}}).Tokens[0]
}

func (f *planeFixture) task(id uint64) Task {
	f.t.Helper()
	t, err := f.view().Task(id)
	if err != nil {
		f.t.Fatal(err)
	}
	return t
}

// readyTasks returns the ready tasks in order.
func (f *planeFixture) readyTasks() (ids []uint64) {
	f.t.Helper()
	ready, _, err := f.view().Work(false)
	if err != nil {
		f.t.Fatal(err)
	}
	for _, r := range ready {
		ids = append(ids, r.ID)
	}
	return ids
}

func finishOp(id, token uint64, code int64) *Finish {
	return &Finish{ID: id, Token: token, Ending: Ending{Cause: Exited, ExitCode: code}}
}

func TestTaskRunsOnce(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	id := f.submit(taskSpec("sq.py"))
	token := f.take(session, id)
	if token == 0 || f.take(session, id) != 0 {
		t.Fatal("it was given twice, or never")
	}

	finish := finishOp(id, token, 0)
	finish.Result = []byte("25")
	f.mustPropose(finish)
	if task := f.task(id); task.State != TaskDone || string(task.Result) != "25" || task.Attempt != 1 ||
		task.Peer != "host-a" {
		t.Fatalf("%+v", task)
	}
	f.requireRefused(fault.Stale, finish)
	f.requireRefused(fault.Conflict, &Retry{ID: id})
}

// A second attempt starts only after the session of the first has ended. Then the result of the first is refused.
func TestLateAttemptIsRefused(t *testing.T) {
	f := newFixture(t)
	a, b := f.openSession("host-a"), f.openSession("host-b")
	id := f.submit(taskSpec("slow"))
	lateToken := f.take(a, id)
	if f.take(b, id) != 0 {
		t.Fatal("taken from a living peer")
	}

	f.fireAlarm(a)
	if task := f.task(id); task.State != TaskPending || task.Lost != 1 {
		t.Fatalf("%+v", task)
	}

	token := f.take(b, id)
	f.requireRefused(fault.Stale, finishOp(id, lateToken, 0))
	f.requireRefused(fault.Stale, &Keep{ID: id, Token: lateToken, State: []byte("1")})
	f.mustPropose(finishOp(id, token, 0))

	once := taskSpec("once")
	once.Once = true
	id = f.submit(once)
	f.take(b, id)
	f.mustPropose(&Close{Session: b})
	if task := f.task(id); task.State != TaskFailed || task.Cause != "lost" {
		t.Fatalf("%+v", task)
	}
}

func TestRetriesBackOff(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	spec := taskSpec("flaky")
	spec.Retries = 2
	id := f.submit(spec)

	for range 2 {
		f.mustPropose(finishOp(id, f.take(session, id), 1))
		if len(f.readyTasks()) != 0 || f.take(session, id) != 0 {
			t.Fatal("it does not rest")
		}
		f.fireAlarm(id)
	}

	f.mustPropose(finishOp(id, f.take(session, id), 3))
	if task := f.task(id); task.State != TaskFailed || task.ExitCode != 3 || task.Attempt != 3 {
		t.Fatalf("%+v", task)
	}

	f.mustPropose(&Retry{ID: id})
	f.mustPropose(finishOp(id, f.take(session, id), 0))
	if retryBackoff(1) != time.Second || retryBackoff(3) != 4*time.Second || retryBackoff(100) != time.Minute {
		t.Error(retryBackoff(1), retryBackoff(3), retryBackoff(100))
	}
}

func TestCancelEndsPendingAndRunningTasks(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	waiting, running := f.submit(taskSpec("a")), f.submit(taskSpec("b"))
	token := f.take(session, running)

	if r := f.mustPropose(&Cancel{waiting}); r.Outcome != Done || f.take(session, waiting) != 0 {
		t.Fatalf("%+v", r)
	}
	if r := f.mustPropose(&Cancel{running}); r.Outcome != Waits {
		t.Fatalf("%+v", r)
	}

	f.mustPropose(&Finish{ID: running, Token: token, Ending: Ending{Cause: "killed"}})
	if task := f.task(running); task.State != TaskCancelled {
		t.Fatalf("%+v", task)
	}
	if r := f.mustPropose(&Cancel{running}); r.Outcome != Repeat {
		t.Fatalf("%+v", r)
	}
}

func TestDependenciesAndArrayLimitGateReadiness(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	first, second := f.submit(taskSpec("a")), f.submit(taskSpec("b"))
	needsBoth := taskSpec("c")
	needsBoth.After = []uint64{second, first, first}
	last := f.submit(needsBoth)
	f.mustPropose(finishOp(first, f.take(session, first), 0))
	if slices.Contains(f.readyTasks(), last) {
		t.Fatal("it did not wait for both")
	}
	f.mustPropose(finishOp(second, f.take(session, second), 0))
	if !slices.Contains(f.readyTasks(), last) {
		t.Fatal("it waits for nothing")
	}

	chain := []uint64{f.submit(taskSpec("root"))}
	for range 3 {
		next := taskSpec("next")
		next.After = chain[len(chain)-1:]
		chain = append(chain, f.submit(next))
	}

	f.mustPropose(finishOp(chain[0], f.take(session, chain[0]), 1))
	for _, id := range chain[:3] {
		f.fireAlarm(id)
	}
	if task := f.task(chain[3]); task.State != TaskCancelled {
		t.Fatalf("%+v", task)
	}
	f.mustPropose(&Cancel{last})

	arraySpecs := make([]Spec, 4)
	for i := range arraySpecs {
		arraySpecs[i] = taskSpec("array")
	}
	array := f.mustPropose(&Submit{Program: []byte("x"), AtOnce: 2, Tasks: arraySpecs}).ID
	for i := range uint64(4) {
		if wantReady := min(2, 4-i); uint64(len(f.readyTasks())) != wantReady {
			t.Fatalf("%d can run, want %d", len(f.readyTasks()), wantReady)
		}
		f.mustPropose(finishOp(array+i, f.take(session, array+i), int64(i%2)))
	}
}

func TestClaimsAreHeldWhileTasksRun(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	f.mustPropose(&SetResource{Name: "gpu", Total: 3})
	spec := taskSpec("train")
	spec.Claims = []Amount{{"gpu", 4}}
	f.requireRefused(fault.Refused, &Submit{Program: []byte("x"), Tasks: []Spec{spec}})
	spec.Claims = []Amount{{"gpu", 2}}
	a, b := f.submit(spec), f.submit(spec)

	token := f.take(session, a)
	if token == 0 || f.take(session, b) != 0 {
		t.Fatal("four of three are held")
	}

	f.mustPropose(finishOp(a, token, 0))
	if f.take(session, b) == 0 {
		t.Fatal("the first one's were not given back")
	}
	f.mustPropose(&Close{session})
	if bank, _ := f.view().Bank(); len(bank.Processes) != 0 || bank.Free()["gpu"] != 3 {
		t.Fatalf("%+v", bank)
	}
}

// A moved task ends on its old peer, which is not a failure. Only the new peer can take it, from its checkpoint.
func TestMovedTaskResumesFromCheckpointOnNewPeer(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	id := f.submit(taskSpec("long"))
	token := f.take(session, id)

	f.mustPropose(&Keep{ID: id, Token: token, State: []byte("7")})
	f.mustPropose(&Move{ID: id, Peer: "host-b"})
	if attempts, _ := f.view().Attempts(); !attempts[0].Cancelled {
		t.Fatalf("%+v", attempts)
	}

	f.mustPropose(&Finish{ID: id, Token: token, Ending: Ending{Cause: "killed"}})
	if f.take(session, id) != 0 {
		t.Fatal("the first peer has it again")
	}

	token = f.mustPropose(&Take{Session: session, Peer: "host-b", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
	r, err := f.view().Answer(Ask{What: AskTask, Number: id, Variant: true})
	if err != nil || string(r.Checkpoint) != "7" || r.Tasks[0].Failures != 0 || token == 0 {
		t.Fatalf("%+v %v", r, err)
	}
	f.mustPropose(finishOp(id, token, 0))
	f.requireRefused(fault.Conflict, &Move{ID: id, Peer: "host-a"})
}

// A peer to which a task was moved may die too. The ending of an attempt does not appear in the next one.
func TestMovedTaskOutlivesItsPeer(t *testing.T) {
	f := newFixture(t)
	a, b := f.openSession("host-a"), f.openSession("host-b")
	id := f.submit(taskSpec("long"))
	f.mustPropose(&Move{ID: id, Peer: "host-b"})
	takeB := &Take{Session: b, Peer: "host-b", IDs: []uint64{id}, Why: []string{""}}
	if f.take(a, id) != 0 || f.mustPropose(takeB).Tokens[0] == 0 {
		t.Fatal("it is host-b's alone")
	}

	f.mustPropose(&Close{Session: b})
	token := f.take(a, id)
	if token == 0 {
		t.Fatal("it waits for a peer that is gone")
	}

	f.mustPropose(&Move{ID: id, Peer: "host-b"})
	f.mustPropose(&Cancel{ID: id})
	f.mustPropose(&Finish{ID: id, Token: token, Ending: Ending{Cause: "killed"}})
	f.mustPropose(&Retry{ID: id})
	if token = f.take(a, id); token == 0 {
		t.Fatal("it waits for the peer that it was to go to before")
	}
	if attempts, _ := f.view().Attempts(); attempts[0].Cancelled {
		t.Error("the new attempt is to end for a move of the old one")
	}

	f.mustPropose(&Move{ID: id, Peer: "host-b"})
	f.mustPropose(&Move{ID: id, Peer: "host-a"})
	f.mustPropose(&Finish{ID: id, Token: token, Ending: Ending{Cause: "killed"}})
	if f.take(a, id) == 0 {
		t.Error("it was told to stay at last")
	}
}

// The process table has the running tasks, and signals reach them.
func TestRunningTasksAppearInProcessTable(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	id := f.submit(taskSpec("a"))
	token := f.take(session, id)
	pid := f.task(id).PID
	child := f.mustPropose(&Processes{Do: ProcessCreate, PID: pid, Node: "host-a", Name: "child"}).ID

	f.mustPropose(&Processes{Do: ProcessSignal, PID: pid, Signal: "STOP"})
	if attempts, _ := f.view().Attempts(); !attempts[0].Stopped || attempts[0].Cancelled {
		t.Fatalf("%+v", attempts)
	}
	f.requireRefused(fault.Refused, &Processes{Do: ProcessExit, PID: pid})

	if r := f.mustPropose(&Processes{Do: ProcessTerminate, PID: pid}); !slices.Equal(r.Gone, []uint64{child, pid}) {
		t.Fatalf("%+v", r)
	}
	if attempts, _ := f.view().Attempts(); !attempts[0].Cancelled {
		t.Fatalf("%+v", attempts)
	}

	f.mustPropose(&Finish{ID: id, Token: token, Ending: Ending{Cause: "killed"}})
	if task := f.task(id); task.State != TaskCancelled {
		t.Fatalf("%+v", task)
	}

	parent := f.mustPropose(&Processes{Do: ProcessCreate, Node: "host-a", Name: "parent"}).ID
	child = f.mustPropose(&Processes{Do: ProcessCreate, PID: parent, Node: "host-a", Name: "child"}).ID
	if r := f.mustPropose(&Processes{Do: ProcessWait, PID: parent}); r.Outcome != Waits {
		t.Fatalf("%+v", r)
	}

	f.mustPropose(&Processes{Do: ProcessExit, PID: child, Status: 3})
	if r := f.mustPropose(&Processes{Do: ProcessWait, PID: parent}); r.ID != child || r.Count != 3 {
		t.Fatalf("%+v", r)
	}
}

func TestDisciplineOrdersReadyTasks(t *testing.T) {
	f := newFixture(t)
	specs := []Spec{taskSpec("a"), taskSpec("b"), taskSpec("c")}
	specs[0].Estimate, specs[1].Priority, specs[2].Estimate = int64(time.Minute), 1, int64(time.Second)
	first := f.submit(specs...)

	for _, tc := range []struct {
		op   SetDiscipline
		want []uint64
	}{
		{SetDiscipline{Discipline: "fcfs"}, []uint64{first, first + 1, first + 2}},
		{SetDiscipline{Discipline: "sjf"}, []uint64{first + 2, first, first + 1}},
		{SetDiscipline{Discipline: "priority"}, []uint64{first + 1, first, first + 2}},
		{SetDiscipline{Discipline: "rr"}, []uint64{first, first + 1, first + 2}},
	} {
		for f.mustPropose(&tc.op).Outcome == More {
		}
		if got := f.readyTasks(); !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, want %v", tc.op.Discipline, got, tc.want)
		}
	}
	f.requireRefused(fault.Invalid, &SetDiscipline{Discipline: "fair"})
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
	f := newFixture(t)
	unrunnable := make([]Spec, 500)
	for i := range unrunnable {
		unrunnable[i] = taskSpec("module")
		unrunnable[i].Runtime = "wasm"
	}

	f.submit(unrunnable...)
	id := f.submit(taskSpec("behind"))
	ready, more, err := f.view().Work(false)
	if err != nil || !more || len(ready) != readyPerList+1 || ready[len(ready)-1].ID != id {
		t.Fatal(len(ready), more, err)
	}
}

// truncatingReader is a state whose scans return only the first byte of each value.
type truncatingReader struct{ stateReader }

func (r truncatingReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	return r.stateReader.Scan(prefix, from, func(key, value []byte) bool { return fn(key, value[:1]) })
}

func TestWorkReportsADamagedRecord(t *testing.T) {
	f := newFixture(t)
	f.submit(taskSpec("waiting"))

	if ready, _, err := NewView(truncatingReader{f.view().reader}).Work(false); err == nil {
		t.Fatalf("no error, and %d tasks", len(ready))
	}
}

// checkTaskInvariants checks the invariants of tasks after every op.
func (f *planeFixture) checkTaskInvariants(tokens map[uint64]uint64) {
	f.t.Helper()
	r, _ := f.machine.At(0)
	defer r.Close()
	v := NewView(r)
	schedule, err := v.Schedule()
	if err != nil {
		f.t.Fatal(err)
	}
	tasks, err := v.Tasks(0, noLimit)
	if err != nil {
		f.t.Fatal(err)
	}
	ready, _, _ := v.Work(false)
	attempts, _ := v.Attempts()

	var pending, running, remembered, takeable uint64
	for _, t := range tasks {
		switch {
		case t.State == TaskPending:
			pending++
			if t.Waits == ForPeer {
				takeable++
				if !slices.ContainsFunc(ready, func(r Ready) bool { return r.ID == t.ID }) {
					f.t.Fatalf("nobody sees %+v", t)
				}
			}
		case t.State == TaskRunning:
			running++
			isListed := func(a Attempt) bool {
				return a == Attempt{t.ID, t.Token, t.Session, t.Peer, t.Cancelled, t.Stopped, t.HasTerminal(), t.CPUs,
					a.Memory, a.PID, t.Cards} // the memory and the PID depend on the level
			}
			if !slices.ContainsFunc(attempts, isListed) || tokens[t.ID] != t.Token {
				f.t.Fatalf("its peer does not know of %+v", t)
			}
		default:
			remembered++
		}
	}

	if schedule.Pending != pending || schedule.Running != running || schedule.Remembered != remembered ||
		uint64(len(ready)) != takeable || uint64(len(attempts)) != running {
		f.t.Fatalf("%+v: %d pending, %d running, %d kept, %d takeable", schedule, pending, running, remembered,
			takeable)
	}
}

// The work of the log for one task: submit, take, finish.
func BenchmarkTask(b *testing.B) {
	f := newFixture(b)
	mustPropose := func(op Op) Result {
		r, err := f.propose(op)
		if err != nil {
			b.Fatal(err)
		}
		return r
	}
	session := mustPropose(&Open{TTL: nanos(time.Minute)}).ID
	b.ReportAllocs()
	for b.Loop() {
		id := mustPropose(&Submit{Program: []byte("x"), Tasks: []Spec{taskSpec("a")}}).ID
		token := mustPropose(&Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		mustPropose(finishOp(id, token, 0))
	}
}
