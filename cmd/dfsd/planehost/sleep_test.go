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
	old, _ := newBackendWithSession(t, level.Everyday, 0, "tasks:host-a")
	if err := old.checkExtend(op); !errors.Is(err, fault.Unsupported) {
		t.Errorf("below the level: %v", err)
	}

	p, _ := newBackendWithSession(t, level.WayBack, 0, "tasks:host-a")
	p.asleep.Store(true)
	if err := p.checkExtend(op); !errors.Is(err, fault.Unsupported) {
		t.Errorf("before a sleep: %v", err)
	}
	p.Wake()
	if err := p.checkExtend(op); err != nil {
		t.Errorf("after the sleep: %v", err)
	}
}
