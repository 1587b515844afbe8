package planehost

import (
	"errors"
	"testing"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/sched/plane"
)

func TestAttemptExtensionNeedsFormatLevelAndAwakeHost(t *testing.T) {
	op := &plane.ExtendAttempts{}
	oldFormat, _ := newBackendWithSession(t, level.Everyday, 0, "tasks:host-a")
	if err := oldFormat.checkExtend(op); !errors.Is(err, fault.Unsupported) {
		t.Errorf("below the level: %v", err)
	}

	backend, _ := newBackendWithSession(t, level.WayBack, 0, "tasks:host-a")
	backend.asleep.Store(true)
	if err := backend.checkExtend(op); !errors.Is(err, fault.Unsupported) {
		t.Errorf("before a sleep: %v", err)
	}
	backend.Wake()
	if err := backend.checkExtend(op); err != nil {
		t.Errorf("after the sleep: %v", err)
	}
}
