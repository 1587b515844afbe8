package planecmd

import (
	"testing"

	"dfs/sched/control"
)

func TestStoppedBatchResumesWithTasksThatHaveNotRun(t *testing.T) {
	for maxFailures, want := range []string{"123", "231"} {
		got := ""
		for _, task := range inRetryOrder([]control.Sibling{
			{ID: "1", State: "failed", MaxFailures: uint64(maxFailures)},
			{ID: "2", State: "cancelled", MaxFailures: uint64(maxFailures)},
			{ID: "3", State: "cancelled", MaxFailures: uint64(maxFailures)},
		}) {
			got += task.ID
		}
		if got != want {
			t.Errorf("with --max-failures %d, the order is %s, want %s", maxFailures, got, want)
		}
	}
}
