package planecmd

import (
	"testing"
	"time"

	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

func TestRunLimitsAreReadAsPeopleWriteThem(t *testing.T) {
	limits, err := parseLimits(human.JoinSettings([]string{"CPUs=1,024", "Default_Memory=2", "GiB", "time=2", "days"}))
	if err != nil {
		t.Fatal(err)
	}
	wanted := map[string]uint64{"cpus": 1024, "default-memory": 2 << 30, "time": uint64(48 * time.Hour)}
	for resource, want := range wanted {
		if got := limits[resource]; got == nil || got.Most != want {
			t.Errorf("%s is %v, want %d", resource, got, want)
		}
	}

	for _, text := range []string{
		"cpus=0.5", "cpus=1,5", "cpus=-1", "cpus=4/1h", "gpus=", "gpus=40GB", "time=soon", "time=-1h", "tasks=5",
	} {
		if _, err := parseLimits(text); fault.KindOf(err) != fault.Invalid {
			t.Errorf("%s: %v, want an invalid argument", text, err)
		}
	}
}
