package control

import (
	"slices"
	"testing"

	"dfs/sched/plane"
)

func TestLogIsEmptiedUnlessAnArraySharesIt(t *testing.T) {
	for _, c := range []struct {
		log       string
		array     *Array
		want      string
		wantEmpty bool
	}{
		{"/%x-%j.%N", nil, "/50%j-21.host-a", true},
		{"/%A_%a.%J", nil, "/21_4294967294.21", true},
		{"/100%%a/out", nil, "/100%a/out", true},
		{"/%A_%2a", &Array{}, "/20_07", true},
		{"/%j", &Array{}, "/21", true},
		{"/5%{}", &Array{}, "/5%7", true},
		{"/%x-%A", &Array{}, "/50%j-20", false},
	} {
		mode := LogMode{Patterns: true, EmptyLog: true, EmptyErrorLog: true}
		req := TaskAsk{Label: "50%j", Log: c.log, ErrorLog: c.log + ".err", LogMode: mode, Array: c.array}
		task := plane.Task{ID: 21, Batch: 20, Peer: "host-a", Spec: plane.Spec{Index: 7}}

		setLogs(&task.Spec, req, plane.OwnerName(req.Owner))

		if log, errorLog := task.LogFiles(); log != c.want || errorLog != c.want+".err" {
			t.Errorf("%s: got %q and %q, want %q", c.log, log, errorLog, c.want)
		}
		if got := task.LogMode; got.EmptyLog != c.wantEmpty || got.EmptyErrorLog != c.wantEmpty {
			t.Errorf("%s: got %+v, want emptying %v", c.log, got, c.wantEmpty)
		}
	}
}

func TestLogWithoutPatternsStaysText(t *testing.T) {
	spec := plane.Spec{Index: 7}

	setLogs(&spec, TaskAsk{Log: "/%j%%/{}", Array: &Array{}}, "")

	if spec.Log != "/%j%%/7" || spec.LogMode != (plane.LogMode{}) {
		t.Errorf("got %q, %+v", spec.Log, spec.LogMode)
	}
}

func TestEveryArrayGetsSlurmsVariables(t *testing.T) {
	tasks := []plane.Spec{{Index: 3}}

	addSlurmVariables(tasks, TaskAsk{Array: &Array{List: "3,7"}})

	want := []string{"SLURM_ARRAY_TASK_COUNT=2", "SLURM_ARRAY_TASK_MIN=3", "SLURM_ARRAY_TASK_MAX=7",
		"SLURM_ARRAY_TASK_STEP=1", "SLURM_ARRAY_TASK_ID=3"}
	if !slices.Equal(tasks[0].Env, want) {
		t.Errorf("got %q, want %q", tasks[0].Env, want)
	}
}
