package planecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/control"
)

func taskRetryCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "retry ID",
		Short: "run a task again that failed or was cancelled",
		Long: `retry makes a failed or cancelled task pending again, with the same id. The task waits for its --after
and --after-batch again. If one of those tasks has failed, was cancelled or has left the history, retry
refuses. So retry the earlier tasks first.`,
		Args: cobra.ExactArgs(1),
	}

	now := c.Flags().Bool("now", false, "run it anyway, and drop its --after and --after-batch")
	c.RunE = func(c *cobra.Command, args []string) error {
		req := control.TaskName{ID: args[0], Now: *now}
		return callAndPrint(c, "task/retry", req, func(w io.Writer, d control.Done) {
			fmt.Fprintf(w, "%s is pending\n", d.Name)
		})
	}
	return c
}

// retryBatch retries the failed and cancelled tasks of a batch. If some are refused, it retries the others, and fails.
func retryBatch(c *cobra.Command, batch control.Siblings) error {
	client, err := newPlaneClient(c)
	if err != nil {
		return err
	}

	now, _ := c.Flags().GetBool("now") // the flag exists
	doc := control.Submitted{Schema: control.Schema, IDs: []string{}}
	refused := 0
	for _, t := range batch.Tasks {
		if t.State != "failed" && t.State != "cancelled" {
			continue
		}

		if t.Awaits != "" && !now { // a sidecar of an earlier version would start the task
			printNote(c, fmt.Sprintf("task %s follows task %s, which has not succeeded or is forgotten", t.ID,
				t.Awaits))
			refused++
			continue
		}

		switch err := client.Ask(c.Context(), "task/retry", control.TaskName{ID: t.ID, Now: now}, nil); {
		case err == nil:
			doc.IDs = append(doc.IDs, t.ID)
		case fault.KindOf(err) == fault.Refused:
			printNote(c, "task "+t.ID+": "+cli.PrintableText(fault.Text(err)))
			refused++
		default:
			return addPlaneHint(err)
		}
	}

	err = cli.PrintResult(c, doc, func(w io.Writer) {
		fmt.Fprintln(w, cli.Count(len(doc.IDs), "task"), "will run again")
	})
	if err != nil || refused == 0 {
		return err
	}

	err = fault.New("task retry", fault.Refused, "%s of the batch cannot run yet", cli.Count(refused, "task"))
	return cli.Hint(err, "retry the earlier tasks first, or run the batch anyway: dfsctl task retry --now --batch %s",
		batch.Tasks[0].ID)
}
