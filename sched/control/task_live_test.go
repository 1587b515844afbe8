package control

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/worker"
)

// fixedMeter has the usage of attempts by their tokens.
type fixedMeter map[uint64]worker.Usage

func (m fixedMeter) Measure(token uint64) (worker.Usage, bool) {
	usage, ok := m[token]
	return usage, ok
}

func TestLiveUsageIsMeasuredOrUnknown(t *testing.T) {
	cluster := linktest.New(t)
	runner, silent := cluster.Peer("host-a"), cluster.Peer("host-b")
	ann := plane.MemberOwner(3000)
	plain := submitOne(t, runner, ann, plane.Spec{})
	secret := submitOne(t, runner, ann, plane.Spec{Private: "p"})
	unanswered := submitOne(t, runner, ann, plane.Spec{})
	starting := submitOne(t, runner, ann, plane.Spec{})
	takeOn(t, silent, unanswered)
	takeOn(t, runner, starting)

	home := New(runner, nil)
	home.live.meter = fixedMeter{
		takeOn(t, runner, plain):  {CPU: 2 * time.Second, Memory: 5},
		takeOn(t, runner, secret): {CPU: 3 * time.Second},
	}
	runner.RelayHandler = func(ctx context.Context, _ string, ask []byte) ([]byte, error) {
		var req TaskSet
		if err := json.Unmarshal(ask, &req); err != nil {
			return nil, err
		}
		return json.Marshal(must[liveUsages](t)(home.live.measureForPeer(ctx, req)))
	}
	silent.RelayHandler = func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
		<-ctx.Done()
		return nil, fault.WrapKind("relay", fault.Timeout, ctx.Err())
	}
	other := New(cluster.Peer("host-c"), nil)

	const unknown = `{"cpu_seconds":null,"memory_bytes":null,"error":`
	for _, tc := range []struct {
		service *Service
		caller  string
		id      uint64
		want    string // "": it is left out
	}{
		{other, ann, plain, `{"cpu_seconds":2,"memory_bytes":5}`},
		{other, plane.MemberOwner(3001), plain, ""},
		{other, ann, starting, ""},
		{other, ann, secret, unknown + `"it is confidential to host-a"}`},
		{home, ann, secret, `{"cpu_seconds":3,"memory_bytes":null}`},
		{other, ann, unanswered, unknown + `"host-b does not answer"}`},
	} {
		req := TaskSet{IDs: []string{taskID(tc.id)}}
		doc := must[liveUsages](t)(tc.service.live.measure(asMember(t.Context(), tc.caller), req))

		got := ""
		if usage, ok := doc.Tasks[taskID(tc.id)]; ok {
			got = string(must[[]byte](t)(json.Marshal(usage)))
		}
		if got != tc.want {
			t.Errorf("task %d: got %s, want %s", tc.id, got, tc.want)
		}
	}
}
