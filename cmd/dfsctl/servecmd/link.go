package servecmd

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/web/webdav"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/fault"
)

const linkEndLayout = "2006-01-02 15:04"

func (x *commands) linkCmd() *cobra.Command {
	return withStateFlag(cli.Group(&cobra.Command{Use: "link", Short: "share files or collect uploads by link"},
		x.linkAddCmd(),
		&cobra.Command{Use: "list", Short: "list the links, without their URLs", Args: cobra.NoArgs, RunE: listLinks},
		&cobra.Command{
			Use:   "remove ID|ADDRESS",
			Short: "revoke a link, keeping its files",
			Args:  cobra.ExactArgs(1),
			RunE:  removeLink,
		}))
}

func (x *commands) linkAddCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "add PATH",
		Short: "create a link, and print its URL",
		Long: `Create a secret URL on your WebDAV server at which anyone can read PATH without a login. The URL is
printed only once.

Visitors have at most your permissions (under sudo, those of the invoking user), and see neither snapshots nor the
trash. With --upload, they can only add files to the directory PATH, and cannot list, read or replace any.

With --ask-password or --password-file, visitors also need a password, which programs can send with any user name.`,
		Example: `  dfsctl serve link add ~/dfs/photos/wedding --for 30d
  dfsctl serve link add ~/dfs/photos/inbox --upload --limit 2G`,
		Args: cobra.ExactArgs(1),
	}

	f := c.Flags()
	lifetime := human.Duration.Flag(f, "for", "7d", "how long the link works")
	until := f.String("until", "", `the link's last day or minute: today, friday, 2026-12-28 or "tomorrow 6pm"`)
	upload := f.Bool("upload", false, "collect uploads")
	limit := human.Size.Flag(f, "limit", "",
		"size of all uploads together (default "+human.FormatLimit(access.DefaultLimit)+")")
	account := f.String("account", "", "for root: the account whose permissions apply, or UID:GID")
	askPassword := f.Bool("ask-password", false, "ask for a password that visitors must give")
	peerconf.PathFlag(f, "password-file", "", "file with a password that visitors must give")

	c.RunE = func(c *cobra.Command, args []string) (err error) {
		link := access.Credential{Account: cmp.Or(*account, invokingAccount())}
		now := time.Now()
		switch {
		case f.Changed("for") && *until != "":
			return fault.New("link", fault.Invalid, "--for and --until exclude each other")
		case *limit != "" && !*upload:
			return fault.New("link", fault.Invalid, "--limit needs --upload")
		case *askPassword && f.Changed("password-file"):
			return fault.New("link", fault.Invalid, "--ask-password and --password-file exclude each other")
		case *upload:
			link.Kind = access.Upload
			link.Limit, err = parseUploadLimit(*limit)
			if err != nil {
				return err
			}
		}
		link.Until, err = parseLinkExpiry(*lifetime, *until, now)
		if err != nil {
			return err
		}

		dir, err := x.locateSharedDir(args[0])
		if err != nil {
			return err
		}
		link.Path = admin.Path(dir.path)
		server, err := serverFor(c, link)
		if err != nil {
			return err
		}
		err = dir.checkAsAccount(link.Account, func(f *os.File) error { return webdav.LinkTo(&link, f, *upload) })
		if err != nil {
			return err
		}
		password, err := linkPassword(c, *askPassword)
		if err != nil {
			return err
		}

		var secret string
		link.Name, secret, err = server.credentials.AddLink(link, access.Credential{}, password, now)
		if err != nil {
			return err
		}
		return printNewLink(c, server, webdavCredentialRow{link, server.Path, password != "", server}, secret)
	}
	return c
}

// linkPassword returns the password for a new link, or "" if none is wanted. No flag takes the password itself, because
// all users can read the arguments of a process.
func linkPassword(c *cobra.Command, prompt bool) (string, error) {
	switch file := c.Flag("password-file"); {
	case !prompt && !file.Changed:
		return "", nil
	case file.Changed:
		return readPassword(file.Value.String())
	case cli.TerminalOf(c.InOrStdin()) == nil:
		return "", cli.Hint(fault.New("link", fault.Invalid, "--ask-password needs a terminal"),
			"use --password-file FILE, or --password-file /dev/stdin")
	}
	password, err := cli.PromptPassword(c.Context(), c, "link", "password of the link: ", true)
	return string(password), err
}

// invokingAccount returns the account of the person who has typed the command.
func invokingAccount() string {
	if name := os.Getenv("SUDO_USER"); name != "" && os.Geteuid() == 0 {
		return name
	}
	return access.CurrentAccount()
}

