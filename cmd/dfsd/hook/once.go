package hook

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/clock"
)

// This file keeps several machines from sending one event to the same phone.

const (
	delayPerPeerAhead = 10 * time.Second // how long a hook waits for each peer ahead of it
	peersAheadMax     = 3
	receiptsMax       = 1024 // as many events as the daemon lists
)

// The parts of a PostCommand. The settings of existing peers contain them.
const (
	postCommandPrefix = `curl -fsS -o /dev/null -w '%{http_code}' ` +
		`-H "Priority: $(case $DFS_EVENT_KIND:$DFS_EVENT_SEVERITY in ` +
		`(*:error) echo high;; (test:*|*:warning) echo default;; (*) echo low;; esac)" --data-raw "$DFS_EVENT_TEXT" `
	postCommandSuffix = ` | grep -q '^2' || { echo 'the address has not accepted the alert' >&2; exit 1; }`
)

var loopback = regexp.MustCompile(`(?i)(//|@)(localhost|127\.|\[::1\])`)

// PostCommand returns a hook that sends the plain text of an event, as ntfy expects it. Good news arrives
// silently. The status is checked, because curl takes a redirect for a success.
func PostCommand(address string) string {
	return postCommandPrefix + cli.ShellQuote(address) + postCommandSuffix
}

// hasSharedReceiver reports whether the hook is known to reach the same receiver from each machine.
func (n *AlertNotifier) hasSharedReceiver() bool {
	return strings.HasPrefix(n.target, postCommandPrefix) && strings.HasSuffix(n.target, postCommandSuffix) &&
		!loopback.MatchString(n.target)
}

// Receipts returns the receipts of the last events that have reached the address of a peer's hook.
func Receipts(data string) []string {
	state, _ := readStateFile(data)
	return state.Receipts
}

// receipt identifies a message and its address, and shows neither.
func (n *AlertNotifier) receipt(e admin.Event) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q %q", n.target, e.Time.UnixNano(), e.Kind, eventText(e)))
	return fmt.Sprintf("%x", sum[:8])
}

// awaitPeerReceipts gives the peers ahead of this one time to send their events, and returns the receipts of all
// others.
func (n *AlertNotifier) awaitPeerReceipts(ctx context.Context) []string {
	sent, _ := n.fetchSentAlerts(ctx) // after an error, an event may arrive twice
	receipts := sent.Receipts
	end := time.Now().Add(time.Duration(min(sent.Ahead, peersAheadMax)) * delayPerPeerAhead)
	for time.Now().Before(end) && clock.Sleep(ctx, pollInterval) { // a peer may send, and go off before the end
		sent, _ = n.fetchSentAlerts(ctx)
		receipts = append(receipts, sent.Receipts...)
	}
	return receipts
}

// notifyOnce is notify, unless another peer has a receipt for e. It adds the receipt to state if e has arrived either
// way.
func (n *AlertNotifier) notifyOnce(
	ctx context.Context, e admin.Event, state *deliveryState, peerReceipts func() []string,
) {
	if !n.hasSharedReceiver() {
		n.notify(ctx, e)
		return
	}
	receipt := n.receipt(e)
	if slices.Contains(peerReceipts(), receipt) || (ctx.Err() == nil && n.notify(ctx, e)) {
		all := append(state.Receipts, receipt)
		state.Receipts = all[max(0, len(all)-receiptsMax):]
	}
}
