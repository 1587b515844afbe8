package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/clock"
	"dfs/net/fault"
)

func (x *app) tokenCmd() *cobra.Command {
	create := &cobra.Command{
		Use:   "create",
		Short: "create a join token",
		Long: `Print a token that lets one machine join the cluster, or as many as --uses allows. A use is not
returned when a machine leaves.

--role sets what these machines may do, and "dfsctl peer role" changes it later:
  admin    everything
  user     read and write files and run tasks, with the permissions of the machine's users; its
           root is mapped to nobody, and it cannot administer the cluster
  reader   read files`,
		Example: "  dfsctl token create --ttl 1h --role user",
		Args:    cobra.NoArgs,
	}

	ttl := human.Duration.Flag(create.Flags(), "ttl", "24h", "how long the token is valid")
	uses := create.Flags().Int("uses", 1, "how many peers may join with it; 0 for any number")
	role := human.Keyword.Flag(create.Flags(), "role", "",
		"the peers' role: admin, user or reader (default admin)")
	_ = create.RegisterFlagCompletionFunc("role", cobra.FixedCompletions(roleNames, cobra.ShellCompDirectiveNoFileComp))

	create.RunE = func(c *cobra.Command, _ []string) error {
		lifetime, err := human.ParseDuration(*ttl)
		if err != nil {
			return err
		}
		if lifetime <= 0 || *uses < 0 {
			return fault.New("token create", fault.Invalid, "--ttl must be above zero, and --uses zero or more")
		}

		client, err := x.Client(c)
		if err != nil {
			return err
		}
		t, err := client.CreateToken(c.Context(), admin.TokenAsk{TTL: lifetime, Uses: *uses, Role: *role})
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		// Scripts get only the token.
		if f, ok := c.ErrOrStderr().(*os.File); ok && term.IsTerminal(int(f.Fd())) && !x.json {
			fmt.Fprintf(f, "valid for %s, and for %s\n", clock.InWords(*ttl), admittedMachines(*uses))
		}
		return x.printResult(c, t, func(w io.Writer) { fmt.Fprintln(w, t.Text) })
	}

	list := &cobra.Command{Use: "list", Short: "list the valid tokens", Args: cobra.NoArgs}
	list.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		tokens, err := client.Tokens(c.Context())
		if err != nil {
			return locate.HintIfNotRunning(client, err)
		}
		if tokens == nil {
			tokens = []admin.Token{}
		}

		doc := struct {
			Schema int           `json:"schema"`
			Tokens []admin.Token `json:"tokens"`
		}{admin.Schema, tokens}
		return x.printResult(c, doc, func(w io.Writer) { printTokens(w, tokens) })
	})

	revoke := &cobra.Command{
		Use:   "revoke ID",
		Short: "revoke a token, so that no more peers can join with it",
		Args:  cobra.ExactArgs(1),
	}
	revoke.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, args []string) error {
		if err := client.RevokeToken(c.Context(), args[0]); err != nil {
			return cli.Hint(locate.HintIfNotRunning(client, err), "dfsctl token list")
		}
		doc := struct {
			Schema  int    `json:"schema"`
			Revoked string `json:"revoked"`
		}{admin.Schema, args[0]}
		return x.printResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "revoked %s\n", args[0]) })
	})

	return cli.Group(&cobra.Command{Use: "token", Short: "manage join tokens"}, create, list, revoke)
}

func admittedMachines(uses int) string {
	if uses == 0 {
		return "any number of machines"
	}
	return cli.Count(uses, "machine")
}

func printTokens(w io.Writer, tokens []admin.Token) {
	fmt.Fprintln(w, "TOKEN\tEXPIRES\tUSES LEFT\tROLE")
	for _, t := range tokens {
		left := "any"
		if t.Uses > 0 {
			left = fmt.Sprint(t.Uses)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", t.ID, t.Expires.Local().Format(time.DateTime), left, orDash(t.Role))
	}
}