func parseUploadLimit(text string) (int64, error) {
	if text == "" {
		return access.DefaultLimit, nil
	}
	limit, err := human.ParseSize(text)
	if err == nil && limit < access.FileCostMin {
		err = cli.Hint(fault.New("link", fault.Invalid, "the limit must be at least %s",
			human.FormatLimit(access.FileCostMin)),
			"give it with a unit, such as --limit 2G")
	}
	return limit, err
}

func parseLinkExpiry(lifetime, until string, now time.Time) (time.Time, error) {
	if until == "" {
		d, err := human.ParseDuration(lifetime)
		return now.Add(d).Truncate(time.Second).UTC(), err
	}
	end, ok := human.EndOf(expandDate(until, now), now)
	if !ok {
		return end, fault.New("link", fault.Invalid,
			"--until needs a date such as %s, or today, friday or 18:00; a length of time goes with --for",
			now.Format(time.DateOnly))
	}
	return end.Add(-time.Second).UTC(), nil
}

// expandDate replaces a day of the week by its next date, and puts today before a time of day.
func expandDate(text string, now time.Time) string {
	first, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
	for i := range 7 {
		if day := now.AddDate(0, 0, i); strings.EqualFold(first, day.Weekday().String()) {
			return day.Format(time.DateOnly) + " " + rest
		}
	}
	if _, err := human.ParseTimeOfDay(text); err == nil && strings.Trim(text, "0123456789. ") != "" { // 23.12 is a date
		return "today " + text
	}
	return text
}

func printNewLink(c *cobra.Command, s knownWebDAVServer, link webdavCredentialRow, secret string) error {
	urls := s.urls(c)
	for i := range urls {
		urls[i] = strings.TrimSuffix(urls[i], "/") + access.LinkPath(secret)
	}
	return cli.PrintResult(c, map[string]any{"schema": 1, "link": link, "urls": urls}, func(w io.Writer) {
		action := "shares"
		if link.Kind == access.Upload {
			action = "collects up to " + human.FormatLimit(link.Limit) + " in"
		}
		fmt.Fprintln(w, strings.Join(sortNamesFirst(urls), "\n"))
		fmt.Fprintf(w, "link %s %s %s until %s, as the account %s\n", link.Name, action,
			cli.Printable(string(link.Path)), link.Until.Local().Format(linkEndLayout), link.Account)
		if link.HasPassword {
			fmt.Fprintln(w, "Visitors need the password. Send it by another way than the address.")
		}
		if m := human.BareMinutes.FindStringSubmatch(c.Flag("for").Value.String()); m != nil {
			fmt.Fprintf(w, "note: m means minutes; for months: --for %smo\n", m[1])
		}
	})
}

func listLinks(c *cobra.Command, _ []string) error {
	links, err := listCredentials(c, access.GrantKind.IsLink)
	if err != nil {
		return err
	}

	return cli.PrintResult(c, map[string]any{"schema": 1, "links": links}, func(w io.Writer) {
		if len(links) == 0 {
			fmt.Fprintln(w, "no links; dfsctl serve link add PATH makes one")
			return
		}

		fmt.Fprintln(w, "ID\tKIND\tUNTIL\tLOGIN\tACCOUNT\tPATH")
		for _, r := range links {
			kind := string(r.Kind)
			until := r.Until.Local().Format(linkEndLayout)
			if r.Kind == access.Upload {
				kind += ", " + human.FormatUsedOf(r.Used, r.Limit)
			}
			if r.HasPassword {
				kind += ", with password"
			}
			if r.HasEnded(time.Now()) {
				until += " (ended)"
			} else if isLinkTargetGone(r) {
				until += " (ended: removed or moved)"
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", r.Name, kind, until, cmp.Or(r.Maker, "-"), r.Account,
				cli.Printable(string(r.Path)))
		}
	})
}

func isLinkTargetGone(link webdavCredentialRow) bool {
	root, err := os.OpenRoot(string(link.Server))
	if err != nil {
		return false
	}
	defer root.Close()
	return webdav.IsObjectGone(root, string(link.Server), link.Credential)
}

func removeLink(c *cobra.Command, args []string) error {
	secret := ""
	if u, err := url.Parse(args[0]); err == nil {
		secret = access.SecretOf(u.Path)
	}
	return removeCredentials(c, func(t *access.CredentialStore) (access.Credentials, error) {
		return t.Remove(func(r access.Credential) bool {
			_, matchesSecret := access.Credentials{r}.FindLink(secret)
			return matchesSecret || (r.Kind.IsLink() && r.Name == args[0])
		})
	})
}
