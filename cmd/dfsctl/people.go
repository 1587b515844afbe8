package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
)

func (x *app) peopleCmd() *cobra.Command {
	list := &cobra.Command{
		Use:   "list",
		Short: "list the drive's users and groups, including former ones",
		Long: `List each user and group, with the UID or GID that its files have on this machine, and its local
account.

"absent" means that the account exists on no machine that this peer has heard from since it started.`,
		Args: cobra.NoArgs,
		RunE: x.WithPeer(x.listPeople),
	}

	forget := &cobra.Command{
		Use:   "forget NAME",
		Short: "release the UID and GID of a former user and group",
		Long: `Release the UID and GID of a user and group that no longer exist on any machine, and list the rest.
Use it after you rename an account or give its files to others.

No file changes. Any account that has such an ID, now or later, owns all files that still carry it, including those in
the trash and snapshots, and nothing warns you.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	forget.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		if err := client.ForgetPerson(c.Context(), args[0]); err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.listPeople(c, client, nil)
	})

	return cli.Group(&cobra.Command{Use: "people", Short: "manage the names of UIDs and GIDs"}, list, forget)
}

func (x *app) listPeople(c *cobra.Command, client *admin.Client, _ []string) error {
	doc, err := client.People(c.Context())
	if err != nil {
		return locate.HintIfNotRunning(client, err)
	}
	return x.printResult(c, doc, func(w io.Writer) {
		fmt.Fprintln(w, "KIND\tNAME\tNUMBER\tACCOUNT")
		for _, p := range doc.People {
			if p.Former {
				p.Account = "(absent)"
			} else if p.Account == "" {
				p.Account = "(on another machine)"
			}
			fmt.Fprintf(w, "%s\t%s\t%d\t%s\n", p.Kind, p.Name, p.Number, p.Account)
		}
	})
}
