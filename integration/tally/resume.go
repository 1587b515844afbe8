package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// resumeLog is the file that lists what has passed, so that an interrupted or failed run can continue. Each line has a
// fingerprint of the sources, a package and a test. A line without a test stands for the whole package. A nil record
// has no lines and keeps none.
type resumeLog struct {
	path    string
	tree    string            // the fingerprint of all lines, if packages have none of their own
	sums    map[string]string // fingerprints, by package
	earlier map[testKey]bool  // has passed in an earlier run with the same fingerprint
	err     error             // of the first change that has failed
}

// stepKey names a static check or a fuzz target.
func stepKey(name string) testKey { return testKey{"step", name} }

// openResumeLog reads the file opts.resume. It returns nil if this run keeps no record.
func openResumeLog(ctx context.Context, t *runTotals, opts options, packages []string) (*resumeLog, error) {
	if opts.resume == "" || opts.run != "" {
		return nil, nil
	}

	text, err := os.ReadFile(opts.resume)
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}

	r := &resumeLog{path: opts.resume, sums: map[string]string{}, earlier: map[testKey]bool{}}
	if opts.byPackage {
		for _, pkg := range packages {
			r.sums[pkg], err = fingerprint(ctx, pkg)
			if err != nil {
				return nil, err
			}
		}
	} else {
		r.tree, err = treeFingerprint(ctx)
		if err != nil {
			fmt.Fprintf(t.out, "this run cannot be resumed, because that needs a clone and git: %v\n", err)
			return nil, nil
		}
	}
	for line := range strings.Lines(string(text)) {
		line, whole := strings.CutSuffix(line, "\n")
		fields := strings.SplitN(line, " ", 3)
		if whole && len(fields) == 3 && fields[0] == r.sum(fields[1]) {
			r.earlier[testKey{fields[1], fields[2]}] = true
		}
	}

	if len(text) > 0 && len(r.earlier) == 0 {
		fmt.Fprintln(t.out, "the sources have changed since the last run, so all tests run again")
	}
	return r, nil
}

// sum returns the fingerprint for the lines of a package, or "" if it gets no lines.
func (r *resumeLog) sum(pkg string) string { return cmp.Or(r.tree, r.sums[pkg]) }

func (r *resumeLog) has(k testKey) bool { return r != nil && r.earlier[k] }

// testsOf returns the tests of a package that need not run again.
func (r *resumeLog) testsOf(pkg string) (tests []string) {
	if r == nil {
		return nil
	}
	for k := range r.earlier {
		if k.pkg == pkg {
			tests = append(tests, k.test)
		}
	}
	return tests
}

func (r *resumeLog) add(k testKey) {
	if r == nil || r.err != nil || r.sum(k.pkg) == "" {
		return
	}
	f, err := os.OpenFile(r.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		r.err = err
		return
	}
	_, err = fmt.Fprintln(f, r.sum(k.pkg), k.pkg, k.test)
	r.err = errors.Join(err, f.Close())
}

// forget removes the lines of a package.
func (r *resumeLog) forget(pkg string) {
	if r == nil || r.err != nil {
		return
	}
	text, err := os.ReadFile(r.path)
	if err != nil && !os.IsNotExist(err) {
		r.err = err
		return
	}
	prefix := r.sum(pkg) + " " + pkg + " "
	kept := slices.DeleteFunc(slices.Collect(strings.Lines(string(text))),
		func(line string) bool { return strings.HasPrefix(line, prefix) })
	r.err = os.WriteFile(r.path, []byte(strings.Join(kept, "")), 0o644)
}

// report prints the record's error, or says that tests were left out.
func (r *resumeLog) report(t *runTotals) {
	switch {
	case r == nil:
	case r.err != nil:
		t.fail(r.path, r.err.Error()+"\n")
	case len(r.earlier) > 0:
		fmt.Fprintf(t.out, "left out: tests that have passed with the same sources; remove %s to run them\n", r.path)
	}
}

// testRemaining runs those tests of some packages that the record lacks, and adds them as they pass.
func testRemaining(ctx context.Context, t *runTotals, opts options, r *resumeLog, packages []string) {
	t.judged = func(k testKey, passed bool) {
		if passed {
			r.add(k)
		} else if slices.Contains(t.failures, k.pkg) && ctx.Err() == nil {
			r.forget(k.pkg) // no single test is to blame, so all must run again
		}
	}
	defer func() { t.judged = func(testKey, bool) {} }()

	var together []string
	for _, pkg := range packages {
		alone := opts
		alone.omit = r.testsOf(pkg)
		switch {
		case ctx.Err() != nil:
			return
		case r.has(testKey{pkg: pkg}):
			t.progress.observe(testEvent{Action: "skip", Package: pkg})
		case opts.byPackage, len(alone.omit) > 0: // other packages may have tests with the same names
			runTests(ctx, t, alone, []string{pkg}, lowGCEnv(opts, packages)...)
		default:
			together = append(together, pkg)
		}
	}
	if len(together) > 0 {
		runTests(ctx, t, opts, together, lowGCEnv(opts, packages)...)
	}
}
