package planecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
	"dfs/sched/control"
)

// callAndPrint sends a request to the sidecar and prints the answer: as JSON with --json, otherwise by calling text.
func callAndPrint[D any](c *cobra.Command, verb string, req any, text func(w io.Writer, doc D)) error {
	doc, err := callPlane[D](c, verb, req)
	if err != nil {
		return err
	}
	return cli.PrintResult(c, doc, func(w io.Writer) { text(w, doc) })
}

// callPlane sends a request to the sidecar of the selected peer. verb names the request, such as "task/submit".
func callPlane[D any](c *cobra.Command, verb string, req any) (doc D, err error) {
	client, err := newPlaneClient(c)
	if err != nil {
		return doc, err
	}

	defer reportStall(c, taskList())()
	err = client.Ask(c.Context(), verb, req, &doc)
	return doc, addPlaneHint(err)
}

func newPlaneClient(c *cobra.Command) (*control.Client, error) {
	data, err := peerconf.ChosenData(c)
	if err != nil {
		return nil, err
	}
	return control.NewClient(data), nil
}

// isFromOlderSidecar reports whether a sidecar of the last release has refused a field or a verb that it does not know.
func isFromOlderSidecar(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "json: unknown field ") ||
		strings.Contains(err.Error(), "answered 404 Not Found"))
}

// addPlaneHint adds a next step to errors that have none.
func addPlaneHint(err error) error {
	if fault.KindOf(err) == fault.Unreachable && os.Getenv("DFS_TASK") != "" {
		return cli.Hint(fault.New("dfsctl", fault.Unreachable, "a task cannot reach the control plane"),
			"submit all steps outside of tasks, and order them with --after; a Python script can also call spawn()")
	}
	if err == nil || fault.NextStep(err) != "" {
		return err
	}

	if isFromOlderSidecar(err) {
		return cli.Hint(err, "this peer runs an older dfs; install the newest, and reload it: dfsd reload")
	}

	switch fault.KindOf(err) {
	case fault.Unreachable, fault.CutOff, fault.Closed:
		return cli.Hint(err, "dfsctl status")
	case fault.Timeout:
		return cli.Hint(err, "dfsctl status; then see whether it was done after all, and if not try again")
	case fault.Permission:
		return cli.Hint(err, "the same command with sudo: only root and the daemon's user may use the control plane; "+
			"to let a group's members run tasks as themselves: sudo dfsd config set task-group GROUP")
	case fault.TooBig:
		return cli.Hint(err, "put it into a file on the drive, and use the file's path here")
	}
	return err
}

// parseOptionalDuration parses the text of a flag like ParseDuration; "" is 0.
func parseOptionalDuration(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	return human.ParseDuration(text)
}

// newCompleter returns a shell completion function. That function sends the request verb, and calls names to extract
// the completions from the answer.
func newCompleter[D any](verb string, names func(D) []string) func(*cobra.Command, []string, string) ([]string,
	cobra.ShellCompDirective) {
	return func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		doc, err := callPlane[D](c, verb, struct{}{})
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return names(doc), cobra.ShellCompDirectiveNoFileComp
	}
}

// readArgOrStdin returns the bytes of an argument, or standard input if it is "-".
func readArgOrStdin(c *cobra.Command, arg string, limit int64) ([]byte, error) {
	if arg != "-" {
		return []byte(arg), nil
	}
	b, err := io.ReadAll(io.LimitReader(cli.Input(c), limit+1))
	return b, fault.WrapKind("standard input", fault.Other, err)
}

// printRaw prints b unchanged, and adds a newline if b does not end with one.
func printRaw(w io.Writer, b []byte) {
	w.Write(b)
	if len(b) == 0 || b[len(b)-1] != '\n' {
		fmt.Fprintln(w)
	}
}

// orDash returns "-" for an empty cell of a table.
func orDash(s string) string { return cmp.Or(cli.Printable(s), "-") }

// parseAmounts reads NAME=N arguments. Sizes may be written like 4G.
func parseAmounts(args []string) (map[string]int64, error) {
	m := map[string]int64{}
	for _, a := range args {
		name, number, ok := strings.Cut(a, "=")
		n, err := human.ParseSize(number)
		if errors.Is(err, human.ErrFraction) {
			return nil, human.FractionError("resources", a)
		}
		if _, twice := m[name]; !ok || name == "" || err != nil || twice {
			return nil, fault.New("resources", fault.Invalid,
				"%q: write NAME=NUMBER, each name once, such as cpu=2 memory=4G", a)
		}
		m[name] = n
	}
	return m, nil
}

func planeCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "resume",
		Short: "resume the control plane after a bug has halted it",
		Args:  cobra.NoArgs,
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "plane/resume", struct{}{}, func(w io.Writer, _ control.Done) {
			fmt.Fprintln(w, "the control plane continues")
		})
	}
	return cli.Group(&cobra.Command{Use: "plane", Short: "manage the control plane"}, c)
}
