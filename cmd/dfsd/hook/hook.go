// Package hook passes events to the command or web address of the setting on-event. It repeats failed calls, and
// also reports the failures of its own peer, which cannot reach the log.
package hook

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
)

const (
	hookFile       = "hook.json"      // records the last event that the hook got, and the waiting ones
	pollInterval   = 2 * time.Second  // time between two checks for events
	callTimeout    = 30 * time.Second // time limit for one call
	callTries      = 3
	callRetryDelay = 5 * time.Second // pause between two tries
	settleTime     = 5 * time.Minute // see predatesHook
)

// transientKinds lists the kinds of events that a closed laptop causes. They are not passed on: if its absence outlasts
// the grace time, "peer away" follows.
var transientKinds = []string{"peer silent", "peer stopped", "peer back", "cut off", "connected", majorityAway}

// majorityAway is the kind of an event that gets no number while it holds, because the log has stopped.
const majorityAway = "majority away"

// AlertNotifier passes the cluster's events to a program or a web address. It runs beside the daemon, which starts no
// programs, and remembers across restarts which events it has passed on.
type AlertNotifier struct {
	target          string // a command or an http address; "": there is no hook
	configuredName  string // of this peer; "": that of the machine
	dataDir         string
	log             *slog.Logger
	fetchEvents     func(ctx context.Context, after uint64) (admin.Events, error)
	fetchSentAlerts func(ctx context.Context) (admin.SentAlerts, error)
	outageGrace     time.Duration // how long a majority must be away before the hook is called
	retryDelay      time.Duration // pause between two tries
	settleTime      time.Duration // see predatesHook
	createdAt       time.Time     // before the daemon's start

	outage     majorityOutage
	retryQueue alertQueue
	// holds even if hookFile cannot be written; nil before the first poll
	state        atomic.Pointer[deliveryState]
	crashLoopDue atomic.Bool // a crash loop is still to be reported

	mu                 sync.Mutex
	claimedDiskEvents  []admin.Event // see claimEvent
	consecutiveCrashes int           // in a row
	lastCrash          time.Time
}

// New returns the hook of a peer. Without the setting on-event it does nothing.
func New(cfg peerconf.Config, log *slog.Logger) *AlertNotifier {
	client := admin.NewClient(cfg.Data)
	return &AlertNotifier{
		target:          cfg.OnEvent,
		configuredName:  cfg.Name,
		dataDir:         cfg.Data,
		log:             log,
		createdAt:       time.Now(),
		fetchEvents:     client.Events,
		fetchSentAlerts: client.SentAlerts,
		outageGrace:     cfg.RepairAfter,
		retryDelay:      callRetryDelay,
		settleTime:      settleTime,
	}
}

// majorityOutage is the newest loss of the majority that this peer has reported.
type majorityOutage struct {
	eventTime time.Time // of its event
	firstSeen time.Time // when the hook first saw that
	reported  bool
}

// deliveryState is the content of hookFile.
type deliveryState struct {
	Schema int       `json:"schema"`
	Told   uint64    `json:"told"`         // number of the last event
	Set    time.Time `json:"set,omitzero"` // when the hook first ran

	Waiting  []pendingAlert `json:"waiting,omitempty"`
	Receipts []string       `json:"receipts,omitempty"` // see notifyOnce
}

// Run passes on events until ctx ends.
func (n *AlertNotifier) Run(ctx context.Context) {
	if n.target == "" {
		return
	}
	var workers sync.WaitGroup
	defer n.saveAlerts() // after an error, an event is repeated or skipped
	defer workers.Wait()
	workers.Go(func() { n.retryLoop(ctx) })
	workers.Go(func() { n.watchDaemon(ctx) })

	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if err := errors.Join(n.deliverNewEvents(ctx), n.saveAlerts()); err != nil && ctx.Err() == nil {
			n.log.Debug("cannot read the events for the hook", "err", err)
		}
		if !clock.Await(ctx, tick.C) {
			return
		}
	}
}

// deliverNewEvents passes on the events since the last check, except those from before the hook was set.
func (n *AlertNotifier) deliverNewEvents(ctx context.Context) error {
	state, hasSavedState := n.loadState()
	doc, err := n.fetchEvents(ctx, 0)
	if err != nil {
		return err
	}

	n.checkOutage(ctx, doc.Events, time.Now())
	// A peer lists its own events before the log numbers them, so they may precede others with lower numbers.
	slices.SortStableFunc(doc.Events, func(a, b admin.Event) int { return cmp.Compare(a.Number, b.Number) })

	nextState := state
	otherReceipts := sync.OnceValue(func() []string { return n.awaitPeerReceipts(ctx) })
	for _, e := range doc.Events {
		if e.Number <= nextState.Told {
			continue
		}

		// Without a saved state, the hook was only just set, so all listed events are old.
		if hasSavedState && !n.predatesHook(e, state) && !slices.Contains(transientKinds, e.Kind) && n.claimEvent(e) {
			n.notifyOnce(ctx, e, &nextState, otherReceipts)
			if ctx.Err() != nil {
				return ctx.Err() // these events are passed on again after the next start
			}
		}
		nextState.Told = e.Number
		if hasSavedState {
			err = n.saveState(nextState)
		}
	}

	if !hasSavedState {
		nextState.Set = n.createdAt
		return n.saveState(nextState)
	}
	return err
}

