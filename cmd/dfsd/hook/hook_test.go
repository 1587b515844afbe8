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
	refuse := 1 // the first call
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var e admin.Event
		refuse--
		if refuse >= 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if err := json.NewDecoder(r.Body).Decode(&e); err != nil || r.Method != http.MethodPost {
			t.Errorf("%s, %v", r.Method, err)
		} else {
			got = append(got, e.Text)
		}
	}))
	defer server.Close()

	var all []admin.Event
	newHook := func() *AlertNotifier { // as after a restart
		return &AlertNotifier{
			target:      server.URL,
			log:         slog.New(slog.DiscardHandler),
			fetchEvents: func(context.Context, uint64) (admin.Events, error) { return admin.Events{Events: all}, nil },
		}
	}
	data := t.TempDir()

	expectDelivered := func(want ...string) {
		t.Helper()
		x := newHook()
		x.dataDir = data
		if err := x.deliverNewEvents(t.Context()); err != nil || !slices.Equal(got, want) {
			t.Errorf("told of %v, want %v, %v", got, want, err)
		}
	}

	all = []admin.Event{{Number: 4, Text: "old"}}
	expectDelivered()
	all = append(all, admin.Event{Number: 5, Text: "five"}, admin.Event{Text: "not known to all"},
		admin.Event{Number: 6, Text: "six"})
	expectDelivered("five", "six")
	expectDelivered("five", "six")

	all = append(all, admin.Event{Number: 8, Text: "own"}, admin.Event{Number: 7, Text: "another peer's"})
	expectDelivered("five", "six", "another peer's", "own")
}

// newRecordingHook returns a hook that notes the kinds of its events.
func newRecordingHook(t *testing.T, events *[]admin.Event) (h *AlertNotifier, kinds func() []string) {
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

	h = &AlertNotifier{
		target:      server.URL,
		dataDir:     t.TempDir(),
		log:         slog.New(slog.DiscardHandler),
		outageGrace: 10 * time.Minute,
		fetchEvents: func(context.Context, uint64) (admin.Events, error) { return admin.Events{Events: *events}, nil },
	}
	return h, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(got)
	}
}

func TestNewHookSkipsOldEventsThatArriveLate(t *testing.T) {
	var all []admin.Event
	h, kinds := newRecordingHook(t, &all)
	h.createdAt = time.Now()
	h.settleTime = time.Hour

	deliver := func(more ...admin.Event) {
		all = append(all, more...)
		if err := h.deliverNewEvents(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	yesterday := h.createdAt.AddDate(0, 0, -1)
	deliver()
	h.state.Store(nil) // as after a restart
	deliver(admin.Event{Number: 1, Kind: "old", Time: yesterday})
	deliver(admin.Event{Number: 2, Kind: "old", Time: yesterday},
		admin.Event{Number: 3, Kind: "start", Time: h.createdAt})
	h.settleTime = 0
	deliver(admin.Event{Number: 4, Kind: "slow clock", Time: yesterday})

	if want := []string{"start", "slow clock"}; !slices.Equal(kinds(), want) {
		t.Errorf("called for %q, want %q", kinds(), want)
	}
}

func TestBriefAbsenceDoesNotCallHook(t *testing.T) {
	var all []admin.Event
	h, kinds := newRecordingHook(t, &all)
	for i, kind := range []string{"before the hook was set", "peer stopped", "peer silent", "peer back", "cut off",
		"majority away", "connected", "peer silent", "peer away", "repair done", "peer returned"} {
		all = append(all, admin.Event{Number: uint64(i + 1), Kind: kind})
		if err := h.deliverNewEvents(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"peer away", "repair done", "peer returned"}; !slices.Equal(kinds(), want) {
		t.Errorf("called for %q, want %q", kinds(), want)
	}
}

func TestLostMajorityCallsHookAfterGraceTime(t *testing.T) {
	began := time.Unix(100, 0)
	lost := []admin.Event{{Number: 1, Kind: "disk"}, {Kind: majorityAway, Time: began}, {Kind: "cut off"}}
	over := []admin.Event{{Number: 2, Kind: majorityAway, Time: began.Add(time.Hour)}}
	h, kinds := newRecordingHook(t, nil)
	for i, step := range []struct {
		events []admin.Event
		after  time.Duration
		calls  int
	}{
		{lost, 0, 0},
		{lost, h.outageGrace - 1, 0},
		{lost, h.outageGrace, 1},
		{lost, 2 * h.outageGrace, 1},
		{over, time.Hour, 1},
		{over, 2 * time.Hour, 1},
	} {
		h.checkOutage(t.Context(), step.events, began.Add(step.after))
		if len(kinds()) != step.calls {
			t.Errorf("step %d: called for %q", i, kinds())
		}
	}
}

func TestHookCommandGetsEventInEnvAndStdin(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the command is one of a Unix shell")
	}
	out := filepath.Join(t.TempDir(), "out")
	h := &AlertNotifier{target: `printf "%s: %s " "$DFS_EVENT_PEER" "$DFS_EVENT_KIND" > ` + out + `; cat >> ` + out}
	e := admin.Event{Kind: "disk", Peer: "host-a", Text: "$(full)"}

	text, err := json.Marshal(e)
	if err == nil {
		err = h.callHook(t.Context(), e, nil)
	}
	got, rerr := os.ReadFile(out)
	if err != nil || rerr != nil || string(got) != "host-a: disk "+string(text) {
		t.Errorf("%q, %v, %v", got, err, rerr)
	}
}
