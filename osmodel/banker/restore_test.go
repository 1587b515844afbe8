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
		v := []int64{rng.Int64N(4), rng.Int64N(3)}
		if restored, err = Restore(original.Total(), original.Processes(), original.Waiting()); err != nil {
			t.Fatal(err)
		}

		do := func(b *Bank, what int) string {
			switch what {
			case 0:
				return fmt.Sprint(b.Register(id, v, []int64{0, 0}))
			case 1, 2:
				return fmt.Sprint(b.Request(id, v))
			case 3:
				return fmt.Sprint(b.Release(id, v))
			case 4:
				return fmt.Sprint(b.Cancel(id))
			}
			return fmt.Sprint(b.Exit(id))
		}

		what := rng.IntN(6)
		if a, w := do(restored, what), do(original, what); a != w {
			t.Fatalf("%s, the whole one %s", a, w)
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
	for _, c := range []struct {
		ps   []Process
		w    []Request
		want error
	}{
		{[]Process{p, p}, nil, ErrKnown},
		{[]Process{p}, []Request{{ID: "b", Want: []int64{1}}}, ErrUnknown},
		{[]Process{p}, []Request{{ID: "a", Want: []int64{2}}}, ErrNeed},
		{[]Process{p}, []Request{{ID: "a", Want: []int64{1, 1}}}, ErrShape},
		{[]Process{p}, []Request{{ID: "a", Want: []int64{1}}, {ID: "a", Want: []int64{1}}}, ErrWaiting},
	} {
		if _, err := Restore([]int64{3}, c.ps, c.w); err != c.want {
			t.Errorf("%v, want %v", err, c.want)
		}
	}
}
