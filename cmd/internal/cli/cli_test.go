package cli

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/net/fault"
)

func TestExitCodeFollowsErrorKind(t *testing.T) {
	for _, c := range []struct {
		err  error
		want int
	}{
		{nil, 0},
		{errors.New("anything"), 1},
		{fault.New("x", fault.Corrupt, ""), 1},
		{fault.New("x", fault.Unreachable, ""), 1},
		{fault.New("x", fault.Invalid, ""), 2},
		{fault.New("x", fault.NotExist, ""), 3},
		{fault.New("x", fault.Refused, ""), 4},
		{fault.New("x", fault.Permission, ""), 4},
		{fault.New("x", fault.Timeout, ""), 5},
		{SilentExitCode(Degraded), 6},
		{fault.New("x", fault.Conflict, ""), 7},
		{fault.New("x", fault.Exist, ""), 7},
		{fault.New("x", fault.Busy, ""), 7},
		{Hint(fault.New("x", fault.NotExist, ""), "look elsewhere"), 3},
		{fmt.Errorf("outside: %w", fault.New("x", fault.Timeout, "")), 5},
	} {
		if got := ExitCode(c.err); got != c.want {
			t.Errorf("%v: %d, want %d", c.err, got, c.want)
		}
	}
}

func TestErrorsEndWithOneNextStep(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{Hint(fault.New("where", fault.NotExist, "/x"), "ls %s", "/"), "p: where: /x: does not exist\nnext: ls /\n"},
		{fault.New("write", fault.Invalid, "y"), "p: write: y: invalid\nnext: p --help\n"},
		{SilentExitCode(Degraded), ""},
		{nil, ""},
	} {
		var out bytes.Buffer
		PrintError(&out, "p", c.err)
		if out.String() != c.want {
			t.Errorf("%v printed %q, want %q", c.err, out.String(), c.want)
		}
	}
}

func TestBadArgumentsExitWithUsageCode(t *testing.T) {
	newRoot := func() *cobra.Command {
		cmd := &cobra.Command{Use: "prog"}
		Group(cmd, &cobra.Command{Use: "one ARG", Args: cobra.ExactArgs(1), RunE: func(*cobra.Command, []string) error {
			return errors.New("inside")
		}})
		return cmd
	}

	for _, c := range []struct {
		args []string
		code int
	}{
		{[]string{}, Usage},
		{[]string{"two"}, Usage},
		{[]string{"one"}, Usage},
		{[]string{"one", "a", "b"}, Usage},
		{[]string{"one", "--nonsense"}, Usage},
		{[]string{"one", "a"}, Failed},
		{[]string{"--help"}, OK},
	} {
		cmd := newRoot()
		cmd.SetArgs(c.args)
		cmd.SetOut(new(bytes.Buffer))
		var stderr bytes.Buffer
		if code := Main(t.Context(), cmd, &stderr); code != c.code {
			t.Errorf("%q: exit code %d, want %d; %s", c.args, code, c.code, &stderr)
		}
	}
}

func TestClosestCommandIsSuggested(t *testing.T) {
	root := &cobra.Command{Use: "dfsx"}
	for _, name := range []string{"mem", "sem", "sim", "stat", "status"} {
		root.AddCommand(&cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}})
	}
	for word, want := range map[string]string{
		"stauts": "status",
		"statsu": "status",
		"STAUTS": "status",
		"sttus":  "status",
		"stta":   "stat",
		"sta":    "stat",
		"smi":    "sim",
		"sme":    "sem",
		"mme":    "mem",
	} {
		if got := fault.NextStep(unknownCommandError(root, word)); got != "dfsx "+want {
			t.Errorf("%s: got %q, want %s", word, got, want)
		}
	}
}

func TestUsageErrorNamesTheArgument(t *testing.T) {
	stderrOf := func(args ...string) string {
		noop := func(*cobra.Command, []string) error { return nil }
		root := &cobra.Command{Use: "dfsx"}
		Group(root, Group(&cobra.Command{Use: "layout"},
			&cobra.Command{Use: "set PATH LAYOUT", Args: cobra.ExactArgs(2), RunE: noop},
			&cobra.Command{Use: "list [PATH]", Args: cobra.MaximumNArgs(1), RunE: noop},
			&cobra.Command{Use: "send NAME=N...", Args: cobra.MinimumNArgs(1), RunE: noop},
			&cobra.Command{Use: "show", Args: cobra.NoArgs, RunE: noop},
			&cobra.Command{Use: "pick A | B", Args: cobra.ExactArgs(1), RunE: noop}))
		root.SetArgs(args)
		var stderr strings.Builder
		if code := Main(t.Context(), root, &stderr); code != Usage {
			t.Errorf("%q: exit code %d", args, code)
		}
		return stderr.String()
	}

	for _, c := range []struct{ args, problem, next string }{
		{"layout set", "layout set: PATH is missing", "dfsx layout set PATH LAYOUT"},
		{"layout set /d", "layout set: LAYOUT is missing", "dfsx layout set PATH LAYOUT"},
		{"layout list a b", "layout list: unexpected argument b", "dfsx layout list [PATH]"},
		{"layout send", "layout send: NAME=N... is missing", "dfsx layout send NAME=N..."},
		{"layout show a", "layout show: unexpected argument a", "dfsx layout show --help"},
		{"layout pick", "received 0", "dfsx layout pick A | B"},
		{"layout", "a command is missing: list, pick, send, set, show", "dfsx layout --help"},
		{"layout lst", `layout: unknown command "lst"`, "dfsx layout list"},
		{"layuot", `unknown command "layuot"`, "dfsx layout"},
		{"other", `unknown command "other"`, "dfsx --help"},
	} {
		got := stderrOf(strings.Fields(c.args)...)
		if !strings.Contains(got, c.problem) || !strings.HasSuffix(got, "next: "+c.next+"\n") {
			t.Errorf("%s: %s", c.args, got)
		}
	}
}

// A command that fails does not advise itself.
func TestFailedCommandDoesNotSuggestItself(t *testing.T) {
	for _, c := range []struct{ program, command, next, want string }{
		{"dfsctl", "status", "", "dfsd doctor"},
		{"dfsctl", "status", "dfsctl status, then try again", "dfsd doctor"},
		{"dfsctl", "status", "dfsctl status --data /d", "dfsctl status --data /d"},
		{"dfsctl", "peer", "", "dfsctl status"},
		{"dfsd", "doctor", "dfsd doctor", "see the log of dfsd up"},
	} {
		root := Group(&cobra.Command{Use: c.program}, &cobra.Command{
			Use: c.command,
			RunE: func(*cobra.Command, []string) error {
				err := error(fault.New("ask", fault.Unreachable, "nobody answers"))
				if c.next != "" {
					err = Hint(err, "%s", c.next)
				}
				return err
			},
		})
		root.SetArgs([]string{c.command})
		var stderr strings.Builder
		Main(t.Context(), root, &stderr)
		if !strings.HasSuffix(stderr.String(), "\nnext: "+c.want+"\n") {
			t.Errorf("%s %s: %s", c.program, c.command, stderr.String())
		}
	}
}
