package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
)

// step is one static check. It passes if the command succeeds and, with silent, prints nothing.
type step struct {
	name   string
	env    []string
	silent bool
	wants  func() string // returns what is missing for the check; nil: it needs nothing
	args   []string
}

var steps = []step{
	{name: "gofmt", silent: true, args: []string{"gofmt", "-l", "."}},
	{name: "vet linux", args: []string{"go", "vet", "./..."}},
	{name: "vet windows", env: []string{"GOOS=windows", "CGO_ENABLED=0"}, args: []string{"go", "vet", "./..."}},
	{name: "vet libfuse", env: libfuseEnv, wants: wantLibfuse,
		args: []string{"go", "vet", "-tags", libfuseTag, windowsFront}},
	{name: "staticcheck", args: []string{"go", "tool", "staticcheck", "./..."}},
	{name: "staticcheck libfuse", env: libfuseEnv, wants: wantLibfuse,
		args: []string{"go", "tool", "staticcheck", "-tags", libfuseTag, windowsFront}},
}

// checked is the outcome of a step.
type checked struct {
	step
	result
	missing string // the step was skipped for want of this
}

// check runs all steps.
func check(ctx context.Context) (all []checked) {
	for _, s := range steps {
		c := checked{step: s}
		if s.wants != nil {
			c.missing = s.wants()
		}
		if c.missing == "" {
			cmd := command(ctx, s.args[0], s.args[1:]...)
			cmd.Env = append(os.Environ(), s.env...)
			c.result = inBackground(cmd)
		}
		all = append(all, c)
	}
	return all
}

func (c checked) count(t *totals) {
	switch {
	case c.missing != "":
		t.skip(c.name, c.missing)
	case c.err != nil || c.silent && len(bytes.TrimSpace(c.out)) > 0:
		t.fail(c.name, fmt.Sprintf("%s%v\n", c.out, errText(c.err)))
	default:
		fmt.Fprintf(t.out, "ok   %s\n", c.name)
		t.pass()
	}
}

// inBackground runs a command with the lowest priority, so that tests beside it keep their times.
func inBackground(cmd *exec.Cmd) result {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err := startLast(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	return result{out.Bytes(), err}
}

func errText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
