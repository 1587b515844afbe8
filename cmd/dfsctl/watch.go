package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// watchRequestWait is how long one request waits for events.
const watchRequestWait = 20 * time.Second

// watchChangesCommand is one run of dfsctl watch.
type watchChangesCommand struct {
	client      *admin.Client
	req         admin.WatchAsk
	eventsLeft  int           // events until the end; 0: no limit
	idleTimeout time.Duration // without events until the end; 0: no limit
}

func (x *app) watchCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "watch PATH",
		Short: "print changes below a path as they happen",
		Long: `Print each change that any machine makes at or below PATH, until Ctrl-C. You see only names that you
may list.

A line has the log index, the operation (create, change, rename, exchange or remove) and the path within the drive.
--json prints one document per line.

--from starts at an earlier index. If events were missed, the command reports that and exits with code 7.`,
		Args: cobra.ExactArgs(1),
	}

	var w watchChangesCommand
	c.Flags().Uint64Var(&w.req.From, "from", 0, "from this index on (0: from now on)")
	c.Flags().IntVar(&w.eventsLeft, "count", 0, "exit after this many changes")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "",
		"exit with code 5 if nothing changes for this time")

	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) (err error) {
		if w.eventsLeft < 0 {
			return fault.New("watch", fault.Invalid, "--count is not negative")
		}
		if *timeout != "" {
			w.idleTimeout, err = human.ParseDuration(*timeout)
			if err != nil {
				return err
			}
		}

		w.client = client
		w.req.Path = admin.Path(path)
		err = w.run(c)
		switch {
		case err == nil || c.Context().Err() != nil:
			return nil
		case w.req.Again:
			return cli.Hint(err, "to go on from here: dfsctl watch %s --from %d", cli.Printable(args[0]), w.req.From)
		}
		return x.AddPathHint(c, client, args[0], err)
	})
	return c
}

func (w *watchChangesCommand) run(c *cobra.Command) error {
	out := bufio.NewWriter(c.OutOrStdout())
	for lastEvent := time.Now(); ; {
		doc, err := w.client.Watch(c.Context(), w.req)
		if err != nil {
			return err
		}

		if !w.req.Again && !doc.Missed && !cli.WantsJSON(c) {
			fmt.Fprintf(c.ErrOrStderr(), "watching %s from index %d\n", cli.Printable(string(doc.Path)),
				cmp.Or(w.req.From, firstIndex(doc)))
		}
		if len(doc.Events) > 0 || !w.req.Again {
			lastEvent = time.Now()
		}

		w.req = admin.WatchAsk{Path: doc.Path, From: doc.Next, Wait: watchRequestWait, Again: true}
		for _, e := range doc.Events {
			printFileEvent(c, out, e)

			// Without a limit the count goes below zero, and never reaches it again.
			w.eventsLeft--
			if w.eventsLeft == 0 {
				return out.Flush()
			}
		}

		if doc.Missed {
			printFileEvent(c, out, admin.FileEvent{
				Schema: admin.Schema,
				Index:  doc.Next - 1,
				Time:   time.Now().UTC(),
				Event:  "missed",
				Path:   string(doc.Path),
			})
			err = fault.New("watch", fault.Conflict,
				"changes up to index %d were missed, so read the files again", doc.Next-1)
		} else if left := w.idleTimeout - time.Since(lastEvent); w.idleTimeout > 0 {
			w.req.Wait = min(watchRequestWait, left)
			if left <= 0 {
				err = fault.New("watch", fault.Timeout, "nothing has changed")
			}
		}
		if err = cmp.Or(out.Flush(), err); err != nil {
			return err
		}
	}
}

// firstIndex returns an index from which an answer has all events.
func firstIndex(doc admin.FileEvents) uint64 {
	if len(doc.Events) > 0 {
		return doc.Events[0].Index
	}
	return doc.Next
}

// printFileEvent writes to a buffer, which keeps the error.
func printFileEvent(c *cobra.Command, w io.Writer, e admin.FileEvent) {
	if cli.WantsJSON(c) {
		_ = json.NewEncoder(w).Encode(e)
		return
	}
	what := printablePath(e.Path, e.Name)
	switch e.Event {
	case "rename":
		what = printablePath(e.From, e.FromName) + " -> " + what
	case "exchange":
		what = printablePath(e.From, e.FromName) + " <-> " + what
	}
	fmt.Fprintf(w, "%d %s %s\n", e.Index, e.Event, what)
}
