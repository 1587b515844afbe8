package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

func taskRetryCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "retry ID",
		Short: "rerun a failed or cancelled task",
		Long: `Requeue a failed or cancelled task under the same ID.

The task waits for its dependencies again. The command refuses if one from --after or --after-batch has failed, was
cancelled or has left the history, so retry earlier tasks first.

The command also revives and lists the same owner's tasks that were cancelled because they depend on this one,
provided that they used --detach or --key and no standard input. To keep such a task from running, cancel it first.
Without flags, retrying a pending or revived task changes nothing and exits with code 0.

A retry runs the script as it was submitted, so after editing it, use "dfsctl run" instead.

--memory, --timeout and --cpus replace the task's limits, or with --batch those of each retried task. Such a retry
counts against quotas like a new task.

A retry resets the batch's count for --max-failures, so with --batch it resumes a batch that has stopped.`,
		Example: `  dfsctl task retry --batch --memory 4G 17`,
		Args:    cobra.ExactArgs(1),
	}

	c.Flags().Bool("now", false, "run it anyway, and drop its dependencies")
	human.Size.Flag(c.Flags(), "memory", "", "memory to reserve and limit, such as 2G (default: unchanged)")
	human.Timeout.Flag(c.Flags(), "timeout", "", "run time limit; 0: none (default: unchanged)")
	c.Flags().String("cpus", "", "CPUs on one machine (default: unchanged)")

	c.RunE = func(c *cobra.Command, args []string) error {
		req, err := retryRequest(c)
		if err != nil {
			return err
		}

		req.ID = args[0]
		return retryTask(c, req)
	}
	return c
}

// retryTask retries one task, and revives its followers.
func retryTask(c *cobra.Command, req control.TaskRetry) (err error) {
	var doc struct {
		control.Retried
		Revived []string `json:"revived,omitempty"`
	}
	doc.Retried, err = callPlane[control.Retried](c, "task/retry", req)
	if err != nil {
		return err
	}

	doc.CanRevive = false // it is no part of the result
	doc.Revived, err = reviveFollowers(c, []string{doc.Name})
	return cmp.Or(err, cli.PrintResult(c, doc, func(w io.Writer) {
		fmt.Fprintf(w, "%s is %s\n", doc.Name, cmp.Or(doc.State, "pending"))
		printRevived(w, doc.Revived)
		printNote(c, cli.PrintableText(doc.Unfit))
	}))
}

// reviveFollowers revives the followers of retried tasks, and returns them, also after an error.
func reviveFollowers(c *cobra.Command, ids []string) ([]string, error) {
	doc, err := callPlane[control.Revived](c, "task/revive", control.TaskSet{IDs: ids})
	if doc.OverQuota != "" {
		err = fault.New("revive", fault.Quota, "%s", cli.PrintableText(doc.OverQuota))
	}
	if err != nil {
		err = cli.Hint(err, "retry the remaining followers later; dfsctl task history --state cancelled lists them")
	}
	return doc.IDs, err
}

func printRevived(w io.Writer, ids []string) {
	if len(ids) > 0 {
		fmt.Fprintf(w, "revived %s: %s\n", cli.Count(len(ids), "follower"), strings.Join(ids, " "))
	}
}

// retryRequest returns the request that the flags of "task retry" describe, without an id.
func retryRequest(c *cobra.Command) (req control.TaskRetry, err error) {
	req.Now, _ = c.Flags().GetBool("now") // the flag exists
	limits := &req.Limits

	if flag := c.Flag("timeout"); flag.Changed {
		if limits.Timeout, err = human.ParseDuration(flag.Value.String()); err != nil {
			return req, err
		}
		limits.Timeout = cmp.Or(limits.Timeout, control.Unlimited)
	}
	if flag := c.Flag("cpus"); flag.Changed {
		if limits.CPUs, err = parseCPUs(flag.Value.String()); err != nil {
			return req, err
		}
	}

	if flag := c.Flag("memory"); flag.Changed {
		limits.Memory, err = human.ParseSize(flag.Value.String())
		if err == nil && limits.Memory < 1<<20 {
			err = cli.Hint(fault.New("task retry", fault.Invalid, "no task can run in %d bytes of memory",
				limits.Memory), "write a unit, as in --memory 2G")
		}
	}
	return req, err
}

