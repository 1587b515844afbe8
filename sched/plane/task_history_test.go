package plane

import (
	"fmt"
	"slices"
	"testing"

	"dfs/net/fault"
)

// The whole history can be read page by page.
func TestTaskHistoryIsReadableInPages(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	var want, got []uint64
	for range 7 {
		id := w.submit(taskSpec("x"))
		w.mustPropose(finishOp(id, w.take(s, id), 0))
		want = append(want, id)
	}

	for before, more := uint64(0), true; more; {
		var page []Task
		var err error
		if page, more, err = w.view().Ended(before, 3); err != nil || len(page) == 0 {
			t.Fatal(page, err)
		}
		before = page[0].End()
		for i, x := range page {
			got = slices.Insert(got, i, x.ID)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestSubmitWithKeyIsIdempotent(t *testing.T) {
	w := newFixture(t)
	op := &Submit{Key: "monday", Program: []byte("x"), Tasks: []Spec{taskSpec("a"), taskSpec("b")}}
	first := w.mustPropose(op)
	if again := w.mustPropose(op); again.Outcome != Repeat || again.ID != first.ID || again.Count != 2 {
		t.Fatalf("%+v", again)
	}
}

// A result that depends on nothing else is used for later equal tasks, for a limited time, and only the newest results.
func TestResultCacheReusesFreshRepeatableResults(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	w.mustPropose(&SetResults{Most: 2, Fresh: 40_000}) // each op takes 1,000 ns

	specWithDigest := func(digest string) Spec {
		spec := taskSpec("sq.py")
		spec.Same = []byte(digest)
		return spec
	}
	run := func(id uint64, code int64, repeatable bool) uint64 {
		done := finishOp(id, w.take(s, id), code)
		done.Result = fmt.Append(nil, id)
		done.Repeatable = repeatable
		w.mustPropose(done)
		return id
	}

	submitUncached := func(spec Spec) uint64 {
		t.Helper()
		id := w.submit(spec)
		if x := w.task(id); x.State != TaskPending {
			t.Fatalf("%+v", x)
		}
		return id
	}

	run(submitUncached(specWithDigest("a")), 1, true) // a failure has no result
	run(submitUncached(specWithDigest("a")), 0, false)
	certain := specWithDigest("b")
	certain.TrustCache = true
	b := run(submitUncached(certain), 0, false)
	a := run(submitUncached(specWithDigest("a")), 0, true)
	submitUncached(specWithDigest("b")) // a task without TrustCache does not rely on the word of another submitter

	first := w.submit(specWithDigest("a"), specWithDigest("c"), certain)
	for i, of := range []uint64{a, 0, b} {
		if x := w.task(first + uint64(i)); x.ResultFrom != of || x.State.Ended() != (of > 0) || (of > 0 &&
			string(x.Result) != fmt.Sprint(of)) {
			t.Fatalf("%+v", x)
		}
	}

	run(first+1, 0, true) // of three results the oldest is forgotten
	run(submitUncached(certain), 0, false)
	for range 40 {
		w.mustPropose(&Renew{Sessions: []uint64{s}})
	}
	run(submitUncached(specWithDigest("c")), 0, true)

	w.mustPropose(&SetResults{})
	submitUncached(specWithDigest("c"))
	if x, _ := w.view().Schedule(); x.Hits != 2 || x.Misses != 8 || x.cachedResults != 0 {
		t.Fatalf("%+v", x)
	}
	w.checkTaskInvariants(map[uint64]uint64{})
}

// Of a confidential task the log has id, owner, state and times. Only its own peer can take it.
func TestConfidentialTaskKeepsSecretsOutOfLog(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-b")
	secret := Spec{Home: "host-b", Private: "p1"}
	for _, bad := range []*Submit{
		{Program: []byte("x"), Tasks: []Spec{secret}},
		{Tasks: []Spec{{Home: "host-b", Private: "p1", Args: []byte("[1]")}}},
	} {
		w.requireRefused(fault.Invalid, bad)
	}

	id := w.mustPropose(&Submit{Owner: "ann", Tasks: []Spec{secret}}).ID
	if w.take(s, id) != 0 { // as host-a
		t.Fatal("another peer has it")
	}

	token := w.mustPropose(&Take{Session: s, Peer: "host-b", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
	finish := finishOp(id, token, 0)
	finish.Result = []byte("1")
	finish.Error = "secret"
	w.mustPropose(finish)
	if x := w.task(id); x.State != TaskDone || len(x.Result)+len(x.Error) != 0 {
		t.Fatalf("%+v", x)
	}
}

// Without an estimate, a task is expected to take as long as the most similar earlier ones. The numbers are
// the textbook's example of exponential averaging, after a first run of 10.
func TestExpectedRunTimeFollowsSimilarTasks(t *testing.T) {
	w := newFixture(t)
	s := w.openSession("host-a")
	w.mustPropose(&SetDiscipline{Discipline: "sjf"})
	spec := taskSpec("sq.py")
	spec.Like = []uint64{1, 100}

	var expected []int64
	for _, took := range []int64{10, 6, 4, 6, 4, 13, 13, 13} {
		id := w.submit(spec)
		expected = append(expected, w.task(id).Expected)
		done := finishOp(id, w.take(s, id), 0)
		done.Ran = took
		w.mustPropose(done)
	}
	if want := []int64{0, 10, 8, 6, 6, 5, 9, 11}; !slices.Equal(expected, want) {
		t.Errorf("%v, want %v", expected, want)
	}

	unknown, alike, quick := taskSpec("new.py"), taskSpec("sq.py"), taskSpec("quick")
	alike.Like = []uint64{2, 100}
	quick.Estimate = 3
	a := w.submit(unknown, alike, quick)
	if got := w.readyTasks(); !slices.Equal(got, []uint64{a + 2, a + 1, a}) {
		t.Errorf("%v after %d", got, a)
	}
}

func TestOldTasksAreForgotten(t *testing.T) {
	w := newFixture(t)
	specs := make([]Spec, TasksAtOnce)
	for i := range specs {
		specs[i] = taskSpec("a")
	}

	var first uint64
	for n := 0; n <= TasksRemembered; n += len(specs) {
		op := &Submit{Key: fmt.Sprint(n), Program: []byte("x"), Tasks: specs}
		id := w.mustPropose(op).ID
		if first == 0 {
			first = id
		}
		for i := range specs {
			w.mustPropose(&Cancel{id + uint64(i)})
		}
	}

	if _, err := w.view().Task(first); fault.KindOf(err) != fault.NotExist {
		t.Fatal(err)
	}
	if s, _ := w.view().Schedule(); s.Remembered != TasksRemembered || s.Pending != 0 {
		t.Fatalf("%+v", s)
	}
	for _, k := range [][]byte{key(keyBatch, first), key(keyProgram, first), key(keySubmitKey, "0")} {
		r, _ := w.machine.At(0)
		if _, there, _ := r.Get(k); there {
			t.Errorf("%q is left", k)
		}
		r.Close()
	}
}
