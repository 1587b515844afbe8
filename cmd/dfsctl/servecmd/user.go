package servecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/web/webdav"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/fault"
)

func (x *commands) userCmd() *cobra.Command {
	return withStateFlag(cli.Group(&cobra.Command{Use: "user", Short: "manage WebDAV logins"},
		x.userAddCmd(),
		&cobra.Command{Use: "list", Short: "list the logins", Args: cobra.NoArgs, RunE: x.listLogins},
		x.userRenewCmd(),
		&cobra.Command{
			Use:   "remove NAME",
			Short: "remove a login and its links, keeping its files",
			Args:  cobra.ExactArgs(1),
			RunE:  removeLogin,
		}))
}

// loginName allows only ASCII, because clients differ in how they encode other letters.
var loginName = regexp.MustCompile(`^\w[\w.@-]{0,63}$`)

func (x *commands) userAddCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "add NAME DIR",
		Short: "create a login for a directory, and print its password",
		Long: `Create a login that sees only DIR, on your WebDAV server for DIR or a directory above it. It works
at once, and its password is printed only once.

If root runs the server, the login has the permissions of the account NAME, which also owns its files. Otherwise it
has the permissions of the server's user.

A login sees snapshots, versions and the trash only with --history, or if it has its account's name and that account
owns DIR. A login named differently from its account is bound to the directory itself: if another directory takes over
the path, the login is paused until you renew it.`,
		Example: `  sudo dfsctl serve user add ann /dfs/ann
  sudo dfsctl serve user add granny /dfs/photos --read-only --account nobody`,
		Args: cobra.ExactArgs(2),
	}

	readOnly := c.Flags().Bool("read-only", false, "refuse all changes, and hide snapshots, versions and the trash")
	history := c.Flags().Bool("history", false, historyFlagUsage)
	account := c.Flags().String("account", "",
		"for root: the account whose permissions apply, or UID:GID (default: NAME)")
	c.RunE = func(c *cobra.Command, args []string) error {
		name := args[0]
		if !loginName.MatchString(name) {
			return fault.New("login", fault.Invalid, "a name has up to 64 letters from a to z, digits and . _ - @")
		}
		if *history && *readOnly {
			return errReadOnlyHistory
		}
		dir, err := x.findUsableSharedDir(args[1])
		if err != nil {
			return err
		}

		login := access.Credential{
			Kind:    access.Writer,
			Name:    name,
			Path:    admin.Path(dir.path),
			Account: cmp.Or(*account, name),
			History: *history,
		}
		if os.Geteuid() != 0 {
			login.Account = cmp.Or(*account, access.CurrentAccount())
		}
		if *readOnly {
			login.Kind = access.Reader
		}

		server, err := serverFor(c, login)
		if err != nil {
			return err
		}
		folder, err := x.inspectFolder(login)
		if err != nil {
			return err
		}
		login.Folder = folder.binding

		password, err := server.credentials.AddLogin(login)
		if errors.Is(err, fault.Exist) {
			return cli.Hint(err, "for a new password or directory, first: dfsctl serve user remove %s", name)
		} else if err != nil {
			return err
		}

		urls := server.urls(c)
		doc := map[string]any{"schema": 1, "user": server.listEntryOf(login), "password": password, "urls": urls}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "address\t%s\nuser name\t%s\n", strings.Join(sortNamesFirst(urls), " or "), name)
			fmt.Fprintf(w, "password\t%s (shown only now)\n", password)
			fmt.Fprintf(w, "directory\t%s, %s, as the account %s\n", cli.Printable(dir.path), login.Kind, login.Account)
			fmt.Fprintf(w, "history\t%s\n", describeHistory(name, folder.seesHistory, *readOnly))
			if !folder.writable && !*readOnly {
				fmt.Fprintln(w, "note: that account may not create files in this directory; chown or chmod allows it")
			}
		})
	}
	return c
}

const historyFlagUsage = "show snapshots, versions and the trash, even from before the login existed"

var errReadOnlyHistory = fault.New("login", fault.Invalid, "a read-only login cannot have --history")

func describeHistory(name string, seesHistory, readOnly bool) string {
	switch {
	case seesHistory:
		return "sees snapshots, versions and the trash"
	case readOnly:
		return "hidden"
	}
	return "hidden; to show it: dfsctl serve user renew " + name + " --history"
}

