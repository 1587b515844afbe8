package planecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

// TaskWhyCmd makes `task why`.
func TaskWhyCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "why ID",
		Short:             "explain, peer by peer, why a task waits or runs where it does",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeTask,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		req := control.WhyAsk{TaskName: control.TaskName{ID: args[0]}, CountAhead: true}
		t, err := callPlane[control.TaskInfo](c, "task/info", req)
		if isFromOlderSidecar(err) {
			t, err = callPlane[control.TaskInfo](c, "task/info", req.TaskName)
		}
		if err != nil {
			return err
		}

		return cli.PrintResult(c, t, func(w io.Writer) {
			fmt.Fprintf(w, "%s is %s\n", t.ID, t.State)
			for _, r := range t.Reasons {
				fmt.Fprintln(w, r)
			}
		})
	}
	return c
}
