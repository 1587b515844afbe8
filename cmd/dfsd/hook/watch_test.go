package hook

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/net/clock/clocktest"
)

func TestHookReportsUnloggedEventsCrashesAndHangs(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the command is one of a Unix shell")
	}
	clocktest.Run(t, func(t *testing.T) {
		outFile := filepath.Join(t.TempDir(), "out")
		var events atomic.Pointer[admin.Events] // nil: the daemon hangs
		hook := &AlertNotifier{
			target:  `echo "$DFS_EVENT_TEXT" >> ` + outFile,
			dataDir: t.TempDir(),
			log:     slog.New(slog.DiscardHandler),
			fetchEvents: func(ctx context.Context, _ uint64) (admin.Events, error) {
				if d := events.Load(); d != nil {
					return admin.Events{Events: slices.Clone(d.Events)}, nil
				}
				<-ctx.Done()
				return admin.Events{}, ctx.Err()
			},
		}

		expectCalls := func(calls int, text string) {
			t.Helper()
			time.Sleep(3 * silentAfter)
			got, _ := os.ReadFile(outFile)
			if strings.Count(string(got), "\n") != calls || !strings.Contains(string(got), text) {
				t.Fatalf("want %d calls and %q, got:\n%s", calls, text, got)
			}
		}

		event := admin.Event{Kind: "disk", Text: "it hangs", Time: time.Now()}
		events.Store(&admin.Events{Events: []admin.Event{event}})
		go hook.Run(t.Context())
		expectCalls(1, event.Text)

		event.Number = 1
		events.Store(&admin.Events{Events: []admin.Event{event}})
		hook.RecordCrash()
		expectCalls(1, event.Text)

		for range 2 {
			hook.RecordCrash()
			hook.RecordCrash()
			expectCalls(2, "has crashed")
		}

		events.Store(nil)
		expectCalls(3, "has not answered")
	})
}

func TestHookDeliversDespiteUnwritableStateFile(t *testing.T) {
	var events []admin.Event
	hook, kinds := newRecordingHook(t, &events)
	if err := os.Mkdir(filepath.Join(hook.dataDir, hookFile), 0o700); err != nil {
		t.Fatal(err)
	}

	for i, kind := range []string{"old", "a", "b"} {
		events = append(events, admin.Event{Number: uint64(i + 1), Kind: kind})
		if hook.deliverNewEvents(t.Context()) == nil {
			t.Error("the file was written")
		}
	}
	if !slices.Equal(kinds(), []string{"a", "b"}) {
		t.Errorf("called for %q", kinds())
	}
}

func TestFailedStartsAreReportedOnceAnHour(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", t.TempDir())
	hook, kinds := newRecordingHook(t, nil)

	expectCalls := func(trouble string, served bool, calls int) {
		t.Helper()
		hook.notifyEnd(t.Context(), trouble, "it has ended", served)
		if len(kinds()) != calls {
			t.Errorf("%d calls, want %d", len(kinds()), calls)
		}
	}

	workingTarget := hook.target
	hook.target = "exit 1"
	expectCalls("", false, 0)
	hook.target = workingTarget
	expectCalls("", false, 1)
	expectCalls("", false, 1)
	expectCalls(diskDead, false, 2)
	expectCalls(diskDead, false, 2)
	expectCalls("", true, 3)

	if err := os.Chtimes(hook.endMarkerPath(""), time.Time{}, time.Now().Add(-2*crashResetAfter)); err != nil {
		t.Fatal(err)
	}
	expectCalls("", false, 4)
}
