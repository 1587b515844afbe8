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
		Short: "the users and groups of the drive, also former ones",
		Long: `list shows each user and group with the number that its files have on this machine, and its account here.
"absent" means that no machine that this peer has heard from since its start has the account.`,
		Args: cobra.NoArgs,
		RunE: x.WithPeer(x.listPeople),
	}

	forget := &cobra.Command{
		Use:   "forget NAME",
		Short: "free the numbers of a former user and group",
		Long: `forget frees the numbers of a user and a group that no machine has any more, and lists the rest. Use it
after you have renamed an account, or have given its files to others.

It changes no file. The account that has such a number, now or later, owns all files that still have it, also in the
trash and in snapshots, and nothing warns of that.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	forget.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		if err := client.ForgetPerson(c.Context(), args[0]); err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		return x.listPeople(c, client, nil)
	})

	return cli.Group(&cobra.Command{Use: "people", Short: "the names behind the numbers of owners"}, list, forget)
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
