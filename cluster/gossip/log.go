package gossip

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits of memberlist's log: a stranger can cause a line with every packet.
const (
	logLines    = 10
	logInterval = 10 * time.Second
)

// harmlessMessages lists what memberlist takes for a misconfigured network.
var harmlessMessages = []string{
	// transport tries all addresses of a peer, and in another network one of them may be a machine of this one
	"Got ping for unexpected node",
	// packets to a peer behind a NAT or a firewall go over links
	"UDP probes failed",
}

// memberlistLogAdapter turns memberlist's log lines into records. Its errors mostly report failures of other peers,
// which are normal here. So no record is above Info, at most logLines in logInterval are Info, and lines with one of
// harmlessMessages are Debug.
type memberlistLogAdapter struct {
	log *slog.Logger
	now func() time.Time

	mu              sync.Mutex
	windowStart     time.Time
	linesWritten    int // written since then
	linesSuppressed int // suppressed since then
}

func (a *memberlistLogAdapter) Write(line []byte) (int, error) {
	text := string(line)
	level := slog.LevelDebug
	if (strings.Contains(text, "[ERR]") || strings.Contains(text, "[WARN]")) &&
		!slices.ContainsFunc(harmlessMessages, func(part string) bool { return strings.Contains(text, part) }) {
		level = slog.LevelInfo
	}
	if level == slog.LevelInfo && !a.allowLine() {
		level = slog.LevelDebug
	}
	if _, after, ok := strings.Cut(text, "memberlist: "); ok {
		text = after
	}
	a.log.Log(context.Background(), level, "gossip", "text", strings.TrimSpace(text))
	return len(line), nil
}

// allowLine counts a line and reports whether the limit allows it.
func (a *memberlistLogAdapter) allowLine() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.now()
	if now.Sub(a.windowStart) >= logInterval {
		if a.linesSuppressed > 0 {
			a.log.Info("gossip: more log lines were suppressed", "lines", a.linesSuppressed)
		}
		a.windowStart = now
		a.linesWritten = 0
		a.linesSuppressed = 0
	}
	if a.linesWritten >= logLines {
		a.linesSuppressed++
		return false
	}
	a.linesWritten++
	return true
}
