package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// testEvent is one line of `go test -json`.
type testEvent struct {
	Action      string
	Package     string
	ImportPath  string // only in build output
	Test        string
	Output      string
	FailedBuild string
	Elapsed     float64 // duration in seconds, when a test ends
}

func (e testEvent) elapsed() time.Duration { return time.Duration(e.Elapsed * float64(time.Second)) }

// testKey names a test of a package. The package itself has the test "".
type testKey struct{ pkg, test string }

func (k testKey) String() string {
	if k.test == "" {
		return k.pkg
	}
	return k.pkg + "." + k.test
}

// collector counts the results in a stream of events. It counts only leaves: a test with subtests does not count
// itself, unless it failed although none of them did.
type collector struct {
	mu         sync.Mutex // the watchdog runs beside the events
	t          *runTotals
	unfinished runningTests
	output     map[testKey]*bytes.Buffer
	parent     map[testKey]bool // has subtests
	broken     map[testKey]bool // one of its subtests failed
	gaps       map[testKey]bool // one of its subtests was skipped
	builds     map[string]*bytes.Buffer
}

func newCollector(t *runTotals) *collector {
	return &collector{
		t:          t,
		output:     map[testKey]*bytes.Buffer{},
		parent:     map[testKey]bool{},
		broken:     map[testKey]bool{},
		gaps:       map[testKey]bool{},
		builds:     map[string]*bytes.Buffer{},
		unfinished: runningTests{},
	}
}

func (c *collector) read(r io.Reader) error {
	lines := bufio.NewReaderSize(r, 1<<20)
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			var e testEvent
			if json.Unmarshal(line, &e) == nil && e.Action != "" {
				c.handleEvent(e)
			} else {
				fmt.Fprintf(c.t.out, "%s", line)
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (c *collector) handleEvent(e testEvent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unfinished.observe(e)
	c.t.progress.observe(e)
	k := testKey{e.Package, e.Test}
	switch e.Action {
	case "run":
		for up := parentOf(k); up.test != ""; up = parentOf(up) {
			c.parent[up] = true
		}
	case "output":
		bufferFor(c.output, k).WriteString(e.Output)
	case "build-output":
		bufferFor(c.builds, e.ImportPath).WriteString(e.Output)
	case "pass", "fail", "skip":
		c.endTest(k, e)
		c.t.ended(k)
		if parentOf(k).test == "" {
			c.t.judged(k, e.Action == "pass" && !c.broken[k] && !c.gaps[k])
		}
	}
}

func (c *collector) endTest(k testKey, e testEvent) {
	out := bufferFor(c.output, k).String()
	delete(c.output, k)
	if k.test == "" {
		c.endPackage(k, e, out)
		return
	}

	if parentOf(k).test == "" {
		c.t.costs.tests = append(c.t.costs.tests, namedDuration{k.String(), e.elapsed()})
	}

	failed := c.t.failed
	switch {
	case e.Action == "fail" && !c.broken[k]:
		c.t.fail(k.String(), out)
	case e.Action == "fail": // it may have logged the seed, or the logs of the cluster that its subtests share
		fmt.Fprint(c.t.out, out)
	case c.parent[k] && e.Action == "pass":
		c.t.reportSlow(k.String(), e.elapsed())
	case e.Action == "skip":
		c.t.skip(k.String(), out)
		top, _, _ := strings.Cut(k.test, "/")
		c.gaps[testKey{k.pkg, top}] = true
		c.gaps[testKey{pkg: k.pkg}] = true
	default:
		c.t.pass()
		c.t.reportSlow(k.String(), e.elapsed())
	}

	if c.t.failed > failed { // in CI, also by a skip
		for k.test != "" {
			k = parentOf(k)
			c.broken[k] = true
		}
	}
}

// endPackage counts a package that failed without a failed test: it did not build, it panicked, or it ran out of time.
// It prints the output of tests that had not ended.
func (c *collector) endPackage(k testKey, e testEvent, out string) {
	if b := c.builds[e.FailedBuild]; b != nil {
		out = b.String() + out
	}
	for other, b := range c.output {
		if other.pkg == k.pkg {
			out += b.String()
			delete(c.output, other)
		}
	}
	if e.Action != "skip" && !strings.Contains(out, "testing: warning: no tests to run") {
		c.t.testedPackages++
	}

	switch {
	case e.Action != "fail":
	case !c.broken[k]:
		c.t.fail(k.String(), out)
	case strings.Contains(out, "\ngoroutine "): // it panicked or was stuck, besides
		fmt.Fprint(c.t.out, out)
	}
}

func parentOf(k testKey) testKey {
	i := strings.LastIndexByte(k.test, '/')
	return testKey{k.pkg, k.test[:max(i, 0)]}
}

func bufferFor[K comparable](m map[K]*bytes.Buffer, k K) *bytes.Buffer {
	b := m[k]
	if b == nil {
		b = new(bytes.Buffer)
		m[k] = b
	}
	return b
}
