package planehost

import (
	"errors"
	"testing"

	"dfs/net/fault"
	"dfs/sched/plane"
)

func TestAttemptExtensionNeedsAwakeHost(t *testing.T) {
	op := &plane.ExtendAttempts{}
	backend, _ := newBackendWithSession(t, 0, "tasks:host-a")
	backend.asleep.Store(true)
	if err := backend.checkExtend(op); !errors.Is(err, fault.Unsupported) {
		t.Errorf("before a sleep: %v", err)
	}
	backend.Wake()
	if err := backend.checkExtend(op); err != nil {
		t.Errorf("after the sleep: %v", err)
	}
}
