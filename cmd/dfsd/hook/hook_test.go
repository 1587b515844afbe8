package hook

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestHookGetsEachEventOnce(t *testing.T) {
	var got []string
	refusalsLeft := 1 // the first call
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var e admin.Event
		refusalsLeft--
		if refusalsLeft >= 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if err := json.NewDecoder(r.Body).Decode(&e); err != nil || r.Method != http.MethodPost {
			t.Errorf("%s, %v", r.Method, err)
		} else {
			got = append(got, e.Text)
		}
	}))
	defer server.Close()

	var events []admin.Event
	newHook := func() *AlertNotifier { // as after a restart
		return &AlertNotifier{
			target: server.URL,
			log:    slog.New(slog.DiscardHandler),
			fetchEvents: func(context.Context, uint64) (admin.Events, error) {
				return admin.Events{Events: events}, nil
			},
		}
	}
	data := t.TempDir()

	expectDelivered := func(want ...string) {
		t.Helper()
		hook := newHook()
		hook.dataDir = data
		if err := hook.deliverNewEvents(t.Context()); err != nil || !slices.Equal(got, want) {
			t.Errorf("told of %v, want %v, %v", got, want, err)
		}
	}

	events = []admin.Event{{Number: 4, Text: "old"}}
	expectDelivered()
	events = append(events, admin.Event{Number: 5, Text: "five"}, admin.Event{Text: "not known to all"},
		admin.Event{Number: 6, Text: "six"})
	expectDelivered("five", "six")
	expectDelivered("five", "six")

	events = append(events, admin.Event{Number: 8, Text: "own"}, admin.Event{Number: 7, Text: "another peer's"})
	expectDelivered("five", "six", "another peer's", "own")
}

// newRecordingHook returns a hook that notes the kinds of its events.
func newRecordingHook(t *testing.T, events *[]admin.Event) (hook *AlertNotifier, kinds func() []string) {
	var mu sync.Mutex
	var got []string
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var e admin.Event
		if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		got = append(got, e.Kind)
	}))
	t.Cleanup(server.Close)

	hook = &AlertNotifier{
		target:      server.URL,
		dataDir:     t.TempDir(),
		log:         slog.New(slog.DiscardHandler),
		outageGrace: 10 * time.Minute,
		fetchEvents: func(context.Context, uint64) (admin.Events, error) { return admin.Events{Events: *events}, nil },
	}
	return hook, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(got)
	}
}

func TestNewHookSkipsOldEventsThatArriveLate(t *testing.T) {
	var events []admin.Event
	hook, kinds := newRecordingHook(t, &events)
	hook.createdAt = time.Now()
	hook.settleTime = time.Hour

	deliver := func(newEvents ...admin.Event) {
		events = append(events, newEvents...)
		if err := hook.deliverNewEvents(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	yesterday := hook.createdAt.AddDate(0, 0, -1)
	deliver()
	hook.state.Store(nil) // as after a restart
	deliver(admin.Event{Number: 1, Kind: "old", Time: yesterday})
	deliver(admin.Event{Number: 2, Kind: "old", Time: yesterday},
		admin.Event{Number: 3, Kind: "start", Time: hook.createdAt})
	hook.settleTime = 0
	deliver(admin.Event{Number: 4, Kind: "slow clock", Time: yesterday})

	if want := []string{"start", "slow clock"}; !slices.Equal(kinds(), want) {
		t.Errorf("called for %q, want %q", kinds(), want)
	}
}

func TestBriefAbsenceDoesNotCallHook(t *testing.T) {
	var events []admin.Event
	hook, kinds := newRecordingHook(t, &events)
	for i, kind := range []string{"before the hook was set", "peer stopped", "peer silent", "peer back", "cut off",
		"majority away", "connected", "peer silent", "peer away", "repair done", "peer returned"} {
		events = append(events, admin.Event{Number: uint64(i + 1), Kind: kind})
		if err := hook.deliverNewEvents(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"peer away", "repair done", "peer returned"}; !slices.Equal(kinds(), want) {
		t.Errorf("called for %q, want %q", kinds(), want)
	}
}

func TestLostMajorityCallsHookAfterGraceTime(t *testing.T) {
	start := time.Unix(100, 0)
	duringOutage := []admin.Event{{Number: 1, Kind: "disk"}, {Kind: majorityAway, Time: start}, {Kind: "cut off"}}
	afterOutage := []admin.Event{{Number: 2, Kind: majorityAway, Time: start.Add(time.Hour)}}
	hook, kinds := newRecordingHook(t, nil)
	for i, step := range []struct {
		events []admin.Event
		after  time.Duration
		calls  int
	}{
		{duringOutage, 0, 0},
		{duringOutage, hook.outageGrace - 1, 0},
		{duringOutage, hook.outageGrace, 1},
		{duringOutage, 2 * hook.outageGrace, 1},
		{afterOutage, time.Hour, 1},
		{afterOutage, 2 * time.Hour, 1},
	} {
		hook.checkOutage(t.Context(), step.events, start.Add(step.after))
		if len(kinds()) != step.calls {
			t.Errorf("step %d: called for %q", i, kinds())
		}
	}
}

func TestHookCommandGetsEventInEnvAndStdin(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the command is one of a Unix shell")
	}
	outFile := filepath.Join(t.TempDir(), "out")
	hook := &AlertNotifier{
		target: `printf "%s: %s " "$DFS_EVENT_PEER" "$DFS_EVENT_KIND" > ` + outFile + `; cat >> ` + outFile,
	}
	event := admin.Event{Kind: "disk", Peer: "host-a", Text: "$(full)"}

	text, err := json.Marshal(event)
	if err == nil {
		err = hook.callHook(t.Context(), event, nil)
	}
	got, readErr := os.ReadFile(outFile)
	if err != nil || readErr != nil || string(got) != "host-a: disk "+string(text) {
		t.Errorf("%q, %v, %v", got, err, readErr)
	}
}
