package main

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const scrubPollInterval = 200 * time.Millisecond

func (x *app) scrubCmd() *cobra.Command {
	newVerbCmd := func(use, verb, short string) *cobra.Command {
		c := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs}
		c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
			doc, err := client.Scrub(c.Context(), verb)
			if err != nil {
				return locate.HintIfNotRunning(client, err)
			}
			if wait := c.Flags().Lookup("wait"); wait != nil && wait.Value.String() == "true" {
				if doc, err = awaitScrub(c, client); err != nil {
					return explainInterruptedWait(c.Context(), locate.HintIfNotRunning(client, err),
						"dfsctl scrub status")
				}
			}
			return x.printResult(c, doc, func(w io.Writer) { printScrub(w, doc) })
		})
		return c
	}

	start := newVerbCmd("start", admin.ScrubStart, "verify all data on all peers now")
	start.Flags().Bool("wait", false, "return when all data is verified and repaired")
	human.Timeout.Flag(start.Flags(), "timeout", "0", "time limit for --wait (default, or 0: none)")

	return cli.Group(&cobra.Command{
		Use:   "scrub",
		Short: "verify and repair stored data",
		Long: `Verify each stored block against its checksum, and replace corrupt or missing replicas from other
peers.

Every peer scrubs all its replicas once every two weeks, during dfsd's --upkeep-hours. "scrub start" begins a pass
now, at 64 MiB/s and without pauses.`,
	}, start, newVerbCmd("status", admin.ScrubStatus, "show the scrub's progress and results"),
		newVerbCmd("pause", admin.ScrubPause, "pause the scrub; start resumes it"))
}

// awaitScrub waits until no peer scrubs any more and all possible repairs are done.
func awaitScrub(c *cobra.Command, client *admin.Client) (doc admin.Scrub, err error) {
	text, _ := c.Flags().GetString("timeout")
	timeout, err := human.ParseDuration(text)
	if err != nil {
		return doc, err
	}

	for p := range polls(c.Context(), scrubPollInterval, timeout) {
		doc, err = client.Scrub(p.ctx, admin.ScrubStatus)
		busy := slices.ContainsFunc(doc.Peers, func(peer admin.ScrubPeer) bool {
			return (peer.State != "idle" && peer.State != "paused") || peer.Pending > 0
		})
		if err == nil && !busy {
			return doc, nil
		}
		if err != nil && fault.KindOf(err) != fault.Unreachable {
			return doc, err
		}
	}
	return doc, fault.New("scrub start", fault.Timeout,
		"the scrub is not done yet, and continues; dfsctl scrub status shows its progress")
}

func printScrub(w io.Writer, doc admin.Scrub) {
	fmt.Fprintln(w, "PEER\tSCRUB\tVERIFIED\tLEFT\tLAST WHOLE PASS\tBAD\tHEALED\tWAITING\tDAMAGED\tHOURS")
	for _, p := range doc.Peers {
		left := "-"
		if p.State == "running" {
			left = (time.Duration(p.ETA) * time.Second).String()
		}
		if !p.Resumes.IsZero() {
			p.State = "resumes at " + p.Resumes.Local().Format("15:04")
		}
		total := max(p.Total, p.Looked) // the store may have grown since the pass began
		verified := fmt.Sprintf("%s of %s", cluster.FormatBytes(p.Looked), cluster.FormatBytes(total))
		ended := "-"
		if !p.Ended.IsZero() {
			ended = p.Ended.Local().Format(time.DateTime)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d\t%d\t%s\n", p.Name, p.State, verified, left, ended,
			p.Rotten+p.Missing, p.Healed+p.Retired, p.Waiting, p.Damaged, orDash(p.Hours))
	}
}
