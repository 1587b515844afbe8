package control

import (
	"bytes"
	"testing"

	"dfs/sched/plane"
)

// Every change of something that a result depends on changes the digest. Tasks that may have other effects have none.
func TestCacheKeyCoversAllInputsOfResult(t *testing.T) {
	yes := true
	no := false
	var none plane.RunOptions
	file := []plane.Input{{Ino: 1, Written: 5}}
	plain := TaskAsk{Program: []byte("def main(x): return x"), Function: "main", Args: []byte("[1]")}
	with := func(change func(*TaskAsk)) TaskAsk {
		a := plain
		change(&a)
		return a
	}

	digests := [][]byte{must[[]byte](t)(cacheKey(plain, plane.RunOptions{As: &plane.Identity{UID: 1000}}, nil))}
	for _, x := range []struct {
		ask    TaskAsk
		inputs []plane.Input
	}{
		{plain, nil}, {with(func(a *TaskAsk) { a.Args = []byte("[2]") }), nil},
		{with(func(a *TaskAsk) { a.Function = "other" }), nil},
		{with(func(a *TaskAsk) { a.Program = append(a.Program, ' ') }), nil},
		{with(func(a *TaskAsk) { a.Runtime = "python3" }), nil},
		{with(func(a *TaskAsk) { a.Runtime = "starlark" }), nil},
		{with(func(a *TaskAsk) { a.Owner = "ann" }), nil},
		{with(func(a *TaskAsk) { a.Env = []string{"a"} }), nil},
		{with(func(a *TaskAsk) { a.Cached, a.Command = &yes, []string{"a"} }), nil},
		{with(func(a *TaskAsk) { a.Cached, a.Inputs = &yes, []string{"/f"} }), file},
		{with(func(a *TaskAsk) { a.Cached, a.Inputs = &yes, []string{"/f"} }), []plane.Input{{Ino: 1, Written: 6}}},
		{with(func(a *TaskAsk) { a.Cached, a.Inputs = &yes, []string{"/f"} }), []plane.Input{{Ino: 2, Written: 5}}},
	} {
		d, err := cacheKey(x.ask, none, x.inputs)
		if again, _ := cacheKey(x.ask, none, x.inputs); err != nil || len(d) == 0 || !bytes.Equal(d, again) {
			t.Errorf("%+v: %x %v", x.ask, d, err)
		}
		for i, other := range digests {
			if bytes.Equal(d, other) {
				t.Errorf("%+v is the same as number %d", x.ask, i)
			}
		}
		digests = append(digests, d)
	}

	for _, runs := range []func(*TaskAsk){
		func(a *TaskAsk) { a.Cached = &no }, func(a *TaskAsk) { a.Function = "" },
		func(a *TaskAsk) { a.Runtime = "native" },
		func(a *TaskAsk) { a.Confidential = true }, func(a *TaskAsk) { a.Out = "/out" },
		func(a *TaskAsk) { a.Claims = map[string]int64{"gpu": 1} },
		func(a *TaskAsk) { a.After = []string{"1"} }, func(a *TaskAsk) { a.Array = &Array{} },
		func(a *TaskAsk) { a.Fed = true },
	} {
		if d, err := cacheKey(with(runs), none, nil); d != nil || err != nil {
			t.Errorf("%+v: %x %v", with(runs), d, err)
		}
	}

	for _, refused := range []func(*TaskAsk){
		func(a *TaskAsk) { a.Network = true }, func(a *TaskAsk) { a.Dir = "/d" },
		func(a *TaskAsk) { a.Inputs = []string{"/dir"} },
	} {
		a := with(refused)
		a.Cached = &yes
		if _, err := cacheKey(a, none, []plane.Input{{Dir: true}}[:len(a.Inputs)]); err == nil {
			t.Errorf("%+v is not refused", a)
		}
	}
}
