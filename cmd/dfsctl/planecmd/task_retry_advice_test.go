package planecmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/sched/control"
)

func TestBatchAdviceRaisesTheExceededLimits(t *testing.T) {
	noMemory := control.TaskInfo{State: "failed", Cause: "out of memory"}
	noTime := control.TaskInfo{State: "failed", Cause: "timed out", TimeLimit: 30}
	noCPU := control.TaskInfo{State: "failed", Cause: "out of CPU time"}
	broken := control.TaskInfo{State: "failed", Cause: "exited", MemoryLimit: 4 << 30}

	for _, tc := range []struct {
		tasks []control.TaskInfo
		want  string
	}{
		{[]control.TaskInfo{broken}, "dfsctl task retry --batch 7\n"},
		{[]control.TaskInfo{noMemory, {State: "done", MemoryLimit: 4 << 30}}, "--batch --memory 1024M 7\n"},
		{[]control.TaskInfo{noMemory, broken}, "--batch --memory 4096M 7\n"},
		{[]control.TaskInfo{noTime}, "--batch --timeout 1m0s 7\n"},
		{[]control.TaskInfo{noTime, noMemory}, "--batch --memory 1024M --timeout 0s 7\n"},
		{[]control.TaskInfo{noCPU}, "again, with more\n"},
	} {
		var needed neededLimits
		for _, task := range tc.tasks {
			needed.add(task)
		}
		var out strings.Builder
		c := &cobra.Command{}
		c.SetErr(&out)

		needed.printBatchRetry(c, "7")

		if !strings.HasSuffix(out.String(), tc.want) {
			t.Errorf("%+v: %q, want the end %q", tc.tasks, out.String(), tc.want)
		}
	}
}
