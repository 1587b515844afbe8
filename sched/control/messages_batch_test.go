package control

import "testing"

// The gate submits batches, cancels tasks and lists their history. No worker runs, so tasks stay pending.
func TestGateSubmitsCancelsAndListsTasks(t *testing.T) {
	client := startGate(t, nil).newTextClient()
	for _, tc := range []struct{ message, want string }{
		{`{"type": "CPU_BATCH", "wait": false, "tasks": [{"program": "a", "task_id": "one"}, {"program": "b"}]}`,
			`"results":[{"id":`},
		{`{"type": "CPU_BATCH", "tasks": [{"program": "a"}, {"function": "f"}]}`,
			`task 2 of the batch: plane: the field program is missing`},
		{`{"type": "CPU_BATCH", "tasks": []}`, `1 to 1000`},
		{`{"type": "CPU_BATCH", "tasks": "a"}`, `is not an array`},
		{`{"type": "CPU_RESULT", "task_id": "one"}`, `"state":"pending"`},
		{`{"type": "CPU_CANCEL", "task_id": "one"}`, `"state":"cancelled","task_id":"one"`},
		{`{"type": "CPU_CANCEL", "task_id": "one"}`, `"kind":"conflict"`},
		{`{"type": "HISTORY"}`, `"name":"one","owner":"protocol"`},
		{`{"type": "HISTORY"}`, `"task_id":"one"`},
		{`{"type": "HISTORY", "state": "done"}`, `"tasks":[]`},
		{`{"type": "STATUS"}`, `"pending":1,`},
		{`{"type": "CPU_TASK", "program": "x", "peer": "nobody"}`, `no member is called \"nobody\"`},
		{`{"type": "REQUEST_CPU"}`, `"address":"127.0.0.1:`},
	} {
		client.checkAnswer(tc.message, tc.want)
	}
}
