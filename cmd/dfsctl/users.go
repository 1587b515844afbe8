package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
)

func (x *app) sessionCmd() *cobra.Command {
	list := &cobra.Command{
		Use:   "list",
		Short: "list daemon sessions, with their locks and delegations",
		Long: `List each daemon's session: its start time, the file locks that its programs hold or wait for
(LOCKS), and the files and directories delegated to its mount for exclusive changes (ALONE).

A session ends when its daemon exits or has long been silent, which releases its locks and delegations.`,
		Args: cobra.NoArgs,
	}

	list.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		doc, err := client.Sessions(c.Context())
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		if x.json {
			return x.printResult(c, doc, nil)
		}

		names := peerNamesByID(c, client)
		return x.printResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "%d sessions\n", len(doc.Sessions))
			fmt.Fprintln(w, "PEER\tSTATE\tSINCE\tLOCKS\tALONE\tSESSION")
			for _, s := range doc.Sessions {
				fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\n", peerName(names, s.Peer), orDash(admin.StateText(s.State)),
					s.Since.Local().Format(time.DateTime), s.Locks, s.Alone, s.ID)
			}
		})
	})

	return cli.Group(&cobra.Command{Use: "session", Short: "list and evict daemon sessions"}, list,
		x.sessionEvictCmd())
}

func (x *app) sessionEvictCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "evict ID",
		Short: "end a session, which frees its locks and delegations at once",
		Long: `End the session of a dead or unresponsive daemon before it expires, which releases its file locks
and delegations. A prefix of the ID is enough.

If the daemon is still running or comes back, it starts a new session and its programs continue. However, files that
they had locked return errors until reopened, and unflushed writes under those locks are lost. Evicting an online
peer's session therefore needs --yes.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: x.completeSessionIDs,
	}
	yes := c.Flags().Bool("yes", false, "evict it even if its peer is online")
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		s, err := client.EvictSession(c.Context(), args[0], *yes)
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		doc := struct {
			Schema  int           `json:"schema"`
			Evicted admin.Session `json:"evicted"`
		}{admin.Schema, s}
		names := peerNamesByID(c, client)
		return x.printResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "ended session %s of %s, which had %d locks and %d delegations\n", s.ID,
				peerName(names, s.Peer), s.Locks, s.Alone)
		})
	})
	return c
}

func (x *app) completeSessionIDs(c *cobra.Command, args []string, _ string) (ids []string, _ cobra.ShellCompDirective) {
	if client, err := x.Client(c); err == nil && len(args) == 0 {
		doc, _ := client.Sessions(c.Context()) // without an answer there is nothing to complete
		for _, s := range doc.Sessions {
			ids = append(ids, s.ID)
		}
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}

func (x *app) lsofCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "lsof PATH",
		Short: "list the programs that have a file open",
		Long: `List the programs on all peers that have a file or directory open.

For an inherited file descriptor, the command shows the program that opened it. It does not show working directories, or
files that are only memory-mapped.`,
		Args: cobra.ExactArgs(1),
	}
	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.Users(c.Context(), path)
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}
		if x.json {
			return x.printResult(c, doc, nil)
		}
		names := peerNamesByID(c, client)
		return x.printResult(c, doc, func(w io.Writer) { printFileUsers(w, doc, names) })
	})
	return c
}

func printFileUsers(w io.Writer, doc admin.Users, names map[string]string) {
	fmt.Fprintf(w, "%s: opened %d times\n", printablePath(doc.Path, doc.Name), len(doc.Open))
	if len(doc.Silent) > 0 {
		var silent []string
		for _, p := range doc.Silent {
			silent = append(silent, peerName(names, p))
		}
		fmt.Fprintf(w, "no answer from %s, so programs there are missing\n", strings.Join(silent, ", "))
	}

	if len(doc.Open) == 0 {
		return
	}
	fmt.Fprintln(w, "PEER\tPID\tPROGRAM\tMODE")
	for _, u := range doc.Open {
		pid := "-"
		if u.PID != 0 {
			pid = fmt.Sprint(u.PID)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", peerName(names, u.Peer), pid, orDash(u.Program), u.Mode)
	}
}

// peerName returns the name of a peer, or the beginning of its id if the name is not known.
func peerName(names map[string]string, id string) string {
	if name := names[id]; name != "" {
		return name
	}
	return orDash(fmt.Sprintf("%.7s", id))
}
