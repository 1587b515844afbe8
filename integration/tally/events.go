package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/net/testenv"
)

// event is one line of `go test -json`.
type event struct {
	Action      string
	Package     string
	ImportPath  string // only in build output
	Test        string
	Output      string
	FailedBuild string
	Elapsed     float64 // duration in seconds, when a test ends
}

func (e event) took() time.Duration { return time.Duration(e.Elapsed * float64(time.Second)) }

// key names a test of a package. The package itself has the test "".
type key struct{ pkg, test string }

func (k key) String() string {
	if k.test == "" {
		return k.pkg
	}
	return k.pkg + "." + k.test
}

// collector counts the results in a stream of events. It counts only leaves: a test with subtests does not count
// itself, unless it failed although none of them did.
type collector struct {
	t      *totals
	output map[key]*bytes.Buffer
	parent map[key]bool // has subtests
	broken map[key]bool // one of its subtests failed
	builds map[string]*bytes.Buffer
}

func newCollector(t *totals) *collector {
	return &collector{t: t, output: map[key]*bytes.Buffer{}, parent: map[key]bool{}, broken: map[key]bool{},
		builds: map[string]*bytes.Buffer{}}
}

func (c *collector) read(r io.Reader) error {
	lines := bufio.NewReaderSize(r, 1<<20)
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			var e event
			if json.Unmarshal(line, &e) == nil && e.Action != "" {
				c.take(e)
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

func (c *collector) take(e event) {
	c.t.progress.see(e)
	k := key{e.Package, e.Test}
	switch e.Action {
	case "run":
		for up := parentOf(k); up.test != ""; up = parentOf(up) {
			c.parent[up] = true
		}
	case "output":
		buffer(c.output, k).WriteString(e.Output)
	case "build-output":
		buffer(c.builds, e.ImportPath).WriteString(e.Output)
	case "pass", "fail", "skip":
		c.end(k, e)
		c.t.ended(k)
	}
}

func (c *collector) end(k key, e event) {
	out := buffer(c.output, k).String()
	delete(c.output, k)
	if k.test == "" {
		c.endPackage(k, e, out)
		return
	}
	if parentOf(k).test == "" {
		c.t.costs.tests = append(c.t.costs.tests, cost{k.String(), e.took()})
		if e.Action == "pass" {
			c.t.succeeded(k.test)
		}
	}
	switch {
	case e.Action == "fail" && !c.broken[k]:
		c.t.fail(k.String(), out)
		for up := parentOf(k); ; up = parentOf(up) {
			c.broken[up] = true
			if up.test == "" {
				break
			}
		}
	case e.Action == "fail": // it may have logged the seed, or the logs of the cluster that its subtests share
		fmt.Fprint(c.t.out, out)
	case c.parent[k] && e.Action == "pass":
		c.t.took(k.String(), e.took())
	case e.Action == "skip":
		c.t.skip(k.String(), out)
	default:
		c.t.pass()
		c.t.took(k.String(), e.took())
	}
}

// endPackage counts a package that failed without a failed test: it did not build, it panicked, or it ran out of time.
// It prints the output of tests that had not ended.
func (c *collector) endPackage(k key, e event, out string) {
	if e.Action == "fail" && !c.broken[k] {
		if b := c.builds[e.FailedBuild]; b != nil {
			out = b.String() + out
		}
		for other, b := range c.output {
			if other.pkg == k.pkg {
				out += b.String()
			}
		}
		c.t.fail(k.String(), out)
	}
	for other := range c.output {
		if other.pkg == k.pkg {
			delete(c.output, other)
		}
	}
}

func parentOf(k key) key {
	i := strings.LastIndexByte(k.test, '/')
	return key{k.pkg, k.test[:max(i, 0)]}
}

func buffer[K comparable](m map[K]*bytes.Buffer, k K) *bytes.Buffer {
	b := m[k]
	if b == nil {
		b = new(bytes.Buffer)
		m[k] = b
	}
	return b
}

// heavy is the package that tests whole clusters. It runs alone, because it would slow down other tests.
const heavy = "dfs/integration"

// buildsPrograms reports whether the tests of a package may depend on sources that they do not import.
func buildsPrograms(pkg string) bool { return strings.HasPrefix(pkg, heavy) }

// needsIdleCPU is a test that is skipped if anything runs beside it, also with a low priority.
var needsIdleCPU = key{heavy, "TestTasksAvoidBusyPeers"}

// longest starts first. Its tests run one at a time, and would otherwise leave a processor idle for minutes at the end.
const longest = "dfs/integration/home"

// oneThread lists simulators that run one process at a time. The race detector would take minutes and find nothing.
var oneThread = []string{"dfs/fs/coherence/sim", "dfs/fs/writeback/sim"}

// oneThreadTests matches such simulators in other packages.
const oneThreadTests = "TestSimulation.*"

// cached reports whether Go may repeat the results of unchanged packages from its cache.
func cached(o options) bool { return !testenv.All() && !o.ci && os.Getenv("DFS_SEED") == "" }

// split returns the packages that match the patterns, in groups that run one after the other.
func split(ctx context.Context, o options) [][]string {
	out, err := command(ctx, "go", append([]string{"list"}, o.packages...)...).Output()
	if err != nil {
		return [][]string{o.packages} // go test reports the error
	}
	light, last := []string{}, []string{}
	for _, p := range strings.Fields(string(out)) {
		switch {
		case p == heavy, cached(o) && buildsPrograms(p):
			last = append(last, p)
		case p == longest:
			light = slices.Insert(light, 0, p)
		case !o.race || !slices.Contains(oneThread, p):
			light = append(light, p)
		}
	}
	var runs [][]string
	for _, run := range [][]string{light, last} {
		if len(run) > 0 {
			runs = append(runs, run)
		}
	}
	return runs
}

// test runs the tests of some packages with additional environment variables.
func test(ctx context.Context, t *totals, o options, packages []string, env ...string) {
	args := []string{"test", "-json", "-vet=off", "-timeout", o.timeout.String()}
	if !cached(o) || o.stress > 0 || slices.ContainsFunc(packages, buildsPrograms) {
		args = append(args, "-count=1")
	}
	if o.race {
		o.omit = append(slices.Clip(o.omit), oneThreadTests)
	}
	if len(o.omit) > 0 {
		args = append(args, "-skip", "^("+strings.Join(o.omit, "|")+")$")
	}
	if o.race {
		args = append(args, "-race")
	} else { // the tests of many packages mostly wait; the race detector would need too much memory for this
		args = append(args, "-p", strconv.Itoa(2*runtime.NumCPU()))
	}
	if o.parallel == 0 {
		o.parallel = 2 * runtime.NumCPU()                // tests that allow it have clusters, which mostly wait
		if o.race && !slices.Contains(packages, heavy) { // but not if the race detector slows their peers down
			o.parallel = runtime.NumCPU()
		}
	}
	args = append(args, "-parallel", strconv.Itoa(o.parallel))
	if o.run != "" {
		args = append(args, "-run", o.run)
	}
	cmd := command(ctx, "go", append(args, packages...)...)
	cmd.Stderr = t.out
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.fail("go test", err.Error()+"\n")
		return
	}
	c := newCollector(t)
	failed := t.failed
	readErr := c.read(out)
	err = cmd.Wait()
	stage := "tests of packages"
	if slices.Contains(packages, heavy) {
		stage = "tests of whole clusters"
	}
	t.costs.spend(stage, processorTime(cmd))
	if readErr != nil {
		t.fail("go test", readErr.Error()+"\n")
	} else if err != nil && t.failed == failed {
		t.fail("go test", err.Error()+"\n") // the run failed, and no event gave a reason
	}
}

// command returns a command. Its cancellation sends an interrupt, so that tests can clean up, and kills it 15 seconds
// later.
func command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 15 * time.Second
	return cmd
}
