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
		out := filepath.Join(t.TempDir(), "out")
		var doc atomic.Pointer[admin.Events] // nil: the daemon hangs
		h := &AlertNotifier{
			target:  `echo "$DFS_EVENT_TEXT" >> ` + out,
			dataDir: t.TempDir(),
			log:     slog.New(slog.DiscardHandler),
			fetchEvents: func(ctx context.Context, _ uint64) (admin.Events, error) {
				if d := doc.Load(); d != nil {
					return admin.Events{Events: slices.Clone(d.Events)}, nil
				}
				<-ctx.Done()
				return admin.Events{}, ctx.Err()
			},
		}

		expect := func(calls int, text string) {
			t.Helper()
			time.Sleep(3 * silentAfter)
			got, _ := os.ReadFile(out)
			if strings.Count(string(got), "\n") != calls || !strings.Contains(string(got), text) {
				t.Fatalf("want %d calls and %q, got:\n%s", calls, text, got)
			}
		}

		e := admin.Event{Kind: "disk", Text: "it hangs", Time: time.Now()}
		doc.Store(&admin.Events{Events: []admin.Event{e}})
		go h.Run(t.Context())
		expect(1, e.Text)

		e.Number = 1
		doc.Store(&admin.Events{Events: []admin.Event{e}})
		h.RecordCrash()
		expect(1, e.Text)

		for range 2 {
			h.RecordCrash()
			h.RecordCrash()
			expect(2, "has crashed")
		}

		doc.Store(nil)
		expect(3, "has not answered")
	})
}

func TestHookDeliversDespiteUnwritableStateFile(t *testing.T) {
	var all []admin.Event
	h, kinds := newRecordingHook(t, &all)
	if err := os.Mkdir(filepath.Join(h.dataDir, hookFile), 0o700); err != nil {
		t.Fatal(err)
	}

	for i, kind := range []string{"old", "a", "b"} {
		all = append(all, admin.Event{Number: uint64(i + 1), Kind: kind})
		if h.deliverNewEvents(t.Context()) == nil {
			t.Error("the file was written")
		}
	}
	if !slices.Equal(kinds(), []string{"a", "b"}) {
		t.Errorf("called for %q", kinds())
	}
}

func TestFailedStartsAreReportedOnceAnHour(t *testing.T) {
	t.Setenv("XDG_RUNTIME_DIR", t.TempDir())
	h, kinds := newRecordingHook(t, nil)

	expect := func(trouble string, served bool, calls int) {
		t.Helper()
		h.notifyEnd(t.Context(), trouble, "it has ended", served)
		if len(kinds()) != calls {
			t.Errorf("%d calls, want %d", len(kinds()), calls)
		}
	}

	working := h.target
	h.target = "exit 1"
	expect("", false, 0)
	h.target = working
	expect("", false, 1)
	expect("", false, 1)
	expect(diskDead, false, 2)
	expect(diskDead, false, 2)
	expect("", true, 3)

	if err := os.Chtimes(h.endMarkerPath(""), time.Time{}, time.Now().Add(-2*crashResetAfter)); err != nil {
		t.Fatal(err)
	}
	expect("", false, 4)
}
