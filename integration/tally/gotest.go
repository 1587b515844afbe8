package main

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"dfs/net/testenv"
)

// clusterTestsPkg is the package that tests whole clusters. It runs alone, because it would slow down other tests.
const clusterTestsPkg = "dfs/integration"

// buildsPrograms reports whether the tests of a package may depend on sources that they do not import.
func buildsPrograms(pkg string) bool {
	return strings.HasPrefix(pkg, clusterTestsPkg) && pkg != longestPkg
}

// needsIdleCPU is a test that is skipped if anything runs beside it, also with a low priority.
var needsIdleCPU = testKey{clusterTestsPkg, "TestTasksAvoidBusyPeers"}

// longestPkg starts first. Its tests run one at a time, and would otherwise leave a processor idle for minutes at the
// end.
const longestPkg = "dfs/integration/home"

// singleThreadPkgs lists simulators that run one process at a time. The race detector would take minutes and find
// nothing.
var singleThreadPkgs = []string{"dfs/fs/coherence/sim", "dfs/fs/writeback/sim"}

// oneThreadTests matches such simulators in other packages.
const oneThreadTests = "TestSimulation.*"

// mayUseCache reports whether Go may repeat the results of unchanged packages from its cache.
func mayUseCache(opts options) bool { return !testenv.All() && !opts.ci && os.Getenv("DFS_SEED") == "" }

// groupPackages returns the packages that match the patterns, in groups that run one after the other.
func groupPackages(ctx context.Context, opts options) [][]string {
	out, err := command(ctx, "go", append([]string{"list"}, opts.packages...)...).Output()
	if err != nil {
		return [][]string{opts.packages} // go test reports the error
	}
	light, last := []string{}, []string{}
	for _, p := range strings.Fields(string(out)) {
		switch {
		case p == clusterTestsPkg, mayUseCache(opts) && buildsPrograms(p):
			last = append(last, p)
		case p == longestPkg:
			light = slices.Insert(light, 0, p)
		case !opts.race || !slices.Contains(singleThreadPkgs, p):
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

// leanTools starts the compiler and the linker. Other packages keep all processors busy, so further threads only cost
// time. Without them and without garbage collection, the tools take a sixth less. Their results are the same.
const leanTools = "env GOMAXPROCS=1 GOGC=off GOMEMLIMIT=768MiB"

// runTests runs the tests of some packages with additional environment variables.
func runTests(ctx context.Context, t *runTotals, opts options, packages []string, env ...string) {
	args := []string{"test", "-json", "-vet=off", "-timeout", opts.timeout.String()}
	if !mayUseCache(opts) || opts.stress > 0 || slices.ContainsFunc(packages, buildsPrograms) {
		args = append(args, "-count=1")
	}
	if runtime.GOOS != "windows" {
		args = append(args, "-toolexec", leanTools)
	}

	if opts.race {
		opts.omit = append(slices.Clip(opts.omit), oneThreadTests)
	}
	if len(opts.omit) > 0 {
		args = append(args, "-skip", "^("+strings.Join(opts.omit, "|")+")$")
	}
	if opts.race {
		args = append(args, "-race")
	} else { // the tests of many packages mostly wait; the race detector would need too much memory for this
		args = append(args, "-p", strconv.Itoa(2*runtime.NumCPU()))
	}

	if opts.parallel == 0 {
		// tests that allow it have clusters, which mostly wait
		opts.parallel = 2 * runtime.NumCPU()
		// But not if the race detector slows their peers down.
		if opts.race && !slices.Contains(packages, clusterTestsPkg) {
			opts.parallel = runtime.NumCPU()
		}
	}
	args = append(args, "-parallel", strconv.Itoa(opts.parallel))
	if opts.run != "" {
		args = append(args, "-run", opts.run)
	}

	ctx, abort := context.WithCancel(ctx)
	defer abort()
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
	quit := func(pkg string) { quitTests(ctx, cmd.Process.Pid, pkg) }
	var watching sync.WaitGroup
	watching.Go(func() { watchdog{opts.stuck, quit, abort}.run(ctx, c) })
	readErr := c.read(out)
	err = cmd.Wait()
	abort()
	watching.Wait()

	stage := "tests of packages"
	if slices.Contains(packages, clusterTestsPkg) {
		stage = "tests of whole clusters"
	}
	t.costs.addStageTime(stage, processorTime(cmd))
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
