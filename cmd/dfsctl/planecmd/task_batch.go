package planecmd

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/control"
)

// withBatchFlag adds the flag --batch to a command for one task. With the flag, runBatch runs in place of the command.
func withBatchFlag(c *cobra.Command, runBatch func(*cobra.Command, control.Siblings) error) *cobra.Command {
	batch := c.Flags().Bool("batch", false, "all tasks in ID's batch (from --each, --array or task batch)")
	if c.Flags().Lookup("grace") != nil {
		c.MarkFlagsMutuallyExclusive("batch", "grace")
	}

	runSingle := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if !*batch {
			return runSingle(c, args)
		}
		siblings, err := callPlane[control.Siblings](c, "task/siblings", control.TaskName{ID: args[0]})
		if err != nil {
			return err
		}
		if n := missingTaskCount(siblings); n > 0 {
			printNote(c, fmt.Sprintf("%d of the batch's %d tasks have left the history, or were not submitted", n,
				siblings.Size))
		}
		return runBatch(c, siblings)
	}
	return c
}

func missingTaskCount(batch control.Siblings) int { return batch.Size - len(batch.Tasks) }

func idsAndInputs(batch control.Siblings) (ids, inputs []string) {
	for _, t := range batch.Tasks {
		ids = append(ids, t.ID)
		inputs = append(inputs, string(t.Input))
	}
	return ids, inputs
}

// awaitBatch waits until all tasks have ended, and prints how.
func (x *SubcommandFactory) awaitBatch(
	ctx context.Context, c *cobra.Command, batch control.Siblings,
) (*batchWatcher, error) {
	ids, inputs := idsAndInputs(batch)
	watcher, err := x.newBatchWatcher(c, inputs)
	if err == nil {
		defer reportStall(c, watcher.pendingIDs)()
		err = watcher.add(func() ([]string, error) { return ids, nil })
	}
	for err == nil && len(watcher.pendingIDs()) > 0 {
		err = watcher.collect(ctx)
	}

	if err != nil && ctx.Err() == context.DeadlineExceeded {
		err = cli.Hint(fault.New("task wait", fault.Timeout, "%s", watcher.formatCounts("failed", "cancelled")),
			"dfsctl task list")
	}
	if err != nil {
		return nil, err
	}
	return watcher, watcher.summarize(c.OutOrStdout(), missingTaskCount(batch))
}

func (x *SubcommandFactory) waitBatch(c *cobra.Command, batch control.Siblings) error {
	waitLimit, err := parseOptionalDuration(c.Flag("timeout").Value.String())
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(c.Context(), cmp.Or(waitLimit, control.Unlimited))
	defer cancel()
	watcher, err := x.awaitBatch(ctx, c, batch)
	if err != nil {
		return err
	}

	if watcher.firstFailure != nil {
		watcher.needed.printBatchRetry(c, watcher.firstFailure.ID)
	}
	if missingTaskCount(batch) > 0 { // they may have failed
		return exitWith(cmp.Or(watcher.exitCode(), exitRunFailed), nil)
	}
	return exitWith(watcher.exitCode(), nil)
}

func (x *SubcommandFactory) cancelBatch(c *cobra.Command, batch control.Siblings) (err error) {
	if missingTaskCount(batch) > 0 && len(batch.Tasks) > 0 { // "run --each" may be about to submit them
		lastTask := control.TaskName{ID: batch.Tasks[len(batch.Tasks)-1].ID}
		if _, err := callPlane[control.Done](c, "task/close-batch", lastTask); err != nil {
			printNote(c, "if its dfsctl run has not ended, press Ctrl-C there: "+cli.PrintableText(fault.Text(err)))
		}
		if batch, err = callPlane[control.Siblings](c, "task/siblings", lastTask); err != nil {
			return err
		}
	}

	ids, _ := idsAndInputs(batch)
	_, err = callPlane[control.Done](c, "task/cancel-all", control.TaskSet{IDs: ids})
	if err == nil {
		_, err = x.awaitBatch(c.Context(), c, batch)
	}
	return err
}
