package suspend

import (
	"context"
	"slices"
	"syscall"
	"testing"
	"time"
)

type recordingSleeper []string

func (s *recordingSleeper) Sleep(context.Context) { *s = append(*s, "sleep") }
func (s *recordingSleeper) Wake()                 { *s = append(*s, "wake") }

// The test calls the callback as Windows does, because it cannot suspend the machine.
func TestSleepIsNoticedOnWindows(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var sleeper recordingSleeper
	watchErr := make(chan error)
	watcherID := lastWatcher.Load() + 1
	go func() { watchErr <- Watch(ctx, &sleeper) }()
	for _, ok := watchers.Load(watcherID); !ok; _, ok = watchers.Load(watcherID) {
		select {
		case err := <-watchErr:
			t.Fatal(err)
		case <-time.After(time.Millisecond):
		}
	}

	const userIsBack = 0x7 // PBT_APMRESUMESUSPEND
	for _, event := range []uintptr{eventSuspend, eventResume, userIsBack} {
		syscall.SyscallN(callback, watcherID, event, 0)
	}

	cancel()
	err := <-watchErr
	syscall.SyscallN(callback, watcherID, eventSuspend, 0)
	if err != nil || !slices.Equal(sleeper, recordingSleeper{"sleep", "wake"}) {
		t.Errorf("told %v, then %v", sleeper, err)
	}
}
