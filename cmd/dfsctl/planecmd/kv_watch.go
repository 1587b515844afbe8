package planecmd

import (
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

func kvWatchCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "watch [PREFIX]",
		Short: "print changes until Ctrl-C",
		Long: `Print each change to a key that starts with PREFIX: revision, set or delete, key and value. --json
prints one document per line.

With --from, the command starts at an earlier revision, and exits with code 7 if the history does not reach back that
far.`,
		Args: cobra.MaximumNArgs(1),
	}

	from := c.Flags().Uint64("from", 0, "from this revision on (default: from now on)")
	count := c.Flags().Int("count", 0, "exit after this many changes")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "",
		"exit with code 5 if nothing changes for this time")

	c.RunE = func(c *cobra.Command, args []string) error {
		req := control.KVAsk{From: *from, Timeout: watchRequestWait}
		if len(args) > 0 {
			req.Prefix = args[0]
		}
		d, err := parseOptionalDuration(*timeout)
		if err != nil {
			return err
		}
		return followKeys(c, req, *count, d)
	}
	return c
}

func followKeys(c *cobra.Command, req control.KVAsk, count int, timeout time.Duration) error {
	if timeout > 0 {
		req.Timeout = min(req.Timeout, timeout)
	}

	lastChange := time.Now()
	for seen := 0; ; {
		doc, err := callPlane[control.Entries](c, "kv/watch", req)
		if c.Context().Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}

		req.From = doc.Next
		for _, e := range doc.Entries {
			lastChange = time.Now()
			printChange(c, c.OutOrStdout(), e)
			seen++
			if seen == count {
				return nil
			}
		}
		if timeout > 0 && time.Since(lastChange) >= timeout {
			return cli.Hint(fault.New("kv watch", fault.Timeout, "nothing has changed"), "dfsctl kv list")
		}
	}
}

func printChange(c *cobra.Command, w io.Writer, e control.Entry) {
	if cli.WantsJSON(c) {
		json.NewEncoder(w).Encode(struct {
			Schema int `json:"schema"`
			control.Entry
		}{control.Schema, e})
		return
	}
	if e.Deleted {
		fmt.Fprintf(w, "%d delete %s\n", e.Modified, cli.Printable(e.Key))
		return
	}
	fmt.Fprintf(w, "%d set %s %s\n", e.Modified, cli.Printable(e.Key), cli.Printable(string(e.Raw())))
}
