package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/net/clock/clocktest"
)

// turnDuration is the processor time for which one process repeats a test.
const turnDuration = time.Second

// testProgram has the compiled tests of a package.
type testProgram struct {
	pkg, dir, path string
	tests          []string
}

// repeatedTest is a test with the sums of its repetitions.
type repeatedTest struct {
	*testProgram
	name        string
	turns, runs int
	spent       time.Duration // processor time
}

// repeatTests runs the tests on fake clocks again and again, until they have used opts.repeat of processor time. All
// get the same share, so the shortest run most often. A test counts once, and is not repeated after a failure.
func repeatTests(ctx context.Context, t *runTotals, opts options) {
	dir, err := os.MkdirTemp("", "dfs-repeat-")
	if err != nil {
		t.fail("directory for test programs", err.Error()+"\n")
		return
	}
	defer os.RemoveAll(dir)

	tests := findOnFakeClocks(ctx, t, opts, dir)
	var spent time.Duration
	for runs := 0; spent < opts.repeat && len(tests) > 0 && ctx.Err() == nil; {
		slices.SortFunc(tests, func(a, b *repeatedTest) int { return cmp.Compare(a.spent, b.spent) })
		next := tests[0]
		count := 1 + int(turnDuration*time.Duration(next.runs)/max(next.spent, time.Millisecond))
		r := next.run(ctx, t, opts, count)
		if r.err != nil {
			tests = tests[1:]
		}
		runs += count
		spent += r.spent
		t.costs.addStageTime("repetitions", r.spent)
		if spent%time.Minute < r.spent || spent >= opts.repeat {
			fmt.Fprintf(t.out, "%d runs in %v of processor time\n", runs, spent.Round(time.Second))
		}
	}

	for range tests {
		t.pass()
	}
	if t.passed+t.failed == 0 {
		t.fail("no selected test uses a fake clock", "")
	}
	if ctx.Err() != nil {
		t.fail("interrupted", "")
	}
}

// findOnFakeClocks builds the tests of the packages that import clocktest into dir, and runs each once to see whether
// it uses a fake clock.
func findOnFakeClocks(ctx context.Context, t *runTotals, opts options, dir string) (found []*repeatedTest) {
	const format = "{{.ImportPath}}\t{{.Dir}}\t{{.Imports}}{{.TestImports}}{{.XTestImports}}"
	out, err := command(ctx, "go", append([]string{"list", "-f", format}, opts.packages...)...).CombinedOutput()
	if err != nil {
		t.fail("go list", fmt.Sprintf("%s%v\n", out, err))
		return nil
	}

	for i, line := range strings.Split(string(out), "\n") {
		fields := strings.Split(line, "\t")
		if len(fields) != 3 || !strings.Contains(fields[2], "/clocktest") || ctx.Err() != nil {
			continue
		}
		p := &testProgram{pkg: fields[0], dir: fields[1], path: filepath.Join(dir, fmt.Sprint(i, ".exe"))}
		if err := p.build(ctx, opts); err != nil {
			t.fail(p.pkg, err.Error()+"\n")
		}
		for _, name := range p.tests {
			test := &repeatedTest{testProgram: p, name: name}
			r := test.run(ctx, t, opts, 1)
			t.costs.addStageTime("first runs", r.spent)
			if r.err == nil && bytes.Contains(r.out, []byte(" "+clocktest.Attr+" ")) {
				found = append(found, test)
			}
		}
	}
	return found
}

// build compiles the program, and lists the tests that opts selects.
func (p *testProgram) build(ctx context.Context, opts options) error {
	out, err := command(ctx, "go", "test", "-c", "-vet=off", "-race="+strconv.FormatBool(opts.race), "-ldflags=-w",
		"-o", p.path, p.pkg).CombinedOutput()
	if err == nil {
		out, err = command(ctx, p.path, "-test.list", cmp.Or(opts.run, ".")).CombinedOutput()
	}
	if err != nil {
		return fmt.Errorf("%s%w", out, err)
	}
	p.tests = strings.Fields(string(out))
	return nil
}

// run runs the test count times in one process, and reports a failure. The number of threads changes from turn to
// turn, and with it the order of goroutines.
func (r *repeatedTest) run(ctx context.Context, t *runTotals, opts options, count int) commandResult {
	name := testKey{r.pkg, r.name}.String()
	t.progress.begin(name)
	defer t.progress.end(name)
	threads := []string{"1", "2", "4"}[r.turns%3]
	// The other tests are skipped, because -run would also select the slow parts of this one.
	others := slices.DeleteFunc(slices.Clone(r.tests), func(test string) bool { return test == r.name })
	cmd := command(ctx, r.path, "-test.run", opts.run, "-test.skip", "^("+strings.Join(others, "|")+")$",
		"-test.count", strconv.Itoa(count), "-test.cpu", threads, "-test.v="+strconv.FormatBool(r.turns == 0),
		"-test.failfast", "-test.timeout", cmp.Or(opts.stuck, opts.timeout).String())
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), lowGCEnv(opts, nil)...)
	out, err := cmd.CombinedOutput()
	if err != nil && ctx.Err() == nil {
		t.fail(name, fmt.Sprintf("%s%v with -cpu %s, after at least %d passes\n", out, err, threads, r.runs))
	}
	r.turns++
	r.runs += count
	r.spent += processorTime(cmd)
	return commandResult{out, err, processorTime(cmd)}
}
