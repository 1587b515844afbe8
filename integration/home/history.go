//go:build linux

package home

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"runtime/debug"
	"sync"
	"time"
)

var (
	printHistory = flag.Bool("history", false, "print the history of a home also if its test passes")
	debugLog     = flag.Bool("debug", false, "add the debug messages of daemons to the history")
)

// history has what people, programs and daemons did. A seed repeats the choices of a test but not the order of
// goroutines, so a failure must be understood from its history.
type history struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Logf adds a line to the history.
func (h *history) Logf(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	h.mu.Lock()
	defer h.mu.Unlock()
	fmt.Fprintln(&h.text, time.Now().UTC().Format("day __2 15:04:05.000"), line)
}

func (h *history) print(w io.Writer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w.Write(h.text.Bytes())
}

func (h *history) length() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.text.Len()
}

// logger returns the log of a daemon, whose lines are indented in the history.
func (h *history) logger(name string) *slog.Logger {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	opts := &slog.HandlerOptions{ReplaceAttr: withoutTime}
	if *debugLog {
		opts.Level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(daemonLog{h, name}, opts))
}

type daemonLog struct {
	*history
	name string
}

// noisyLines matches the lines of gossip, and those with which peers repeat the events of others.
var noisyLines = regexp.MustCompile(`^level=INFO msg=(gossip|event peer=)`)

func (l daemonLog) Write(line []byte) (int, error) {
	if *debugLog || !noisyLines.Match(line) {
		l.Logf("        %s| %s", l.name, bytes.TrimSpace(bytes.TrimPrefix(line, []byte("level="))))
	}
	return len(line), nil
}

// stuckAfter is the real time without a new line in the history, after which a home counts as stuck.
const stuckAfter = 4 * time.Minute

// watchClock ends the process with the history and all stacks if the home is stuck. It runs outside the bubble.
func (h *Home) watchClock(test string) (stop func()) {
	done := make(chan struct{})
	go func() {
		for lastLength, lastGrowth := 0, time.Now(); time.Since(lastGrowth) < stuckAfter; {
			select {
			case <-done:
				return
			case <-time.After(time.Second):
			}
			if n := h.length(); n > lastLength {
				lastLength = n
				lastGrowth = time.Now()
			}
		}

		h.print(os.Stderr)
		os.RemoveAll(h.dir)
		debug.SetTraceback("all")
		panic(test + " is stuck. A goroutine that spins, or waits for a mutex or a real socket, stops the fake clock")
	}()
	return func() { close(done) }
}
