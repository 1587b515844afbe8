package proc

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// A table that is restored after every call stays equal to one that is not.
func TestRestoredTableIsEqual(t *testing.T) {
	r := rand.New(rand.NewPCG(*seed, 7))
	original, _ := newTestTable(t)
	restored := original

	both := func(do func(*Table) any) {
		t.Helper()
		again, err := Restore(Options{}, restored.Next(), restored.List())
		if err != nil {
			t.Fatal(err)
		}
		if restored = again; !reflect.DeepEqual(do(original), do(restored)) ||
			!reflect.DeepEqual(original.List(), restored.List()) {
			t.Fatalf("%+v\n%+v", original.List(), restored.List())
		}
	}

	restored, _ = Restore(Options{}, original.Next(), original.List())
	for range 500 {
		pid := PID(1 + r.IntN(int(original.Next())))
		signal := []Signal{Stop, Cont, Term, Kill}[r.IntN(4)]
		verb := r.IntN(6)
		both(func(w *Table) any {
			switch verb {
			case 0:
				err := w.Signal(pid, signal)
				return err
			case 1:
				ended, err := w.Terminate(pid)
				return []any{ended, err}
			case 2:
				child, status, err := w.Wait(pid, 0)
				return []any{child, status, err}
			}
			id, err := w.Fork(pid, "", "x")
			return []any{id, err}
		})
	}
}

func TestRestoreRejectsInconsistentTables(t *testing.T) {
	w, init := newTestTable(t)
	mustFork(t, w, init, "a")
	good := w.List()

	for _, spoil := range []func([]Process) []Process{
		func(ps []Process) []Process { return append(ps, ps[0]) },
		func(ps []Process) []Process { return ps[:1] },
		func(ps []Process) []Process { ps[0].State = 99; return ps },
		func(ps []Process) []Process { ps[1].Parent = 0; return ps },
	} {
		if _, err := Restore(Options{}, w.Next(), spoil(slices.Clone(good))); !errors.Is(err, ErrTable) {
			t.Error(err)
		}
	}
}
