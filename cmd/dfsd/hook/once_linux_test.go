package hook

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock/clocktest"
)

// countingCurl sends nothing. It notes each message, and refuses as many as $REFUSED says.
const countingCurl = `#!/bin/sh
echo message >>"$0.calls"
[ "$(wc -l <"$0.calls")" -gt "$REFUSED" ] && echo arrived >>"$0.got" && echo 200
`

func TestSharedAddressGetsEachEventOnce(t *testing.T) {
	phone, local := PostCommand("https://ntfy.invalid/a"), PostCommand("http://localhost/a")
	for name, c := range map[string]struct {
		targets []string
		refused string
		want    int
	}{
		"one address":               {[]string{phone, phone, phone}, "0", 1},
		"the first has no internet": {[]string{phone, phone, phone}, "3", 1},
		"two addresses":             {[]string{PostCommand("https://ntfy.invalid/b"), phone, phone}, "0", 2},
		"each machine's own server": {[]string{local, local}, "0", 2},
		"a command of the user":     {[]string{"curl", "curl"}, "0", 2},
	} {
		curl := filepath.Join(t.TempDir(), "curl")
		if err := os.WriteFile(curl, []byte(countingCurl), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", filepath.Dir(curl)+":"+os.Getenv("PATH"))
		t.Setenv("REFUSED", c.refused)
		clocktest.Run(t, func(t *testing.T) { deliverEventToHooks(t, c.targets) })
		if got, _ := os.ReadFile(curl + ".got"); strings.Count(string(got), "arrived") != c.want {
			t.Errorf("%s: %q, want %d messages", name, got, c.want)
		}
	}
}

// deliverEventToHooks gives an event to the hooks of several peers at the same moment. The first peer soon stops.
func deliverEventToHooks(t *testing.T, targets []string) {
	var hooks []*AlertNotifier
	start := time.Now()

	for ahead, target := range targets {
		hook := New(peerconf.Config{Data: t.TempDir(), OnEvent: target}, slog.New(slog.DiscardHandler))
		hook.retryDelay = 0
		hook.state.Store(&deliveryState{})
		hook.fetchEvents = func(context.Context, uint64) (admin.Events, error) {
			return admin.Events{Events: []admin.Event{{Number: 1, Kind: "peer away"}}}, nil
		}
		hook.fetchSentAlerts = func(context.Context) (admin.SentAlerts, error) {
			sent := admin.SentAlerts{Ahead: ahead}
			for i, other := range hooks {
				if i > 0 || time.Since(start) < delayPerPeerAhead/2 {
					sent.Receipts = append(sent.Receipts, Receipts(other.dataDir)...)
				}
			}
			return sent, nil
		}
		hooks = append(hooks, hook)
	}

	var deliveries sync.WaitGroup
	for _, hook := range hooks {
		deliveries.Go(func() {
			if err := hook.deliverNewEvents(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	deliveries.Wait()
}