// loginFolder is the folder that has the path of a login now, as the login's account finds it.
type loginFolder struct {
	binding               string // for Credential.Folder; "" if the login needs none
	writable, seesHistory bool
}

func (x *commands) inspectFolder(login access.Credential) (folder loginFolder, err error) {
	dir, err := x.findUsableSharedDir(string(login.Path))
	if err != nil {
		return folder, err
	}
	err = dir.checkAsAccount(login.Account, func(f *os.File) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		folder.writable = access.CheckWritable(f) == nil
		folder.seesHistory = login.SeesHistory(info)
		if !login.IsPersonal() {
			folder.binding, err = webdav.FolderOf(f)
		}
		return err
	})
	return folder, err
}

// The states of a login.
const (
	loginWorks       = "ok"
	loginOtherFolder = "other-folder"
	loginUnavailable = "unavailable"
)

// loginStatus is a login as list shows it.
type loginStatus struct {
	webdavCredentialRow
	SeesHistory bool   `json:"sees_history"`
	State       string `json:"state"`
	Problem     string `json:"problem,omitempty"`
}

func (x *commands) statusOfLogin(login webdavCredentialRow) loginStatus {
	status := loginStatus{webdavCredentialRow: login, State: loginWorks}
	folder, err := x.inspectFolder(login.Credential)
	status.SeesHistory = isWriter(login) && !login.server.ReadOnly && (login.History || folder.seesHistory)

	renewCommand := "dfsctl serve user renew " + login.Name
	switch {
	case err != nil:
		status.State = loginUnavailable
		status.Problem = strings.TrimPrefix(fault.Text(err), "serve: ")
	case login.Folder == access.NoFolder:
		status.State = loginOtherFolder
		status.Problem = "its folder was missing at the update; if the right one has its path now: " + renewCommand
	case !login.Opens(folder.binding):
		status.State = loginOtherFolder
		status.Problem = "another folder has its path; bring the old one back, or: " + renewCommand
	}
	return status
}

func (x *commands) listLogins(c *cobra.Command, _ []string) error {
	rows, err := listCredentials(c, access.GrantKind.IsLogin)
	if err != nil {
		return err
	}
	logins := []loginStatus{}
	for _, row := range rows {
		logins = append(logins, x.statusOfLogin(row))
	}

	return cli.PrintResult(c, map[string]any{"schema": 1, "users": logins}, func(w io.Writer) {
		if len(logins) == 0 {
			fmt.Fprintln(w, "no logins; dfsctl serve user add NAME DIR makes one")
			return
		}

		fmt.Fprintln(w, "NAME\tRIGHTS\tACCOUNT\tDIRECTORY\tHISTORY\tSTATE")
		for _, r := range logins {
			history := "hidden"
			if r.SeesHistory {
				history = "shown"
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", r.Name, r.Kind, r.Account, cli.Printable(string(r.Path)),
				history, r.State)
		}
		for _, r := range logins {
			if r.Problem != "" {
				fmt.Fprintf(w, "%s is paused: %s\n", r.Name, r.Problem)
			}
		}
	})
}

func removeLogin(c *cobra.Command, args []string) error {
	return removeCredentials(c, func(t *access.CredentialStore) (access.Credentials, error) {
		return t.Remove(access.IsLoginNamed(args[0]))
	})
}

// removeCredentials calls remove for the stores of all servers, and prints the removed credentials.
func removeCredentials(
	c *cobra.Command, remove func(*access.CredentialStore) (access.Credentials, error),
) error {
	removed, err := gatherCredentials(c, remove)
	if err != nil {
		return err
	}
	if len(removed) == 0 {
		return cli.Hint(fault.New(c.Parent().Name(), fault.NotExist, "%s", cli.Printable(c.Flags().Arg(0))),
			"%s list", c.Parent().CommandPath())
	}
	return cli.PrintResult(c, map[string]any{"schema": 1, "removed": removed}, func(w io.Writer) {
		for _, r := range removed {
			noun := "link"
			if r.Kind.IsLogin() {
				noun = "login"
			}
			fmt.Fprintf(w, "removed the %s %s for %s\n", noun, r.Name, cli.Printable(string(r.Path)))
		}
	})
}