// predatesHook reports whether e happened before the hook was set. A peer that starts or joins learns the drive's
// earlier events only after the first poll. Times count only for a short while, so that a wrong clock cannot silence
// the hook.
func (n *AlertNotifier) predatesHook(e admin.Event, state deliveryState) bool {
	return e.Time.Before(state.Set) && time.Since(state.Set).Abs() < n.settleTime
}

// checkOutage passes on this peer's event that most voters are away, once they have been for the grace time. Without
// them no peer can be declared dead, so no other event would tell of it.
func (n *AlertNotifier) checkOutage(ctx context.Context, events []admin.Event, now time.Time) {
	for _, e := range slices.Backward(events) {
		if e.Number != 0 {
			return // the log has worked since the earlier events
		}
		if e.Kind != majorityAway {
			continue
		}
		if !e.Time.Equal(n.outage.eventTime) {
			n.outage = majorityOutage{eventTime: e.Time, firstSeen: now}
		}
		if !n.outage.reported && now.Sub(n.outage.firstSeen) >= n.outageGrace {
			n.outage.reported = true
			n.notify(ctx, e)
		}
		return
	}
}

// loadState returns the state, and takes up the waiting events of the last run. An unreadable file counts as none,
// because it must not silence the hook.
func (n *AlertNotifier) loadState() (state deliveryState, known bool) {
	if cached := n.state.Load(); cached != nil {
		return *cached, true
	}
	if state, known = readStateFile(n.dataDir); !known {
		return state, false
	}
	n.state.Store(&deliveryState{Told: state.Told, Set: state.Set, Receipts: state.Receipts})
	for _, a := range state.Waiting {
		n.retryQueue.add(a)
	}
	return state, true
}

func readStateFile(dataDir string) (state deliveryState, known bool) {
	text, err := os.ReadFile(filepath.Join(dataDir, hookFile))
	if err != nil || json.Unmarshal(text, &state) != nil {
		return deliveryState{}, false
	}
	return state, true
}

func (n *AlertNotifier) saveState(state deliveryState) error {
	state.Schema = 1
	state.Waiting = n.retryQueue.takeSnapshot()
	n.state.Store(&state)
	text, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return disk.Replace(n.dataDir, hookFile, append(text, '\n'))
}

// notify calls the hook, and repeats the call if it fails. It reports whether a call has succeeded. Otherwise a
// warning or an error is left to retry.
func (n *AlertNotifier) notify(ctx context.Context, e admin.Event) bool {
	err := n.callHook(ctx, e, nil)
	for try := 1; err != nil && try < callTries && clock.Sleep(ctx, n.retryDelay); try++ {
		err = n.callHook(ctx, e, nil)
	}

	if err != nil {
		n.log.Warn("an event did not reach the hook", "kind", e.Kind, "text", e.Text, "err", err,
			"next", "dfsctl events test")
	}

	redelivered := ctx.Err() != nil && e.Number != 0 // deliverNewEvents passes it on after the next start
	if err != nil && e.Severity != admin.SeverityInfo && !redelivered {
		n.retryQueue.add(pendingAlert{Event: e})
	}
	return err == nil
}

// eventText returns the text of an event, with the file that only its own peer knows.
func eventText(e admin.Event) string {
	if file := e.With["file"]; e.Kind == admin.WritesLost && file != "" {
		return e.Text + ": " + strconv.Quote(file)
	}
	return e.Text
}

// callHook calls the hook once. The output of a command goes to out, which may be nil.
func (n *AlertNotifier) callHook(ctx context.Context, event admin.Event, out io.Writer) error {
	event.Peer = cmp.Or(event.Peer, n.peerName()) // only the log adds the name
	event.Text = eventText(event)
	text, err := json.Marshal(event)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	if !strings.HasPrefix(n.target, "http://") && !strings.HasPrefix(n.target, "https://") {
		cmd := exec.CommandContext(ctx, "/bin/sh", "-c", n.target)
		if runtime.GOOS == "windows" {
			cmd = exec.CommandContext(ctx, "cmd", "/C", n.target)
		}
		cmd.Stdin = bytes.NewReader(text)
		cmd.Stdout = out
		cmd.Stderr = out

		message := event.Peer + ": " + event.Text // a person may see nothing else
		cmd.Env = append(os.Environ(), "DFS_EVENT_KIND="+event.Kind, "DFS_EVENT_TEXT="+message,
			"DFS_EVENT_PEER="+event.Peer,
			"DFS_EVENT_SEVERITY="+event.Severity)
		cmd.WaitDelay = time.Second
		if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) { // it may leave a child behind
			return cmp.Or(ctx.Err(), err)
		}
		return nil
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, n.target, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err) // without the address, which may be a secret
	}
	resp.Body.Close()
	if resp.StatusCode >= 300 {
		return errors.New("the server answered " + resp.Status)
	}
	return nil
}
