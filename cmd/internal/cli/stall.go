package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"

	"dfs/net/clock"
)

const (
	stallProbeInterval = 2 * time.Second // also the time limit of a probe
	stallProbesMin     = 3               // a peer that restarts or reloads is back before so many have failed
)

// ReportStall prints one note if a command waits for a peer that does not answer. It calls probe regularly, until stop
// is called. probe returns the text of the note, or "" if nothing is wrong.
func ReportStall(ctx context.Context, w io.Writer, probe func(context.Context) string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var prober sync.WaitGroup
	prober.Go(func() {
		if text := awaitStall(ctx, probe); text != "" {
			printBetween(w, "note: "+PrintableText(text))
		}
	})

	return func() {
		cancel()
		prober.Wait()
	}
}

// awaitStall returns the text of the last probe once several in a row have failed, or "" if ctx ends first.
func awaitStall(ctx context.Context, probe func(context.Context) string) string {
	tick := time.NewTicker(stallProbeInterval)
	defer tick.Stop()
	for failures := 0; clock.Await(ctx, tick.C); {
		probeCtx, cancel := context.WithTimeout(ctx, stallProbeInterval)
		text := probe(probeCtx)
		cancel()

		failures++
		if text == "" {
			failures = 0
		}
		if failures == stallProbesMin && ctx.Err() == nil {
			return text
		}
	}
	return ""
}

// printBetween prints a line while other output goes on. A terminal may show a line of progress, or be in raw mode.
func printBetween(w io.Writer, line string) {
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		line = "\r\033[K" + line + "\r"
	}
	fmt.Fprintln(w, line)
}

// StoppedPeerNote is the note of a command that waits for its own peer.
func StoppedPeerNote(dataDir string) string {
	return "the peer in " + ShellQuote(dataDir) + " does not answer; waiting for it (dfsd doctor says why)"
}
