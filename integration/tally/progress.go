package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	redrawInterval  = time.Second      // on a terminal
	logLineInterval = 20 * time.Second // in a log
	slowPackage     = 15 * time.Second // a package that took longer gets a line of its own
)

// progressDisplay shows how far the run is. On a terminal it redraws one line, and in a log it adds a line now and
// then. All other output goes through it, so that the two do not mix. Its lines never look like the final count. The
// methods of a nil progress do nothing, except Write.
type progressDisplay struct {
	out      io.Writer
	terminal bool
	began    time.Time

	mu             sync.Mutex
	drawn          bool // the terminal's last line is the progress
	packages, left int
	tests, failed  int
	running        map[string]time.Time // by name, since when
}

func newProgress(out io.Writer, terminal bool) *progressDisplay {
	return &progressDisplay{out: out, terminal: terminal, began: time.Now(), running: map[string]time.Time{}}
}

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
}

// Write prints whole lines above the progress.
func (p *progressDisplay) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.drawn {
		p.drawn = false
		io.WriteString(p.out, "\r\x1b[K")
	}
	return p.out.Write(b)
}

// run shows the progress until ctx ends.
func (p *progressDisplay) run(ctx context.Context) {
	interval := logLineInterval
	if p.terminal {
		interval = redrawInterval
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			p.show()
		case <-ctx.Done():
			return
		}
	}
}

func (p *progressDisplay) show() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.terminal {
		p.drawn = true
		fmt.Fprintf(p.out, "\r\x1b[K\x1b[?7l%s\x1b[?7h", p.line()) // a line that wrapped could not be erased
	} else {
		fmt.Fprintln(p.out, p.line())
	}
}

// line names the test that has run longest, because that is the one to look at if the run hangs.
func (p *progressDisplay) line() string {
	s := int(time.Since(p.began).Seconds())
	text := fmt.Sprintf("%2d:%02d packages %d/%d, tests %d, failures %d", s/60, s%60, p.packages-p.left, p.packages,
		p.tests, p.failed)
	if len(p.running) == 0 {
		return text + "; building"
	}
	oldest := slices.MinFunc(slices.Collect(maps.Keys(p.running)), func(a, b string) int {
		return cmp.Or(p.running[a].Compare(p.running[b]), cmp.Compare(a, b))
	})
	long := time.Since(p.running[oldest]).Round(time.Second)
	text += fmt.Sprintf("; %s (%s)", strings.TrimPrefix(oldest, "dfs/"), long)
	if len(p.running) > 1 {
		text += fmt.Sprintf(" and %d more", len(p.running)-1)
	}
	return text
}

func (p *progressDisplay) update(f func()) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		f()
	}
}

// expect announces more packages.
func (p *progressDisplay) expect(n int) {
	p.update(func() { p.packages, p.left = p.packages+n, p.left+n })
}

// setCounts sets the number of results so far.
func (p *progressDisplay) setCounts(tests, failed int) {
	p.update(func() { p.tests, p.failed = tests, failed })
}

// begin notes that a test, check or fuzz target runs.
func (p *progressDisplay) begin(name string) { p.update(func() { p.running[name] = time.Now() }) }

func (p *progressDisplay) end(name string) { p.update(func() { delete(p.running, name) }) }

// observe follows the events of `go test`.
func (p *progressDisplay) observe(e testEvent) {
	name := testKey{e.Package, e.Test}.String()
	ended := e.Action == "pass" || e.Action == "fail" || e.Action == "skip"
	switch {
	case p == nil, strings.Contains(e.Test, "/"):
	case e.Test == "" && ended:
		p.update(func() {
			p.left--
			maps.DeleteFunc(p.running, func(test string, _ time.Time) bool { return strings.HasPrefix(test, name+".") })
		})
		if e.Action == "pass" && e.elapsed() > slowPackage {
			fmt.Fprintf(p, "ok   %s %s\n", name, e.elapsed().Round(time.Second))
		}
	case e.Action == "run", e.Action == "cont":
		p.begin(name)
	case ended, e.Action == "pause":
		p.end(name)
	}
}
