package control

import (
	"context"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/worker"
)

// printingTaskIO reports that every attempt has printed hello, and a warning.
type printingTaskIO struct{ localTaskIO }

func (printingTaskIO) Read(_ context.Context, _, _ uint64, from int64) ([]worker.Piece, int64, bool, error) {
	if from > 0 {
		return nil, from, true, nil
	}
	return []worker.Piece{
		{Stream: worker.Stdout, Data: []byte("hello")},
		{Stream: worker.Stderr, Data: []byte("careful")},
	}, 5, true, nil
}

// A result says what a function printed that returned nothing, and names the field that gives a task more time.
func TestCPUResultIncludesOutputIfNothingIsReturned(t *testing.T) {
	l := newTestPeer(t)
	s := startService(t, l)
	s.outputs.taskIO = printingTaskIO{}
	g := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))
	session := mustPropose(t, l, &plane.Open{TTL: int64(time.Hour)}).ID

	for _, x := range []struct {
		ending plane.Ending
		want   string
		output bool
	}{
		{plane.Ending{Cause: plane.Exited, Result: []byte("null")}, `"output":"hello"`, true},
		{plane.Ending{Cause: plane.Exited, Result: []byte("5")}, `"result":5`, false},
		{plane.Ending{Cause: plane.Exited}, `"output":"hello"`, true},
		{plane.Ending{Cause: "timed out", ExitCode: 124, Error: "not done after 1s: --timeout gives it more time"},
			`not done after 1s: the field timeout gives it more time`, true},
	} {
		ask := func(text string) map[string]any {
			return must[map[string]any](t)(g.dispatch(t.Context(), parseRequest(g, text)))
		}
		ask(`{"type": "CPU_TASK", "program": "x", "function": "f", "task_id": "t", "wait": false}`)
		doc := must[Tasks](t)(s.tasks.list(t.Context(), TaskPage{}))
		id := must[plane.Task](t)(s.tasks.find(t.Context(), doc.Tasks[0].ID)).ID
		token := mustPropose(t, l,
			&plane.Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		mustPropose(t, l, &plane.Finish{ID: id, Token: token, NoRetry: true, Ending: x.ending})

		answer := ask(`{"type": "CPU_RESULT", "id": "` + taskID(id) + `"}`)
		_, output := answer["output"]
		if errors := answer["stderr"] == "careful"; errors != output {
			t.Errorf("%+v: standard error is %v", x.ending, answer["stderr"])
		}
		if got := string(compactJSON(answer)); !strings.Contains(got, x.want) || output != x.output ||
			answer["task_id"] != "t" {
			t.Errorf("%+v: %s, want %s", x.ending, got, x.want)
		}
	}
}

// A task with a long timeout is not ended earlier by the default limit of CPU time.
func TestLongTimeoutLiftsDefaultCPULimit(t *testing.T) {
	s := startService(t, newTestPeer(t))
	g := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))
	answer := must[map[string]any](t)(g.dispatch(t.Context(),
		parseRequest(g, `{"type": "CPU_TASK", "program": "x", "timeout": 7200, "wait": false}`)))
	x := must[plane.Task](t)(s.tasks.find(t.Context(), answer["id"].(string)))
	if time.Duration(x.Timeout) != 2*time.Hour || time.Duration(x.CPU) != Unlimited {
		t.Errorf("%+v", x.Spec)
	}
}

func TestProtocolTaskKeepsRequestedCPUsAndMemory(t *testing.T) {
	cluster := linktest.New(t)
	cluster.RaiseLevel(level.WayBack)
	s := startService(t, cluster.Peer("host-a"))
	g := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))

	request := parseRequest(g, `{"type": "CPU_TASK", "program": "x", "wait": false, "cpus": 3, "memory": 268435456}`)
	answer := must[map[string]any](t)(g.dispatch(t.Context(), request))

	task := must[plane.Task](t)(s.tasks.find(t.Context(), answer["id"].(string)))
	if task.CPUs != 3 || task.Memory != 256<<20 {
		t.Errorf("the task has %d CPUs and %d bytes", task.CPUs, task.Memory)
	}
}
