// Command tally runs the tests of the tree and counts single tests, not packages. It shows its progress, and prints
// failures in full, the reasons of skips, and where the time went. The last line is
//
//	N passed, N failed, N skipped
//
// With -check the static checks run beside the last tests, and with -fuzz each fuzz target runs after them. Each of
// them counts as a test. The exit code is 1 if anything failed. With CI=true, a skipped test counts as failed unless
// skips.txt lists it. The environment chooses the tier: see package testenv.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"dfs/net/testenv"
)

// options are the flags of the command line.
type options struct {
	check     bool
	race      bool
	run       string
	resume    string
	byPackage bool
	omit      []string  // tests that need not run again
	listed    []testKey // tests that must run
	fuzz      time.Duration
	timeout   time.Duration
	stuck     time.Duration
	slow      time.Duration
	parallel  int
	stress    int           // rounds
	repeat    time.Duration // processor time
	ci        bool
	packages  []string
}

func main() {
	var opts options
	flag.BoolVar(&opts.check, "check", false, "also run gofmt, vet (Linux and Windows) and staticcheck")
	flag.BoolVar(&opts.race, "race", false, "with the race detector")
	flag.StringVar(&opts.run, "run", "", "only tests that match")
	flag.StringVar(&opts.resume, "resume", "", "record passed tests in this file, and skip them on an unchanged tree")
	flag.BoolVar(&opts.byPackage, "by-package", false,
		"test one package at a time; with -resume, its results hold while its own sources are unchanged")
	flag.DurationVar(&opts.fuzz, "fuzz", 0, "also run every fuzz target for this long")
	flag.DurationVar(&opts.timeout, "timeout", 45*time.Minute, "after which the tests of one package count as hung")
	flag.DurationVar(&opts.stuck, "stuck", testenv.ByTier(stuckQuick, 0, 0), "after which one test fails; 0: no limit")
	flag.DurationVar(&opts.slow, "slow", 0, "print at once which tests passed after more than this")
	flag.IntVar(&opts.parallel, "parallel", 0,
		"how many tests of one package that allow it run at once; 0: two for each processor")
	flag.IntVar(&opts.stress, "stress", 0, "run the tests so many times, under load and with pauses")
	flag.DurationVar(&opts.repeat, "repeat", 0, "repeat the tests on fake clocks for so much processor time")
	list := flag.String("list", "", "run the tests that this file lists, instead of packages")
	flag.Parse()

	opts.ci = os.Getenv("CI") == "true"
	opts.packages = flag.Args()
	if len(opts.packages) == 0 {
		opts.packages = []string{"./..."}
	}
	if *list != "" {
		if err := opts.selectList(*list); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
	}
	if opts.run != "" && opts.stuck == stuckQuick { // -run selects slow tests, too
		opts.stuck = 0
	}

	setBuildFlags(opts)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, opts))
}

func run(ctx context.Context, opts options) int {
	p := newProgress(os.Stdout, isTerminal(os.Stdout) && !opts.ci)
	t := newTotals(p, opts.ci)
	t.slow = opts.slow
	t.progress = p
	t.short = !testenv.All() && opts.run == ""
	var showing sync.WaitGroup
	during, stop := context.WithCancel(ctx)
	showing.Go(func() { p.run(during) })

	switch {
	case opts.stress > 0:
		runStressed(ctx, t, opts)
	case opts.repeat > 0:
		repeatTests(ctx, t, opts)
	default:
		runAll(ctx, t, opts)
	}

	stop()
	showing.Wait()
	t.costs.print(p)
	return t.print()
}

// runStressed goes on after a failure, because one long run should name all tests that fail by chance.
func runStressed(ctx context.Context, t *runTotals, opts options) {
	during, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		ended <- stress(during)
		stop()
	}()
	for round := 1; round <= opts.stress && during.Err() == nil; round++ {
		before := t.failed
		runAll(during, t, opts)
		fmt.Fprintf(t.out, "round %d of %d: %d failed\n", round, opts.stress, t.failed-before)
	}
	stop()
	if err := <-ended; err != nil {
		t.fail("stress", err.Error()+"\n")
	}
}