// inRetryOrder moves the tasks that have counted for --max-failures to the end. If their inputs are bad, they would
// otherwise stop the batch again before the others have run.
func inRetryOrder(tasks []control.Sibling) []control.Sibling {
	var first, last []control.Sibling
	for _, t := range tasks {
		if t.MaxFailures > 0 && t.State == "failed" {
			last = append(last, t)
		} else {
			first = append(first, t)
		}
	}
	return append(first, last...)
}

// retryBatch retries the failed and cancelled tasks of a batch. If some are refused, it retries the others, and fails.
func retryBatch(c *cobra.Command, batch control.Siblings) error {
	req, err := retryRequest(c)
	if err != nil {
		return err
	}
	client, err := newPlaneClient(c)
	if err != nil {
		return err
	}

	doc := struct {
		control.Submitted
		Revived []string `json:"revived,omitempty"`
	}{Submitted: control.Submitted{Schema: control.Schema, IDs: []string{}}}
	hasFlags := req != control.TaskRetry{}
	refused := 0
	var stoppedBy error
	for _, t := range inRetryOrder(batch.Tasks) {
		if stoppedBy != nil {
			break
		}
		hasEnded := t.State == "failed" || t.State == "cancelled"
		mayBeCancelledSoon := t.State == "pending" && t.Awaits != "" && !hasFlags
		if !hasEnded && !mayBeCancelledSoon {
			continue
		}

		if hasEnded && t.Awaits != "" && !req.Now {
			printNote(c, fmt.Sprintf("task %s follows task %s, which has not succeeded or is forgotten", t.ID,
				t.Awaits))
			refused++
			continue
		}

		var retried control.Retried
		req.ID = t.ID
		switch err := client.Ask(c.Context(), "task/retry", req, &retried); {
		case retried.State != "", !hasEnded && fault.KindOf(err) == fault.Conflict: // it needs no retry
		case err == nil:
			doc.Unfit = cmp.Or(doc.Unfit, retried.Unfit)
			doc.IDs = append(doc.IDs, t.ID)
			// The first retry has reset the count, and new failures must add up.
			req.KeepsFailures = req.KeepsFailures || t.MaxFailures > 0
		case fault.KindOf(err) == fault.Refused:
			printNote(c, "task "+t.ID+": "+cli.PrintableText(fault.Text(err)))
			refused++
		case len(doc.IDs) == 0:
			return addPlaneHint(err)
		default: // such as a quota; the user must still learn how many tasks run
			stoppedBy = addPlaneHint(err)
		}
	}

	isRevived := func(t control.Sibling) bool { return t.Revived }
	if hasFlags && len(doc.IDs)+refused == 0 && slices.ContainsFunc(batch.Tasks, isRevived) {
		return cli.Hint(fault.New("task retry", fault.Conflict, "the batch was already revived, without these flags"),
			"dfsctl task cancel --batch %s, and then the same command", batch.Tasks[0].ID)
	}
	if len(doc.IDs) > 0 {
		doc.Revived, err = reviveFollowers(c, doc.IDs)
		stoppedBy = cmp.Or(stoppedBy, err)
	}

	err = cli.PrintResult(c, doc, func(w io.Writer) {
		fmt.Fprintln(w, cli.Count(len(doc.IDs), "task"), "will run again")
		printRevived(w, doc.Revived)
		printNote(c, cli.PrintableText(doc.Unfit))
	})
	if err = cmp.Or(stoppedBy, err); err != nil || refused == 0 {
		return err
	}

	err = fault.New("task retry", fault.Refused, "%s of the batch cannot run yet", cli.Count(refused, "task"))
	return cli.Hint(err, "retry the earlier tasks first, or run the batch anyway: "+
		"dfsctl task retry --now --batch %s%s", batch.Tasks[0].ID, req.Limits.Flags())
}
