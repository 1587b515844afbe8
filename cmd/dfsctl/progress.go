package main

import (
	"fmt"
	"io"
	"time"

	"dfs/cmd/internal/cli"
)

// progressLineInterval is the time between two lines of progress if they go to no terminal.
const progressLineInterval = 10 * time.Second

// progressLine shows the progress of long work: on a terminal in one line, and elsewhere in a new line now and then.
type progressLine struct {
	w           io.Writer
	isTerminal  bool
	lastPrinted time.Time // of the last line
	lineOpen    bool      // the cursor is in the line of progress
}

func newProgressLine(w io.Writer) *progressLine {
	return &progressLine{w: w, isTerminal: cli.TerminalOf(w) != nil, lastPrinted: time.Now()}
}

// newSyncProgress is a synccmd.ProgressLineFactory.
func newSyncProgress(w io.Writer) (show func(string), remove func()) {
	line := newProgressLine(w)
	return line.show, line.clear
}

func (v *progressLine) show(text string) {
	if v.isTerminal {
		fmt.Fprintf(v.w, "\r%s\x1b[K", cli.PrintableText(text))
		v.lineOpen = true
	} else if time.Since(v.lastPrinted) >= progressLineInterval {
		fmt.Fprintln(v.w, cli.PrintableText(text))
		v.lastPrinted = time.Now()
	}
}

func (v *progressLine) printNote(text string) {
	v.clear()
	fmt.Fprintln(v.w, cli.PrintableText(text))
}

func (v *progressLine) clear() {
	if v.lineOpen {
		fmt.Fprint(v.w, "\r\x1b[K")
		v.lineOpen = false
	}
}
