package planecmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

func (x *SubcommandFactory) taskCancelCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "cancel [ID]",
		Short: "cancel a task or all of yours, and wait until they have stopped",
		Long: `Cancel a task. Its program gets SIGTERM so that it can clean up, and is killed after 10 s or
--grace.

With --all, cancel all of your waiting and running tasks. Dependent tasks are cancelled first, so that none of them
starts, and a "dfsctl run --each" of yours submits no more tasks.

If a task was cancelled because it depends on a failed one, cancel it again to keep a retry of the failed task from
reviving it.`,
		ValidArgsFunction: completeTask,
	}
	graceText := human.Duration.Flag(c.Flags(), "grace", "",
		"time between SIGTERM and SIGKILL, such as 30s; 0s kills at once")
	all := c.Flags().Bool("all", false, "cancel all of your tasks")
	owner := c.Flags().String("owner", "", "with --all, for root: cancel the tasks of this user name or UID instead")

	c.Args = func(c *cobra.Command, args []string) error {
		switch hasOwner := c.Flags().Changed("owner"); {
		case hasOwner && !*all:
			return fault.New("task cancel", fault.Invalid, "--owner needs --all")
		case hasOwner && strings.TrimSpace(*owner) == "":
			return fault.New("task cancel", fault.Invalid, "--owner is empty: give a user name or a UID")
		case *all && len(args) > 0:
			return fault.New("task cancel", fault.Invalid, "give either an ID or --all")
		case *all:
			return nil
		}
		return cobra.ExactArgs(1)(c, args)
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		var grace *time.Duration
		if *graceText != "" {
			d, err := parseOptionalDuration(*graceText)
			if err != nil {
				return err
			}
			grace = &d
		}

		if *all {
			return cancelOwner(c, control.OwnerCancel{Owner: *owner, Self: currentUserName(), Grace: grace})
		}
		return callAndPrint(c, "task/cancel", control.TaskName{ID: args[0], Grace: grace},
			func(w io.Writer, t control.TaskInfo) { fmt.Fprintf(w, "%s is %s\n", t.ID, t.State) })
	}

	withBatchFlag(c, x.cancelBatch).MarkFlagsMutuallyExclusive("batch", "all")
	return c
}

func cancelOwner(c *cobra.Command, req control.OwnerCancel) error {
	doc, err := callPlane[control.OwnerCancelled](c, "task/cancel-owner", req)
	if err != nil {
		return err
	}

	err = cli.PrintResult(c, doc, func(w io.Writer) {
		fmt.Fprintf(w, "cancelled %s\n", cli.Count(len(doc.IDs), "task"))
	})
	for _, note := range doc.Notes {
		printNote(c, cli.Printable(note))
	}
	return err
}
