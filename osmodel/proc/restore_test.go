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
	rng := rand.New(rand.NewPCG(*seed, 7))
	original, _ := newTestTable(t)
	restored := original

	applyToBoth := func(op func(*Table) any) {
		t.Helper()
		fresh, err := Restore(Options{}, restored.Next(), restored.List())
		if err != nil {
			t.Fatal(err)
		}
		if restored = fresh; !reflect.DeepEqual(op(original), op(restored)) ||
			!reflect.DeepEqual(original.List(), restored.List()) {
			t.Fatalf("%+v\n%+v", original.List(), restored.List())
		}
	}

	restored, _ = Restore(Options{}, original.Next(), original.List())
	for range 500 {
		pid := PID(1 + rng.IntN(int(original.Next())))
		signal := []Signal{Stop, Cont, Term, Kill}[rng.IntN(4)]
		verb := rng.IntN(6)
		applyToBoth(func(table *Table) any {
			switch verb {
			case 0:
				err := table.Signal(pid, signal)
				return err
			case 1:
				ended, err := table.Terminate(pid)
				return []any{ended, err}
			case 2:
				child, status, err := table.Wait(pid, 0)
				return []any{child, status, err}
			}
			id, err := table.Fork(pid, "", "x")
			return []any{id, err}
		})
	}
}

func TestRestoreRejectsInconsistentTables(t *testing.T) {
	table, init := newTestTable(t)
	mustFork(t, table, init, "a")
	valid := table.List()

	for _, corrupt := range []func([]Process) []Process{
		func(list []Process) []Process { return append(list, list[0]) },
		func(list []Process) []Process { return list[:1] },
		func(list []Process) []Process { list[0].State = 99; return list },
		func(list []Process) []Process { list[1].Parent = 0; return list },
	} {
		if _, err := Restore(Options{}, table.Next(), corrupt(slices.Clone(valid))); !errors.Is(err, ErrTable) {
			t.Error(err)
		}
	}
}
