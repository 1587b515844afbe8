package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/plural"
)

func (x *app) repairCmd() *cobra.Command {
	status := &cobra.Command{
		Use:   "status",
		Short: "show missing and bad replicas, and completed repairs",
		Args:  cobra.NoArgs,
	}
	status.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		status, err := client.Status(c.Context())
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		scrub, err := client.Scrub(c.Context(), admin.ScrubStatus)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		doc := struct {
			Schema int                `json:"schema"`
			Repair admin.RepairStatus `json:"repair"`
			Peers  []admin.ScrubPeer  `json:"peers"`
		}{admin.Schema, status.Repair, scrub.Peers}
		return x.printResult(c, doc, func(w io.Writer) {
			r := status.Repair
			complete := r.ExtentsBelowTarget == 0 && r.BadReplicas == 0
			for _, p := range status.Peers {
				printFarPeer(w, status, p)
				if p.RepairProblem != "" {
					fmt.Fprintf(w, "%s is offline; %s\n", p.Name, p.RepairProblem)
					complete = false
				}
			}

			if complete {
				fmt.Fprintln(w, "nothing to repair")
			}
			if r.ExtentsBelowTarget > 0 {
				fmt.Fprintf(w, "under-replicated: %s, %s", plural.Count(r.ExtentsBelowTarget, "extent", "extents"),
					cluster.FormatBytes(r.BytesBelowTarget))
				if r.Running {
					fmt.Fprint(w, ", being copied")
				}
				if r.DoneBytes > 0 {
					fmt.Fprintf(w, ", %d %% done", r.DoneBytes*100/(r.DoneBytes+r.BytesBelowTarget))
				}
				fmt.Fprintln(w, formatTimeLeft(r.SecondsLeft))
			}

			if r.BadReplicas > 0 {
				fmt.Fprintf(w, "corrupt or missing replicas: %d, of which %d have no good replica left (dfsctl fsck)\n",
					r.BadReplicas, r.DamagedReplicas)
			}

			fmt.Fprintln(w)
			fmt.Fprintln(w, "PEER\tFOUND ROTTEN\tFOUND MISSING\tHEALED\tMADE ELSEWHERE\tWAITING\tDAMAGED")
			for _, p := range scrub.Peers {
				if p.State == "unreachable" {
					fmt.Fprintf(w, "%s\tunreachable\n", p.Name)
					continue
				}
				fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%d\n", p.Name, p.Rotten, p.Missing, p.Healed, p.Retired,
					p.Waiting, p.Damaged)
			}
		})
	})

	return cli.Group(&cobra.Command{Use: "repair", Short: "track missing and bad replicas"}, status,
		x.repairAcceptCmd())
}
