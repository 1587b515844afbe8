package banker

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
)

// A bank that is restored after every step gives the same answers as one that is not.
func TestRestoredBankMatchesOriginal(t *testing.T) {
	t.Log("seed", *seed)
	rng := rand.New(rand.NewPCG(*seed, 0))
	original, err := New([]int64{6, 4})
	if err != nil {
		t.Fatal(err)
	}
	restored := original
	for range 3000 {
		id := fmt.Sprint(rng.IntN(5))
		amounts := []int64{rng.Int64N(4), rng.Int64N(3)}
		if restored, err = Restore(original.Total(), original.Processes(), original.Waiting()); err != nil {
			t.Fatal(err)
		}

		applyOp := func(b *Bank, op int) string {
			switch op {
			case 0:
				return fmt.Sprint(b.Register(id, amounts, []int64{0, 0}))
			case 1, 2:
				return fmt.Sprint(b.Request(id, amounts))
			case 3:
				return fmt.Sprint(b.Release(id, amounts))
			case 4:
				return fmt.Sprint(b.Cancel(id))
			}
			return fmt.Sprint(b.Exit(id))
		}

		op := rng.IntN(6)
		if got, want := applyOp(restored, op), applyOp(original, op); got != want {
			t.Fatalf("%s, the whole one %s", got, want)
		}
		if !reflect.DeepEqual(restored.Processes(), original.Processes()) ||
			!reflect.DeepEqual(restored.Available(), original.Available()) ||
			fmt.Sprint(restored.Waiting()) != fmt.Sprint(original.Waiting()) {
			t.Fatal("another state")
		}
	}
}

func TestInvalidBanksAreNotRestored(t *testing.T) {
	p := Process{"a", []int64{2}, []int64{1}}
	for _, tc := range []struct {
		processes []Process
		waiting   []Request
		want      error
	}{
		{[]Process{p, p}, nil, ErrKnown},
		{[]Process{p}, []Request{{ID: "b", Want: []int64{1}}}, ErrUnknown},
		{[]Process{p}, []Request{{ID: "a", Want: []int64{2}}}, ErrNeed},
		{[]Process{p}, []Request{{ID: "a", Want: []int64{1, 1}}}, ErrShape},
		{[]Process{p}, []Request{{ID: "a", Want: []int64{1}}, {ID: "a", Want: []int64{1}}}, ErrWaiting},
	} {
		if _, err := Restore([]int64{3}, tc.processes, tc.waiting); err != tc.want {
			t.Errorf("%v, want %v", err, tc.want)
		}
	}
}
