package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"
)

// staticCheck is one static check. It passes if the command succeeds and, with silent, prints nothing.
type staticCheck struct {
	name         string
	env          []string
	silent       bool
	missingTools func() string // returns what is missing for the check; nil: it needs nothing
	args         []string
}

var staticChecks = []staticCheck{
	{name: "gofmt", silent: true, args: []string{"gofmt", "-l", "."}},
	{name: "vet linux", args: []string{"go", "vet", "./..."}},
	{name: "vet windows", env: []string{"GOOS=windows", "CGO_ENABLED=0"}, args: []string{"go", "vet", "./..."}},
	{
		name:         "vet libfuse",
		env:          libfuseEnv,
		missingTools: missingForLibfuse,
		args:         []string{"go", "vet", "-tags", libfuseTag, windowsFront},
	},
	{name: "staticcheck", args: []string{"go", "tool", "staticcheck", "./..."}},
	{
		name:         "staticcheck libfuse",
		env:          libfuseEnv,
		missingTools: missingForLibfuse,
		args:         []string{"go", "tool", "staticcheck", "-tags", libfuseTag, windowsFront},
	},
}

// checkOutcome is the outcome of a step.
type checkOutcome struct {
	staticCheck
	commandResult
	missing string // the step was skipped for want of this
}

// runStaticChecks runs the steps that the record lacks.
func runStaticChecks(ctx, tests context.Context, r *resumeLog) (all []checkOutcome) {
	for _, s := range staticChecks {
		if r.has(stepKey(s.name)) {
			continue
		}
		c := checkOutcome{staticCheck: s}
		if s.missingTools != nil {
			c.missing = s.missingTools()
		}
		if c.missing == "" {
			c.commandResult = runBesideTests(ctx, tests, s.env, s.args...)
		}
		all = append(all, c)
	}
	return all
}

func (c checkOutcome) count(t *runTotals, r *resumeLog) {
	t.costs.addStageTime(c.name, c.spent)
	switch {
	case c.missing != "":
		t.skip(c.name, c.missing)
	case c.err != nil || (c.silent && len(bytes.TrimSpace(c.out)) > 0):
		t.fail(c.name, fmt.Sprintf("%s%v\n", c.out, errText(c.err)))
	default:
		fmt.Fprintf(t.out, "ok   %s\n", c.name)
		t.pass()
		r.add(stepKey(c.name))
	}
}

// toolEnv makes compilers and checkers collect garbage less often, within a laptop's memory.
var toolEnv = []string{"GOGC=600", "GOMEMLIMIT=3GiB"}

// runBesideTests runs a command with the lowest priority until tests ends, so that the tests keep their times. If it
// has not ended by then, it starts again with the usual priority: on a busy machine it would never end, and only root
// could raise its priority. Go's build cache keeps the work that was done.
func runBesideTests(ctx, tests context.Context, env []string, args ...string) commandResult {
	var spent time.Duration
	run := func(ctx context.Context, start func(*exec.Cmd) error) commandResult {
		var out bytes.Buffer
		cmd := command(ctx, args[0], args[1:]...)
		cmd.Env = slices.Concat(toolEnv, os.Environ(), env)
		cmd.Stdout = &out
		cmd.Stderr = &out
		err := start(cmd)
		if err == nil {
			err = cmd.Wait()
		}
		spent += processorTime(cmd)
		return commandResult{out.Bytes(), err, spent}
	}
	if r := run(tests, startLowPriority); r.err == nil || tests.Err() == nil {
		return r
	}
	return run(ctx, (*exec.Cmd).Start)
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
