package plane

import (
	"fmt"
	"slices"
	"testing"

	"dfs/net/fault"
)

// The whole history can be read page by page.
func TestTaskHistoryIsReadableInPages(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	var want, got []uint64
	for range 7 {
		id := f.submit(taskSpec("x"))
		f.mustPropose(finishOp(id, f.take(session, id), 0))
		want = append(want, id)
	}

	for before, more := uint64(0), true; more; {
		var page []Task
		var err error
		if page, more, err = f.view().Ended(before, 3); err != nil || len(page) == 0 {
			t.Fatal(page, err)
		}
		before = page[0].End()
		for i, task := range page {
			got = slices.Insert(got, i, task.ID)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestSubmitWithKeyIsIdempotent(t *testing.T) {
	f := newFixture(t)
	op := &Submit{Key: "monday", Program: []byte("x"), Tasks: []Spec{taskSpec("a"), taskSpec("b")}}
	first := f.mustPropose(op)
	if again := f.mustPropose(op); again.Outcome != Repeat || again.ID != first.ID || again.Count != 2 {
		t.Fatalf("%+v", again)
	}
}

// The result of a repeatable task is reused for later equal tasks. The cache keeps only the newest results, and only
// for a limited time.
func TestResultCacheReusesFreshRepeatableResults(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	f.mustPropose(&SetResults{Most: 2, Fresh: 40_000}) // each op takes 1,000 ns

	specWithDigest := func(digest string) Spec {
		spec := taskSpec("sq.py")
		spec.Same = []byte(digest)
		return spec
	}
	runTask := func(id uint64, code int64, repeatable bool) uint64 {
		finish := finishOp(id, f.take(session, id), code)
		finish.Result = fmt.Append(nil, id)
		finish.Repeatable = repeatable
		f.mustPropose(finish)
		return id
	}

	submitUncached := func(spec Spec) uint64 {
		t.Helper()
		id := f.submit(spec)
		if task := f.task(id); task.State != TaskPending {
			t.Fatalf("%+v", task)
		}
		return id
	}

	runTask(submitUncached(specWithDigest("a")), 1, true) // a failure has no result
	runTask(submitUncached(specWithDigest("a")), 0, false)
	trusting := specWithDigest("b")
	trusting.TrustCache = true
	b := runTask(submitUncached(trusting), 0, false)
	a := runTask(submitUncached(specWithDigest("a")), 0, true)
	submitUncached(specWithDigest("b")) // a task without TrustCache does not rely on the word of another submitter

	first := f.submit(specWithDigest("a"), specWithDigest("c"), trusting)
	for i, source := range []uint64{a, 0, b} {
		if task := f.task(first + uint64(i)); task.ResultFrom != source || task.State.Ended() != (source > 0) ||
			(source > 0 && string(task.Result) != fmt.Sprint(source)) {
			t.Fatalf("%+v", task)
		}
	}

	runTask(first+1, 0, true) // of three results the oldest is forgotten
	runTask(submitUncached(trusting), 0, false)
	for range 40 {
		f.mustPropose(&Renew{Sessions: []uint64{session}})
	}
	runTask(submitUncached(specWithDigest("c")), 0, true)

	f.mustPropose(&SetResults{})
	submitUncached(specWithDigest("c"))
	if schedule, _ := f.view().Schedule(); schedule.Hits != 2 || schedule.Misses != 8 || schedule.cachedResults != 0 {
		t.Fatalf("%+v", schedule)
	}
	f.checkTaskInvariants(map[uint64]uint64{})
}

// The log has only the id, owner, state and times of a confidential task. Only its home peer can take it.
func TestConfidentialTaskKeepsSecretsOutOfLog(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-b")
	secret := Spec{Home: "host-b", Private: "p1"}
	for _, invalidOp := range []*Submit{
		{Program: []byte("x"), Tasks: []Spec{secret}},
		{Tasks: []Spec{{Home: "host-b", Private: "p1", Args: []byte("[1]")}}},
	} {
		f.requireRefused(fault.Invalid, invalidOp)
	}

	id := f.mustPropose(&Submit{Owner: "ann", Tasks: []Spec{secret}}).ID
	if f.take(session, id) != 0 { // as host-a
		t.Fatal("another peer has it")
	}

	token := f.mustPropose(&Take{Session: session, Peer: "host-b", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
	finish := finishOp(id, token, 0)
	finish.Result = []byte("1")
	finish.Error = "secret"
	f.mustPropose(finish)
	if task := f.task(id); task.State != TaskDone || len(task.Result)+len(task.Error) != 0 {
		t.Fatalf("%+v", task)
	}
}

// Without an estimate, a task is expected to take as long as the most similar earlier ones. The numbers are
// the textbook's example of exponential averaging, after a first run of 10.
func TestExpectedRunTimeFollowsSimilarTasks(t *testing.T) {
	f := newFixture(t)
	session := f.openSession("host-a")
	f.mustPropose(&SetDiscipline{Discipline: "sjf"})
	spec := taskSpec("sq.py")
	spec.Like = []uint64{1, 100}

	var expected []int64
	for _, took := range []int64{10, 6, 4, 6, 4, 13, 13, 13} {
		id := f.submit(spec)
		expected = append(expected, f.task(id).Expected)
		finish := finishOp(id, f.take(session, id), 0)
		finish.Ran = took
		f.mustPropose(finish)
	}
	if want := []int64{0, 10, 8, 6, 6, 5, 9, 11}; !slices.Equal(expected, want) {
		t.Errorf("%v, want %v", expected, want)
	}

	unknown, similar, quick := taskSpec("new.py"), taskSpec("sq.py"), taskSpec("quick")
	similar.Like = []uint64{2, 100}
	quick.Estimate = 3
	first := f.submit(unknown, similar, quick)
	if got := f.readyTasks(); !slices.Equal(got, []uint64{first + 2, first + 1, first}) {
		t.Errorf("%v after %d", got, first)
	}
}

func TestOldTasksAreForgotten(t *testing.T) {
	f := newFixture(t)
	specs := make([]Spec, TasksAtOnce)
	for i := range specs {
		specs[i] = taskSpec("a")
	}

	var first uint64
	for n := 0; n <= TasksRemembered; n += len(specs) {
		op := &Submit{Key: fmt.Sprint(n), Program: []byte("x"), Tasks: specs}
		id := f.mustPropose(op).ID
		if first == 0 {
			first = id
		}
		for i := range specs {
			f.mustPropose(&Cancel{id + uint64(i)})
		}
	}

	if _, err := f.view().Task(first); fault.KindOf(err) != fault.NotExist {
		t.Fatal(err)
	}
	if schedule, _ := f.view().Schedule(); schedule.Remembered != TasksRemembered || schedule.Pending != 0 {
		t.Fatalf("%+v", schedule)
	}
	for _, k := range [][]byte{key(keyBatch, first), key(keyProgram, first), key(keySubmitKey, "0")} {
		r, _ := f.machine.At(0)
		if _, found, _ := r.Get(k); found {
			t.Errorf("%q is left", k)
		}
		r.Close()
	}
}
