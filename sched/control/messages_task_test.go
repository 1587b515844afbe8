package control

import (
	"context"
	"strings"
	"testing"
	"time"

	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/worker"
)

// printingTaskIO reports that every attempt has printed hello, and a warning.
type printingTaskIO struct{ localTaskIO }

func (printingTaskIO) ReadPart(_ context.Context, _, _ uint64, from, _ int64) ([]worker.Piece, int64, bool, error) {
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
	peer := newTestPeer(t)
	s := startService(t, peer)
	s.outputs.taskIO = printingTaskIO{}
	gate := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))
	session := mustPropose(t, peer, &plane.Open{TTL: int64(time.Hour)}).ID

	for _, tc := range []struct {
		ending     plane.Ending
		want       string
		wantOutput bool
	}{
		{plane.Ending{Cause: plane.Exited, Result: []byte("null")}, `"output":"hello"`, true},
		{plane.Ending{Cause: plane.Exited, Result: []byte("5")}, `"result":5`, false},
		{plane.Ending{Cause: plane.Exited}, `"output":"hello"`, true},
		{plane.Ending{Cause: "timed out", ExitCode: 124, Error: "not done after 1s: --timeout gives it more time"},
			`not done after 1s: the field timeout gives it more time`, true},
	} {
		ask := func(text string) map[string]any {
			return must[map[string]any](t)(gate.dispatch(t.Context(), parseRequest(gate, text)))
		}
		ask(`{"type": "CPU_TASK", "program": "x", "function": "f", "task_id": "t", "wait": false}`)
		list := must[Tasks](t)(s.tasks.list(t.Context(), TaskPage{}))
		id := must[plane.Task](t)(s.tasks.find(t.Context(), list.Tasks[0].ID)).ID
		token := mustPropose(t, peer,
			&plane.Take{Session: session, Peer: "host-a", IDs: []uint64{id}, Why: []string{""}}).Tokens[0]
		mustPropose(t, peer, &plane.Finish{ID: id, Token: token, NoRetry: true, Ending: tc.ending})

		answer := ask(`{"type": "CPU_RESULT", "id": "` + taskID(id) + `"}`)
		_, hasOutput := answer["output"]
		if hasStderr := answer["stderr"] == "careful"; hasStderr != hasOutput {
			t.Errorf("%+v: standard error is %v", tc.ending, answer["stderr"])
		}
		if got := string(compactJSON(answer)); !strings.Contains(got, tc.want) || hasOutput != tc.wantOutput ||
			answer["task_id"] != "t" {
			t.Errorf("%+v: %s, want %s", tc.ending, got, tc.want)
		}
	}
}

// A task with a long timeout is not ended earlier by the default limit of CPU time.
func TestLongTimeoutLiftsDefaultCPULimit(t *testing.T) {
	s := startService(t, newTestPeer(t))
	gate := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))
	answer := must[map[string]any](t)(gate.dispatch(t.Context(),
		parseRequest(gate, `{"type": "CPU_TASK", "program": "x", "timeout": 7200, "wait": false}`)))
	task := must[plane.Task](t)(s.tasks.find(t.Context(), answer["id"].(string)))
	if time.Duration(task.Timeout) != 2*time.Hour || time.Duration(task.CPU) != Unlimited {
		t.Errorf("%+v", task.Spec)
	}
}

func TestProtocolTaskKeepsRequestedCPUsAndMemory(t *testing.T) {
	cluster := linktest.New(t)
	s := startService(t, cluster.Peer("host-a"))
	gate := must[*Gate](t)(s.NewGate(t.TempDir(), true, func() string { return "" }))

	request := parseRequest(gate, `{"type": "CPU_TASK", "program": "x", "wait": false, "cpus": 3, "memory": 268435456}`)
	answer := must[map[string]any](t)(gate.dispatch(t.Context(), request))

	task := must[plane.Task](t)(s.tasks.find(t.Context(), answer["id"].(string)))
	if task.CPUs != 3 || task.Memory != 256<<20 {
		t.Errorf("the task has %d CPUs and %d bytes", task.CPUs, task.Memory)
	}
}
