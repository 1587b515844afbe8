package main

import (
	"context"
	"os"
	"os/exec"
	"slices"

	"dfs/net/testenv"
)

// The Windows mount is tested on Linux in a separate build with cgo and libfuse 3.
const (
	windowsFront = "dfs/fs/mount/winfsp"
	libfuseTag   = "fuse3"
	libfuseTests = "^TestLibfuse"
)

var libfuseEnv = []string{"CGO_ENABLED=1"}

// missingForLibfuse returns what is missing for that build, or "". cgofuse expects the header at exactly this path.
func missingForLibfuse() string {
	_, noCompiler := exec.LookPath("gcc")
	_, noHeader := os.Stat("/usr/include/fuse3/fuse.h")
	if noCompiler != nil || noHeader != nil {
		return "needs libfuse 3 and a compiler: apt-get install libfuse3-dev gcc\n"
	}
	return ""
}

// testLibfuse runs the tests of that build, if the patterns include the package and no test was selected by name.
func testLibfuse(ctx context.Context, t *runTotals, opts options, r *resumeLog, packages []string) {
	step := testKey{windowsFront, "libfuse"}
	if opts.run != "" || !slices.Contains(packages, windowsFront) || r.has(step) {
		return
	}
	if !testenv.All() {
		t.skip(windowsFront+" through libfuse", "needs a second build: "+testenv.ForAll)
		return
	}
	if missing := missingForLibfuse(); missing != "" {
		t.skip(windowsFront+" through libfuse", missing)
		return
	}
	opts.run = libfuseTests
	t.progress.expect(1)
	before, failed := t.testedPackages, t.failed
	runTests(ctx, t, opts, []string{"-tags", libfuseTag, windowsFront}, libfuseEnv...)
	t.failEmptySelection(opts.run, before)
	if t.failed == failed {
		r.add(step)
	}
}
