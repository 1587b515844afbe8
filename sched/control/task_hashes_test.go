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
	var noOptions plane.RunOptions
	inputs := []plane.Input{{Ino: 1, Written: 5}}
	base := TaskAsk{Program: []byte("def main(x): return x"), Function: "main", Args: []byte("[1]")}
	modified := func(change func(*TaskAsk)) TaskAsk {
		a := base
		change(&a)
		return a
	}

	digests := [][]byte{must[[]byte](t)(cacheKey(base, plane.RunOptions{As: &plane.Identity{UID: 1000}}, nil))}
	for _, tc := range []struct {
		ask    TaskAsk
		inputs []plane.Input
	}{
		{base, nil}, {modified(func(a *TaskAsk) { a.Args = []byte("[2]") }), nil},
		{modified(func(a *TaskAsk) { a.Function = "other" }), nil},
		{modified(func(a *TaskAsk) { a.Program = append(a.Program, ' ') }), nil},
		{modified(func(a *TaskAsk) { a.Runtime = "python3" }), nil},
		{modified(func(a *TaskAsk) { a.Runtime = "starlark" }), nil},
		{modified(func(a *TaskAsk) { a.Owner = "ann" }), nil},
		{modified(func(a *TaskAsk) { a.Env = []string{"a"} }), nil},
		{modified(func(a *TaskAsk) { a.Cached, a.Command = &yes, []string{"a"} }), nil},
		{modified(func(a *TaskAsk) { a.Cached, a.Inputs = &yes, []string{"/f"} }), inputs},
		{modified(func(a *TaskAsk) { a.Cached, a.Inputs = &yes, []string{"/f"} }), []plane.Input{{Ino: 1, Written: 6}}},
		{modified(func(a *TaskAsk) { a.Cached, a.Inputs = &yes, []string{"/f"} }), []plane.Input{{Ino: 2, Written: 5}}},
	} {
		digest, err := cacheKey(tc.ask, noOptions, tc.inputs)
		if repeated, _ := cacheKey(tc.ask, noOptions, tc.inputs); err != nil || len(digest) == 0 ||
			!bytes.Equal(digest, repeated) {
			t.Errorf("%+v: %x %v", tc.ask, digest, err)
		}
		for i, other := range digests {
			if bytes.Equal(digest, other) {
				t.Errorf("%+v is the same as number %d", tc.ask, i)
			}
		}
		digests = append(digests, digest)
	}

	for _, makeUncacheable := range []func(*TaskAsk){
		func(a *TaskAsk) { a.Cached = &no }, func(a *TaskAsk) { a.Function = "" },
		func(a *TaskAsk) { a.Runtime = "native" },
		func(a *TaskAsk) { a.Confidential = true }, func(a *TaskAsk) { a.Out = "/out" },
		func(a *TaskAsk) { a.Claims = map[string]int64{"gpu": 1} },
		func(a *TaskAsk) { a.After = []string{"1"} }, func(a *TaskAsk) { a.Array = &Array{} },
		func(a *TaskAsk) { a.Fed = true },
	} {
		if digest, err := cacheKey(modified(makeUncacheable), noOptions, nil); digest != nil || err != nil {
			t.Errorf("%+v: %x %v", modified(makeUncacheable), digest, err)
		}
	}

	for _, makeInvalid := range []func(*TaskAsk){
		func(a *TaskAsk) { a.Network = true }, func(a *TaskAsk) { a.Dir = "/d" },
		func(a *TaskAsk) { a.Inputs = []string{"/dir"} },
	} {
		a := modified(makeInvalid)
		a.Cached = &yes
		if _, err := cacheKey(a, noOptions, []plane.Input{{Dir: true}}[:len(a.Inputs)]); err == nil {
			t.Errorf("%+v is not refused", a)
		}
	}
}
