package main

import (
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
)

func TestGroupsAgreeWithXargs(t *testing.T) {
	s := newSidecar(t)
	const list = "a\nb\nc\nd\ne\n"
	for _, n := range []string{"1", "2", "5", "9"} {
		xargs := exec.Command("xargs", "-n", n, "echo", "show", "x")
		xargs.Stdin = strings.NewReader(list)
		want, err := xargs.Output()
		if err != nil {
			t.Skip("needs xargs: ", err)
		}
		_, got, stderr := s.runCtlWithInput(t.Context(), list, append(dryRunArgs, "-n", n, "--", "show", "x")...)
		if got != string(want) {
			t.Errorf("-n %s: %s%swant\n%s", n, got, stderr, want)
		}
	}

	for _, bad := range []string{"-n 0 -- echo", "-n 2 -- echo {}", "-n 2 -- echo {#}", "-n 2 --out {.} -- echo"} {
		code, _, stderr := s.runCtlWithInput(t.Context(), list, append(dryRunArgs, strings.Fields(bad)...)...)
		if code != runFailed || !strings.Contains(stderr, "-n ") {
			t.Errorf("%s: exit code %d, %s", bad, code, stderr)
		}
	}
}

// The peer accepts each group, and together they have every input once.
func TestGroupsShrinkToFit(t *testing.T) {
	s := newSidecar(t)
	for _, format := range []string{"%d", "%0100d"} {
		var inputs []string
		for i := range 1100 {
			inputs = append(inputs, fmt.Sprintf(format, i))
		}
		args := slices.Concat([]string{"-n", "5000", "--", "echo", ":::"}, inputs)
		_, out, _ := s.runCtl(slices.Concat(dryRunArgs, args)...)
		if !slices.Equal(strings.Fields(strings.ReplaceAll(out, "echo", "")), inputs) || strings.Count(out, "\n") > 10 {
			t.Errorf("%s: %.200s", format, out)
		}
		s.expectOutput(0, "", slices.Concat([]string{"run", "--each", "--detach"}, args)...)
	}
}

func TestFailedGroupIsRepeatedWhole(t *testing.T) {
	s := newSidecar(t)
	program := writeScript(t, "fail('no')")
	_, out, stderr := s.runCtl("run", "--each", "--json", "--runtime", "starlark", "-n", "2", program,
		":::", "a", "b", "c")
	for _, want := range []string{"failed: a and 1 more (", "failed: c (", "--max-args 2", "::: a b c\n",
		`"inputs":["a","b"]`} {
		if !strings.Contains(out+stderr, want) {
			t.Errorf("%q is missing in %s%s", want, out, stderr)
		}
	}
}

func TestListFoldsABatchOnATerminal(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(0, "", "run", "--detach", "--runtime", "starlark", "--array", "1-30%1",
		writeScript(t, "while True:\n    pass\n"))
	if out := s.expectOutput(0, "30 tasks", "task", "list"); strings.Count(out, "program.star") != 30 {
		t.Errorf("in a pipe: %s", out)
	}

	for flag, want := range map[string]int{"--expand=false": 1, "--expand": 30} {
		keyboard, terminal := openTerminal(t, 80, 24)
		cmd := newRootCmd(&locate.Locator{ListMounts: func() ([]mounttab.Mount, error) { return nil, nil }})
		cmd.SetOut(terminal)
		cmd.SetArgs([]string{"--data", s.data, "task", "list", flag})
		go func() {
			cli.Main(t.Context(), cmd, terminal)
			terminal.Close()
		}()

		out, _ := io.ReadAll(keyboard) // it ends with EIO
		if strings.Count(string(out), "program.star") != want {
			t.Errorf("%s: %s", flag, out)
		}
	}
}
