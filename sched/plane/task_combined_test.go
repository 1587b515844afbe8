package plane

import (
	"reflect"
	"slices"
	"testing"

	"dfs/net/fault"
)

// The ends of many attempts in one op have the effect of one op each.
func TestFinishAllEqualsSingleFinishes(t *testing.T) {
	var states [2][]any
	for i, combined := range []bool{false, true} {
		f := newFixture(t)
		session := f.openSession("host-a")
		lateTask := f.submit(taskSpec("late"))
		failing := taskSpec("fails")
		failing.Retries = 1
		first := f.submit(taskSpec("a"), failing, taskSpec("b"))
		next := taskSpec("next")
		next.After = []uint64{first}
		f.submit(next)

		ids := []uint64{lateTask, first, first + 1, first + 2}
		tokens := f.mustPropose(&Take{Session: session, Peer: "host-a", IDs: ids, Why: make([]string, 4)}).Tokens
		ends := []Finish{*finishOp(lateTask, tokens[0]+100, 0), *finishOp(first, tokens[1], 0),
			*finishOp(first+1, tokens[2], 3), *finishOp(first+2, tokens[3], 4)}
		if combined {
			if res := f.mustPropose(&FinishAll{Ends: ends}); !slices.Equal(res.Gone, []uint64{lateTask}) {
				t.Error(res.Gone)
			}
		} else {
			f.requireRefused(fault.Stale, &ends[0])
			for i := range ends[1:] {
				f.mustPropose(&ends[i+1])
			}
		}

		tasks, err := f.view().Tasks(0, 10)
		if err != nil {
			t.Fatal(err)
		}
		for _, task := range tasks {
			states[i] = append(states[i], []any{task.ID, task.State, task.Waits, task.Failures, task.Ending})
		}

		table, err := f.view().Processes()
		if err != nil {
			t.Fatal(err)
		}
		schedule, err := f.view().Schedule()
		if err != nil {
			t.Fatal(err)
		}
		states[i] = append(states[i], table, schedule)
	}

	if !reflect.DeepEqual(states[0], states[1]) {
		t.Errorf("one by one:\n%+v\ntogether:\n%+v", states[0], states[1])
	}
}

func TestSubmitAllIsAtomic(t *testing.T) {
	f := newFixture(t)
	annOp := Submit{Owner: "ann", Program: []byte("x"), Tasks: []Spec{taskSpec("a"), taskSpec("b")}}
	bobOp := Submit{Owner: "bob", Program: []byte("y"), Tasks: []Spec{taskSpec("c")}}
	res := f.mustPropose(&SubmitAll{All: []Submit{annOp, bobOp}})
	if len(res.Tokens) != 2 || res.Tokens[1] != res.Tokens[0]+2 {
		t.Fatal(res.Tokens)
	}

	r, err := f.view().Answer(Ask{What: AskTask, Number: res.Tokens[1], Variant: true})
	if err != nil || r.Tasks[0].Name != "c" || r.Tasks[0].Owner != "bob" || string(r.Program) != "y" {
		t.Error(r.Tasks, string(r.Program), err)
	}

	badDependency := taskSpec("d")
	badDependency.After = []uint64{999}
	f.requireRefused(fault.NotExist,
		&SubmitAll{All: []Submit{annOp, {Program: []byte("x"), Tasks: []Spec{badDependency}}}})
	annOp.Key = "once"
	f.requireRefused(fault.Invalid, &SubmitAll{All: []Submit{annOp}})
	if tasks, err := f.view().Tasks(0, 10); err != nil || len(tasks) != 3 {
		t.Error(len(tasks), err)
	}
}
