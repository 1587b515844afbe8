package plane

import (
	"fmt"
	"slices"
	"testing"

	"dfs/net/fault"
)

// The whole history can be read page by page.
func TestHistoryHasPages(t *testing.T) {
	w := newWorld(t)
	s := w.session("host-a")
	var want, got []uint64
	for range 7 {
		id := w.submit(program("x"))
		w.ok(ended(id, w.take(s, id), 0))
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

func TestSubmittedOnce(t *testing.T) {
	w := newWorld(t)
	op := &Submit{Key: "monday", Program: []byte("x"), Tasks: []Spec{program("a"), program("b")}}
	first := w.ok(op)
	if again := w.ok(op); again.Outcome != Repeat || again.ID != first.ID || again.Count != 2 {
		t.Fatalf("%+v", again)
	}
}

// A result that depends on nothing else is used for later equal tasks, for a limited time, and only the newest results.
func TestResultsAreUsedAgain(t *testing.T) {
	w := newWorld(t)
	s := w.session("host-a")
	w.ok(&SetResults{Most: 2, Fresh: 40_000}) // each op takes 1,000 ns

	same := func(digest string) Spec {
		spec := program("sq.py")
		spec.Same = []byte(digest)
		return spec
	}
	run := func(id uint64, code int64, repeatable bool) uint64 {
		done := ended(id, w.take(s, id), code)
		done.Result = fmt.Append(nil, id)
		done.Repeatable = repeatable
		w.ok(done)
		return id
	}

	runs := func(spec Spec) uint64 {
		t.Helper()
		id := w.submit(spec)
		if x := w.task(id); x.State != TaskPending {
			t.Fatalf("%+v", x)
		}
		return id
	}

	run(runs(same("a")), 1, true) // a failure has no result
	run(runs(same("a")), 0, false)
	certain := same("b")
	certain.TrustCache = true
	b := run(runs(certain), 0, false)
	a := run(runs(same("a")), 0, true)
	runs(same("b")) // a task without TrustCache does not rely on the word of another submitter

	first := w.submit(same("a"), same("c"), certain)
	for i, of := range []uint64{a, 0, b} {
		if x := w.task(first + uint64(i)); x.ResultFrom != of || x.State.Ended() != (of > 0) || (of > 0 &&
			string(x.Result) != fmt.Sprint(of)) {
			t.Fatalf("%+v", x)
		}
	}

	run(first+1, 0, true) // of three results the oldest is forgotten
	run(runs(certain), 0, false)
	for range 40 {
		w.ok(&Renew{Sessions: []uint64{s}})
	}
	run(runs(same("c")), 0, true)

	w.ok(&SetResults{})
	runs(same("c"))
	if x, _ := w.view().Schedule(); x.Hits != 2 || x.Misses != 8 || x.cachedResults != 0 {
		t.Fatalf("%+v", x)
	}
	w.tasksHold(map[uint64]uint64{})
}

// Of a confidential task the log has id, owner, state and times. Only its own peer can take it.
func TestConfidential(t *testing.T) {
	w := newWorld(t)
	s := w.session("host-b")
	secret := Spec{Home: "host-b", Private: "p1"}
	for _, bad := range []*Submit{
		{Program: []byte("x"), Tasks: []Spec{secret}},
		{Tasks: []Spec{{Home: "host-b", Private: "p1", Args: []byte("[1]")}}},
	} {
		w.fails(fault.Invalid, bad)
	}

	id := w.ok(&Submit{Owner: "ann", Tasks: []Spec{secret}}).ID
	if w.take(s, id) != 0 { // as host-a
		t.Fatal("another peer has it")
	}

	token := w.ok(&Take{Session: s, Peer: "host-b", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
	told := ended(id, token, 0)
	told.Result = []byte("1")
	told.Error = "secret"
	w.ok(told)
	if x := w.task(id); x.State != TaskDone || len(x.Result)+len(x.Error) != 0 {
		t.Fatalf("%+v", x)
	}
}

// Without an estimate, a task is expected to take as long as the most similar earlier ones: golden case G5 of the
// textbook, after a first run of 10.
func TestExpectedTimesOfSimilarTasks(t *testing.T) {
	w := newWorld(t)
	s := w.session("host-a")
	w.ok(&SetDiscipline{Discipline: "sjf"})
	spec := program("sq.py")
	spec.Like = []uint64{1, 100}

	var expected []int64
	for _, took := range []int64{10, 6, 4, 6, 4, 13, 13, 13} {
		id := w.submit(spec)
		expected = append(expected, w.task(id).Expected)
		done := ended(id, w.take(s, id), 0)
		done.Ran = took
		w.ok(done)
	}
	if want := []int64{0, 10, 8, 6, 6, 5, 9, 11}; !slices.Equal(expected, want) {
		t.Errorf("%v, want %v", expected, want)
	}

	unknown, alike, quick := program("new.py"), program("sq.py"), program("quick")
	alike.Like = []uint64{2, 100}
	quick.Estimate = 3
	a := w.submit(unknown, alike, quick)
	if got := w.work(); !slices.Equal(got, []uint64{a + 2, a + 1, a}) {
		t.Errorf("%v after %d", got, a)
	}
}

func TestOldTasksAreForgotten(t *testing.T) {
	w := newWorld(t)
	specs := make([]Spec, TasksAtOnce)
	for i := range specs {
		specs[i] = program("a")
	}

	var first uint64
	for n := 0; n <= TasksRemembered; n += len(specs) {
		op := &Submit{Key: fmt.Sprint(n), Program: []byte("x"), Tasks: specs}
		id := w.ok(op).ID
		if first == 0 {
			first = id
		}
		for i := range specs {
			w.ok(&Cancel{id + uint64(i)})
		}
	}

	if _, err := w.view().Task(first); fault.KindOf(err) != fault.NotExist {
		t.Fatal(err)
	}
	if s, _ := w.view().Schedule(); s.Remembered != TasksRemembered || s.Pending != 0 {
		t.Fatalf("%+v", s)
	}
	for _, k := range [][]byte{key(keyBatch, first), key(keyProgram, first), key(keySubmitKey, "0")} {
		r, _ := w.m.At(0)
		if _, there, _ := r.Get(k); there {
			t.Errorf("%q is left", k)
		}
		r.Close()
	}
}
