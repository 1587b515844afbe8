package servecmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/fault"
)

func (x *commands) userRenewCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "renew NAME|--all",
		Short: "bind a login to the directory now at its path, or change its history access",
		Long: `Bind a login to the directory that is now at its path, keeping its password.

Fill the new directory first, because sync clients will delete their copies of any files that it lacks.

--history shows snapshots, versions and the trash, and --history=false hides them; without the flag, the setting
stays. Read-only logins never see history.`,
		Example: `  dfsctl serve user renew bob
  dfsctl serve user renew bob --history`,
		Args: cobra.MaximumNArgs(1),
	}

	all := c.Flags().Bool("all", false, "renew all logins")
	history := c.Flags().Bool("history", false, historyFlagUsage)
	c.RunE = func(c *cobra.Command, args []string) error {
		if *all == (len(args) == 1) {
			return fault.New("login", fault.Invalid, "give either a NAME or --all")
		}
		logins, err := listCredentials(c, access.GrantKind.IsLogin)
		if err != nil {
			return err
		}

		if !*all {
			isNamed := access.IsLoginNamed(args[0])
			logins = slices.DeleteFunc(logins, func(r webdavCredentialRow) bool { return !isNamed(r.Credential) })
			if len(logins) == 0 {
				return cli.Hint(fault.New("user", fault.NotExist, "%s", cli.Printable(args[0])),
					"dfsctl serve user list")
			}
			if *history && !slices.ContainsFunc(logins, isWriter) {
				return errReadOnlyHistory
			}
		}

		if c.Flags().Changed("history") {
			for i, login := range logins {
				logins[i].History = *history && isWriter(login)
			}
		}
		return x.renewLogins(c, logins)
	}
	return c
}

func isWriter(login webdavCredentialRow) bool { return login.Kind == access.Writer }

// renewLogins renews all logins that it can, prints these, and returns the first failure.
func (x *commands) renewLogins(c *cobra.Command, logins []webdavCredentialRow) error {
	renewed := []loginStatus{}
	var failure error
	for _, login := range logins {
		if err := x.renewLogin(c, &login); err != nil {
			c.PrintErrf("the login %s was not renewed\n", login.Name)
			failure = cmp.Or(failure, err)
			continue
		}
		renewed = append(renewed, x.statusOfLogin(login))
	}
	if failure != nil && len(renewed) == 0 {
		return failure
	}

	err := cli.PrintResult(c, map[string]any{"schema": 1, "renewed": renewed}, func(w io.Writer) {
		if len(renewed) == 0 {
			fmt.Fprintln(w, "there are no logins")
		}
		for _, r := range renewed {
			history := "without"
			if r.SeesHistory {
				history = "with"
			}
			fmt.Fprintf(w, "renewed the login %s for %s, %s history\n", r.Name, cli.Printable(string(r.Path)), history)
		}
	})
	return cmp.Or(failure, err)
}

// renewLogin binds a login to the folder at its path, and stores its History.
func (x *commands) renewLogin(c *cobra.Command, login *webdavCredentialRow) error {
	folder, err := x.inspectFolder(login.Credential)
	if err != nil {
		return err
	}
	if c.Flags().Changed("history") {
		if err := checkHistoryTakesEffect(*login, folder); err != nil {
			return err
		}
	}

	isOtherFolder := !login.Opens(folder.binding)
	login.Folder = folder.binding
	if err := login.server.credentials.RenewLogin(login.Credential); err != nil {
		return err
	}
	if isOtherFolder {
		c.PrintErrf("warning: %s now opens another folder; sync clients delete the files that it lacks\n", login.Name)
	}
	return nil
}

// checkHistoryTakesEffect fails if the server would not follow the History of a login.
func checkHistoryTakesEffect(login webdavCredentialRow, folder loginFolder) error {
	switch {
	case login.History && login.server.ReadOnly:
		return cli.Hint(fault.New("login", fault.Refused, "the server hides history from everybody"),
			"start it without --read-only")
	case !login.History && folder.seesHistory:
		return cli.Hint(fault.New("login", fault.Refused, "%s owns the folder, and so sees its history", login.Name),
			"replace the login with one that is not named like its account")
	}
	return nil
}
