package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/fault"
)

func (x *app) eventsCmd() *cobra.Command {
	c := &cobra.Command{Use: "events", Short: "show recent events from all peers", Args: cobra.NoArgs}
	follow := c.Flags().BoolP("follow", "f", false, "keep printing new events")
	audit := c.Flags().Bool("audit", false,
		"show the audit log instead: the last 1000 administrative actions, including refused ones")
	c.MarkFlagsMutuallyExclusive("follow", "audit")

	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		if *audit {
			doc, err := client.Audit(c.Context())
			if err != nil {
				return locate.HintIfNotRunning(client, err)
			}
			return x.printResult(c, doc, func(w io.Writer) { printAudit(w, doc) })
		}

		tick := time.NewTicker(500 * time.Millisecond)
		defer tick.Stop()
		for after := uint64(0); ; {
			doc, err := client.Events(c.Context(), after)
			if err != nil {
				return locate.HintIfNotRunning(client, err)
			}

			doc.Schema = admin.Schema
			if len(doc.Events) > 0 || !*follow {
				if err := x.printResult(c, doc, func(w io.Writer) { printEvents(w, doc) }); err != nil {
					return err
				}
			}

			after = doc.Next
			if !*follow {
				return nil
			}
			if !clock.Await(c.Context(), tick.C) {
				return nil
			}
		}
	})

	c.AddCommand(x.eventsTestCmd())
	return c
}

func (x *app) eventsTestCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "test",
		Short: "make this peer call its hook once, and show the result",
		Args:  cobra.NoArgs,
	}
	severity := human.Keyword.Flag(c.Flags(), "severity", admin.SeverityError,
		"the event's severity: info, warning or error")
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		if !slices.Contains([]string{admin.SeverityInfo, admin.SeverityWarning, admin.SeverityError}, *severity) {
			return fault.New("--severity", fault.Invalid, "%q: write info, warning or error", *severity)
		}
		if _, err := client.Events(c.Context(), math.MaxUint64); err != nil { // explains missing rights, too
			return locate.HintIfNotRunning(client, err)
		}

		doc := struct {
			Schema int         `json:"schema"`
			Event  admin.Event `json:"event"`
		}{Schema: admin.Schema}
		err := peerconf.UpClient(client.Data()).PostJSON(c.Context(), "test", *severity, &doc.Event)
		if errors.Is(err, fault.NotExist) {
			return cli.Hint(fault.New("events test", fault.NotExist, "this peer has no hook"),
				"dfsd config set on-event COMMAND")
		} else if err != nil {
			return err
		}

		return x.printResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "the hook of %s has taken a test event; check that its message arrives\n", doc.Event.Peer)
		})
	})
	return c
}

func printAudit(w io.Writer, doc admin.Audit) {
	fmt.Fprintln(w, "TIME\tPEER\tWHO\tWHAT\tON\tRESULT")
	for _, a := range doc.Acts {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", a.Time.Local().Format(time.DateTime), a.Peer, a.Who, a.What,
			orDash(a.On), a.Result)
	}
}

func printEvents(w io.Writer, doc admin.Events) {
	if len(doc.Events) == 0 {
		fmt.Fprintln(w, "no events yet")
	}
	for _, e := range doc.Events {
		var details []string
		if e.Peer != "" {
			details = append(details, "peer="+e.Peer)
		}
		for _, k := range slices.Sorted(maps.Keys(e.With)) {
			details = append(details, k+"="+e.With[k])
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", e.Time.Local().Format(time.DateTime), e.Severity, e.Kind, e.Text,
			strings.Join(details, " "))
	}
}
