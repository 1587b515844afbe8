package plane

import (
	"reflect"
	"slices"
	"testing"

	"dfs/net/fault"
)

// The ends of many attempts in one op have the effect of one op each.
func TestFinishAllEqualsSingleFinishes(t *testing.T) {
	var after [2][]any
	for i, together := range []bool{false, true} {
		w := newFixture(t)
		s := w.openSession("host-a")
		late := w.submit(taskSpec("late"))
		failing := taskSpec("fails")
		failing.Retries = 1
		first := w.submit(taskSpec("a"), failing, taskSpec("b"))
		next := taskSpec("next")
		next.After = []uint64{first}
		w.submit(next)

		ids := []uint64{late, first, first + 1, first + 2}
		tokens := w.mustPropose(&Take{Session: s, Peer: "host-a", IDs: ids, Why: make([]string, 4)}).Tokens
		ends := []Finish{*finishOp(late, tokens[0]+100, 0), *finishOp(first, tokens[1], 0),
			*finishOp(first+1, tokens[2], 3), *finishOp(first+2, tokens[3], 4)}
		if together {
			if res := w.mustPropose(&FinishAll{Ends: ends}); !slices.Equal(res.Gone, []uint64{late}) {
				t.Error(res.Gone)
			}
		} else {
			w.requireRefused(fault.Stale, &ends[0])
			for i := range ends[1:] {
				w.mustPropose(&ends[i+1])
			}
		}

		tasks, err := w.view().Tasks(0, 10)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range tasks {
			after[i] = append(after[i], []any{x.ID, x.State, x.Waits, x.Failures, x.Ending})
		}

		table, err := w.view().Processes()
		if err != nil {
			t.Fatal(err)
		}
		schedule, err := w.view().Schedule()
		if err != nil {
			t.Fatal(err)
		}
		after[i] = append(after[i], table, schedule)
	}

	if !reflect.DeepEqual(after[0], after[1]) {
		t.Errorf("one by one:\n%+v\ntogether:\n%+v", after[0], after[1])
	}
}

func TestSubmitAllIsAtomic(t *testing.T) {
	w := newFixture(t)
	one := Submit{Owner: "ann", Program: []byte("x"), Tasks: []Spec{taskSpec("a"), taskSpec("b")}}
	two := Submit{Owner: "bob", Program: []byte("y"), Tasks: []Spec{taskSpec("c")}}
	res := w.mustPropose(&SubmitAll{All: []Submit{one, two}})
	if len(res.Tokens) != 2 || res.Tokens[1] != res.Tokens[0]+2 {
		t.Fatal(res.Tokens)
	}

	r, err := w.view().Answer(Ask{What: AskTask, Number: res.Tokens[1], Variant: true})
	if err != nil || r.Tasks[0].Name != "c" || r.Tasks[0].Owner != "bob" || string(r.Program) != "y" {
		t.Error(r.Tasks, string(r.Program), err)
	}

	lost := taskSpec("d")
	lost.After = []uint64{999}
	w.requireRefused(fault.NotExist, &SubmitAll{All: []Submit{one, {Program: []byte("x"), Tasks: []Spec{lost}}}})
	one.Key = "once"
	w.requireRefused(fault.Invalid, &SubmitAll{All: []Submit{one}})
	if all, err := w.view().Tasks(0, 10); err != nil || len(all) != 3 {
		t.Error(len(all), err)
	}
}
