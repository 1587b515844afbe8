package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"dfs/cluster/admin"
	"dfs/net/clock"
)

const (
	progressEvery = 500 * time.Millisecond
	barWidth      = 16
)

// progress shows the progress of copying on a terminal until no extent lacks copies. It estimates the remaining time
// from the mean speed since the start.
func progress(ctx context.Context, w io.Writer, client *admin.Client, total int64) {
	started := time.Now()
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for clock.Await(ctx, tick.C) {
		st, err := client.Status(ctx)
		if err != nil {
			continue
		}
		left := st.Repair.BytesBelowTarget
		total = max(total, left) // programs may continue to write
		fmt.Fprintf(w, "\r%s\x1b[K", progressLine(total, left, time.Since(started)))
		if left == 0 {
			fmt.Fprintln(w)
			return
		}
	}
	fmt.Fprintln(w)
}

// progressLine is "[####------------]  14 s left".
func progressLine(total, left int64, spent time.Duration) string {
	done := total - left
	filled := barWidth
	if total > 0 {
		filled = int(float64(done) / float64(total) * barWidth)
	}
	line := "[" + strings.Repeat("#", filled) + strings.Repeat("-", barWidth-filled) + "]"
	switch {
	case left == 0:
		return line + "  done"
	case done <= 0:
		return line
	}
	rest := time.Duration(float64(spent) / float64(done) * float64(left)).Round(time.Second)
	if rest < time.Minute {
		return fmt.Sprintf("%s  %d s left", line, int(rest/time.Second))
	}
	return fmt.Sprintf("%s  %s left", line, rest)
}

// catchUpLines reports the progress of a peer that starts far behind: one line at first, and one for every ten percent.
type catchUpLines struct {
	out  io.Writer
	next int // the next percentage to print
}

func (c *catchUpLines) see(st admin.Status) {
	if p := st.Self.CatchUpPercent; p != nil && *p >= c.next {
		fmt.Fprintln(c.out, st.Self.Reason)
		c.next = (*p/10 + 1) * 10
	}
}

// isTerminal reports whether f is a terminal.
func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
