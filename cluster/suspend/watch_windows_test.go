package suspend

import (
	"context"
	"slices"
	"syscall"
	"testing"
	"time"
)

type recordingSleeper []string

func (d *recordingSleeper) Sleep(context.Context) { *d = append(*d, "sleep") }
func (d *recordingSleeper) Wake()                 { *d = append(*d, "wake") }

// The test calls the callback as Windows does, because it cannot suspend the machine.
func TestSleepIsNoticedOnWindows(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var told recordingSleeper
	ended := make(chan error)
	number := lastWatcher.Load() + 1
	go func() { ended <- Watch(ctx, &told) }()
	for _, ok := watchers.Load(number); !ok; _, ok = watchers.Load(number) {
		select {
		case err := <-ended:
			t.Fatal(err)
		case <-time.After(time.Millisecond):
		}
	}

	const userIsBack = 0x7 // PBT_APMRESUMESUSPEND
	for _, event := range []uintptr{eventSuspend, eventResume, userIsBack} {
		syscall.SyscallN(callback, number, event, 0)
	}

	cancel()
	err := <-ended
	syscall.SyscallN(callback, number, eventSuspend, 0)
	if err != nil || !slices.Equal(told, recordingSleeper{"sleep", "wake"}) {
		t.Errorf("told %v, then %v", told, err)
	}
}