func runAll(ctx context.Context, t *runTotals, opts options) {
	programs, err := os.MkdirTemp("", "dfs-fuzz-")
	if err != nil {
		t.fail("directory for fuzz programs", err.Error()+"\n")
		return
	}
	defer os.RemoveAll(programs)

	groups := groupPackages(ctx, opts)
	r, err := openResumeLog(ctx, t, opts, slices.Concat(groups...))
	if err != nil {
		t.fail("resume", err.Error()+"\n")
		return
	}
	defer r.report(t)

	var checks []checkOutcome
	var targets []*fuzzPackage
	var meanwhile sync.WaitGroup
	tests, endTests := context.WithCancel(ctx)
	startChecks := sync.OnceFunc(func() {
		if opts.check {
			meanwhile.Go(func() { checks = runStaticChecks(ctx, tests, r) })
		}
		if opts.fuzz > 0 {
			meanwhile.Go(func() { targets, err = buildFuzzers(ctx, tests, opts, r, programs) })
		}
	})

	before := t.testedPackages
	ended := map[testKey]bool{}
	t.ended = func(k testKey) {
		ended[k] = true
		if k == needsIdleCPU { // the next tests run one at a time, and mostly wait
			startChecks()
		}
	}
	if len(opts.listed) > 0 && !slices.Contains(opts.listed, needsIdleCPU) {
		startChecks()
	}

	t.progress.expect(len(slices.Concat(groups...)))
	for _, packages := range groups {
		testRemaining(ctx, t, opts, r, packages)
		testLibfuse(ctx, t, opts, r, packages)
	}

	endTests()
	startChecks()
	t.progress.begin("static checks")
	meanwhile.Wait()
	t.progress.end("static checks")

	for _, c := range checks {
		c.count(t, r)
	}
	if err != nil {
		t.fail("fuzz targets", err.Error()+"\n")
	}

	runFuzzers(ctx, t, opts, r, targets)
	if ctx.Err() != nil {
		t.fail("interrupted", "")
		return
	}
	t.failMissing(opts.listed, ended)
	if opts.fuzz == 0 && len(opts.listed) == 0 {
		t.failEmptySelection(opts.run, before)
	}
}

// setBuildFlags makes tests and checks compile packages with the flags of make build. Then the build cache serves all
// of them from one compilation, which is faster without data for debuggers.
func setBuildFlags(opts options) {
	os.Setenv("GOFLAGS", strings.TrimSpace(os.Getenv("GOFLAGS")+" -trimpath -gcflags=all=-dwarf=false"))
	if !opts.race { // the race detector needs cgo
		os.Setenv("CGO_ENABLED", "0")
	}
}

// lowGCEnv returns the environment that makes tests collect garbage less often. Most tests have small heaps, and
// then take a quarter less processor time. Daemons of whole clusters keep their own settings, and the race detector and
// long tests need their memory.
func lowGCEnv(opts options, packages []string) []string {
	if opts.race || slices.Contains(packages, clusterTestsPkg) || testenv.Soak() || os.Getenv("GOGC") != "" {
		return nil
	}
	return []string{"GOGC=400"}
}

// runTotals counts results, and prints those that people must see at once.
type runTotals struct {
	out            io.Writer
	progress       *progressDisplay // nil: none is shown
	ci             bool
	slow           time.Duration       // a test that passed after a longer time is printed at once; 0: none
	ended          func(testKey)       // is told of each test that has ended
	judged         func(testKey, bool) // is told of each package and top-level test whether all of it has passed
	short          bool                // this is the short tier
	passed, failed int
	testedPackages int // those in which the pattern has selected a test
	failures       []string
	causes         []string // of the failures
	skips          []skippedTest
	costs          timeReport
}

func newTotals(out io.Writer, ci bool) *runTotals {
	return &runTotals{
		out:    out,
		ci:     ci,
		ended:  func(testKey) {},
		judged: func(testKey, bool) {},
		costs:  timeReport{began: time.Now(), busy: machineBusy()},
	}
}

func (t *runTotals) pass() {
	t.passed++
	t.progress.setCounts(t.passed+t.failed, t.failed)
}

// reportSlow prints a slow test that has passed.
func (t *runTotals) reportSlow(name string, d time.Duration) {
	if t.slow > 0 && d > t.slow {
		fmt.Fprintf(t.out, "passed %s %s\n", name, d.Round(time.Second))
	}
}

func (t *runTotals) fail(name, output string) {
	t.failed++
	t.progress.setCounts(t.passed+t.failed, t.failed)
	t.failures = append(t.failures, name)
	t.causes = append(t.causes, failureCause(output))
	fmt.Fprintf(t.out, "FAIL %s\n%s", name, output)
}

// message matches the first line of a test's message, of a panic, or of the watchdog's verdict.
var message = regexp.MustCompile(`(?m)^( +\w+\.go:\d+|panic|stuck): .*$`)

// failureCause returns the last messages in the output of a failed test. The end of a run repeats them, because CI
// services often show only that.
func failureCause(output string) (lines string) {
	isLog := func(m string) bool { return strings.Contains(m, ": log of ") }
	all := slices.DeleteFunc(message.FindAllString(output, -1), isLog)
	for _, m := range all[max(0, len(all)-3):] {
		lines += fmt.Sprintf("%.400s\n", m)
	}
	return lines
}

// print prints the final counts and returns the exit code.
func (t *runTotals) print() int {
	t.printSkips()
	for i, f := range t.failures {
		fmt.Fprintf(t.out, "failed  %s\n%s", f, t.causes[i])
	}
	fmt.Fprintf(t.out, "%d passed, %d failed, %d skipped\n", t.passed, t.failed, len(t.skips))
	if t.failed > 0 {
		return 1
	}
	return 0
}
