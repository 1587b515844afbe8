package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

// fuzzPackage is a package with fuzz targets.
type fuzzPackage struct {
	pkg, dir        string
	targets         []string
	program, corpus string
	built           commandResult
	results         chan commandResult // one for each target, in their order
}

// step names one of the package's targets in the record.
func (p *fuzzPackage) step(target string, opts options) testKey {
	return stepKey(fmt.Sprintf("fuzz %s.%s %s", p.pkg, target, opts.fuzz))
}

type commandResult struct {
	out   []byte
	err   error
	spent time.Duration // processor time
}

// buildFuzzers builds a program in dir for each package with fuzz targets that the record lacks, beside the tests.
func buildFuzzers(ctx, tests context.Context, opts options, r *resumeLog, dir string) ([]*fuzzPackage, error) {
	packages, err := fuzzTargets(ctx, opts.packages)
	if err != nil {
		return nil, err
	}
	cache, err := command(ctx, "go", "env", "GOCACHE").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	for i, p := range packages {
		p.targets = slices.DeleteFunc(p.targets, func(name string) bool { return r.has(p.step(name, opts)) })
		if len(p.targets) == 0 {
			continue
		}
		p.program = filepath.Join(dir, fmt.Sprint(i))
		p.corpus = filepath.Join(strings.TrimSpace(string(cache)), "fuzz", p.pkg) // as `go test` has it
		p.built = runBesideTests(ctx, tests, nil,
			"go", "test", "-c", "-vet=off", "-fuzz", ".", "-ldflags=-w", "-o", p.program, p.pkg)
	}
	return packages, nil
}

// runFuzzers runs every target for opts.fuzz, and counts each as a test. A target uses one processor, so several
// packages run at the same time. Tests that measure times must have ended.
func runFuzzers(ctx context.Context, t *runTotals, opts options, passed *resumeLog, packages []*fuzzPackage) {
	slots := make(chan struct{}, runtime.NumCPU())
	for _, p := range packages {
		go func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			name := "fuzz " + p.pkg
			t.progress.begin(name)
			defer t.progress.end(name)
			p.run(ctx, opts)
		}()
	}

	for _, p := range packages {
		t.costs.addStageTime("fuzzing", p.built.spent)
		for _, name := range p.targets {
			k := testKey{p.pkg, name}
			r := <-p.results
			t.costs.addStageTime("fuzzing", r.spent)
			if r.err != nil && !failedOnDeadline(r.out) {
				t.fail("fuzz "+k.String(), string(r.out)+r.err.Error()+"\n")
				continue
			}
			fmt.Fprintf(t.out, "ok   fuzz %s %s\n", k, opts.fuzz)
			t.pass()
			if ctx.Err() == nil { // an interrupted target ends without an error
				passed.add(p.step(name, opts))
			}
		}
	}
}

// run runs the package's targets one after the other.
func (p *fuzzPackage) run(ctx context.Context, opts options) {
	for _, name := range p.targets {
		if p.built.err != nil {
			p.results <- commandResult{out: p.built.out, err: p.built.err}
			continue
		}
		cmd := command(ctx, p.program, "-test.run", "^$", "-test.fuzz", "^"+name+"$",
			"-test.fuzztime", opts.fuzz.String(), "-test.parallel", "1", "-test.timeout", "10m",
			"-test.fuzzcachedir", p.corpus)
		cmd.Dir = p.dir
		out, err := cmd.CombinedOutput()
		p.results <- commandResult{out, err, processorTime(cmd)}
	}
}

// failedOnDeadline reports whether a fuzz run failed only because its time ended. Go's fuzzing sometimes reports its
// own deadline as a failure, because it compares it with the error of a child context that is not cancelled yet
// (golang/go#75804). The output then has this one line. A real finding also names the input, a panic or an error.
func failedOnDeadline(out []byte) bool {
	_, verdict, failed := bytes.Cut(out, []byte("--- FAIL: Fuzz"))
	lines := strings.Split(strings.TrimSpace(string(verdict)), "\n")
	return failed && len(lines) == 3 && strings.TrimSpace(lines[1]) == context.DeadlineExceeded.Error() &&
		lines[2] == "FAIL"
}

// fuzzTargets finds all fuzz targets in the source files. Asking the tests themselves would link each of them once
// more.
func fuzzTargets(ctx context.Context, patterns []string) ([]*fuzzPackage, error) {
	const files = `{{$p := .}}{{range .TestGoFiles}}{{$p.ImportPath}} {{$p.Dir}}/{{.}}
{{end}}{{range .XTestGoFiles}}{{$p.ImportPath}} {{$p.Dir}}/{{.}}
{{end}}`
	out, err := command(ctx, "go", append([]string{"list", "-f", files}, patterns...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}

	var all []*fuzzPackage
	for line := range strings.Lines(string(out)) {
		pkg, file, ok := strings.Cut(strings.TrimSpace(line), " ")
		if !ok {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for _, found := range fuzzTarget.FindAllSubmatch(text, -1) {
			if len(all) == 0 || all[len(all)-1].pkg != pkg {
				all = append(all, &fuzzPackage{pkg: pkg, dir: filepath.Dir(file)})
			}
			p := all[len(all)-1]
			p.targets = append(p.targets, string(found[1]))
		}
	}

	for _, p := range all {
		p.results = make(chan commandResult, len(p.targets))
	}
	return all, nil
}

var fuzzTarget = regexp.MustCompile(`(?m)^func (Fuzz\w*)\(\w+ \*testing\.F\) `)
