package control

import (
	"context"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

// firstReleaseLog is the log of a cluster with members of the first release.
type firstReleaseLog struct{ *linktest.Peer }

func (l firstReleaseLog) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if needed := (plane.Part{}).LevelOf(plane.Encode(op)[1:]); needed > level.First {
		return plane.Result{}, fault.New("log", fault.Unsupported, "this needs format level %d", needed)
	}
	return l.Peer.Propose(ctx, op)
}

func (l firstReleaseLog) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	if a.What == plane.AskAbilities {
		return plane.Reply{Ready: false}, 0, nil
	}
	return l.Peer.Ask(ctx, a, fresh)
}

// In a cluster with members of the first release, all requests of that release work as before.
func TestGateWorksAtFirstFormatLevel(t *testing.T) {
	s := New(firstReleaseLog{newTestPeer(t)}, nil)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	gate := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))

	for _, tc := range []struct{ message, want string }{
		{`{"type": "ALLOCATE_MEMORY", "process": "ann", "size": 100, "strategy": "best"}`, `"address":0`},
		{`{"type": "ALLOCATE_MEMORY", "process": "bob", "size": 100}`, `"address":100`},
		{`{"type": "ALLOCATE_MEMORY", "process": "bob", "size": 100}`, `exists`},
		{`{"type": "ALLOCATE_MEMORY", "process": "carl", "size": 100, "strategy": "first"}`, `format level`},
		{`{"type": "FREE_MEMORY", "process": "ann"}`, `"size":100`},
		{`{"type": "CREATE_PROCESS", "name": "p"}`, `"pid":2`},
		{`{"type": "TERMINATE_PROCESS", "pid": 2}`, `"pids":[2]`},
		{`{"type": "CREATE_SEMAPHORE", "name": "s"}`, `"existed":false`},
		{`{"type": "WAIT_SEMAPHORE", "name": "s", "process": "ann"}`, `"grant":`},
		{`{"type": "SIGNAL_SEMAPHORE", "name": "s", "process": "ann"}`, `"value":1`},
		{`{"type": "WAIT_SEMAPHORE", "name": "s", "undo": false, "timeout": 1}`, `format level`},
		{`{"type": "WAIT_SEMAPHORE", "name": "s", "timeout": 1}`, `"grant":`},
		{`{"type": "CPU_TASK", "program": "x", "wait": false}`, `"state":"pending"`},
	} {
		answer, err := gate.dispatch(ctx, parseRequest(gate, tc.message))
		got := string(compactJSON(answer))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s: %s, want %s", tc.message, got, tc.want)
		}
	}
}
