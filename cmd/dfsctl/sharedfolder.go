package main

import (
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/people/nss"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/net/plural"
)

func (x *app) sharedCmd() *cobra.Command {
	list := &cobra.Command{
		Use:   "list",
		Short: "list shared folders and their groups",
		Args:  cobra.NoArgs,
		RunE:  x.WithPeer(x.listSharedFolders),
	}

	remove := &cobra.Command{
		Use:   "remove DIR",
		Short: "stop sharing a directory, keeping its files",
		Args:  cobra.ExactArgs(1),
	}
	remove.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		s, err := requestSharing(c, client, path, admin.ShareAsk{Remove: true})
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}
		return x.printResult(c, s, func(w io.Writer) {
			fmt.Fprintf(w, "%s is an ordinary folder again\n", cli.Printable(args[0]))
			fmt.Fprintf(w, "note: the group %s keeps its rights to the present files; to close the folder: "+
				"chmod g= %s\n", groupName(s.Group), cli.ShellQuote(args[0]))
		})
	})

	group := &cobra.Command{Use: "shared", Short: "manage shared folders"}
	return cli.Group(group, x.sharedAddCmd(), list, remove)
}

func (x *app) sharedAddCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "add DIR --group GROUP",
		Short: "let a group read, write, rename and remove everything in a directory",
		Long: `Make DIR a shared folder: give the group the owner's permissions on everything in it, now and in the
future.

If the group cannot read some existing files, the command lists them and changes nothing without --yes. Hard-linked
files keep their permissions. Run the command again after an interruption, or to change the group.`,
		Example: "  dfsctl shared add /dfs/shared --group family",
		Args:    cobra.ExactArgs(1),
	}

	var req admin.ShareAsk
	group := c.Flags().String("group", "", "name or GID of a local group")
	c.Flags().BoolVar(&req.Yes, "yes", false, "also share the files that are private now")
	c.Flags().BoolVar(&req.DryRun, "dry-run", false, "only show what would change")

	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) (err error) {
		req.GID, err = lookupGID(strings.TrimSpace(*group))
		if err != nil {
			return err
		}

		s, err := requestSharing(c, client, path, req)
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}
		if err := x.printResult(c, s, func(w io.Writer) {
			printSharing(w, args[0], s)
		}); err != nil || s.Done || req.DryRun {
			return err
		}
		return cli.Hint(fault.New("shared add", fault.Refused, "nothing was changed, because of the private files"),
			"move them out, or the same command with --yes")
	})
	return c
}

func lookupGID(name string) (uint32, error) {
	if name == "" {
		return 0, cli.Hint(fault.New("shared add", fault.Invalid, "the group is missing"), "add --group GROUP")
	}
	number := name
	if g, err := nss.LookupGroup(name); err == nil {
		number = g.Gid
	}
	gid, err := strconv.ParseUint(number, 10, 32)
	if err != nil || gid == math.MaxUint32 {
		return 0, cli.Hint(fault.New("shared add", fault.NotExist, "this machine has no group %q", name),
			"a name or number that getent group lists; groupadd creates a group")
	}
	return uint32(gid), nil
}

// requestSharing asks the daemon, and tells the user if that takes long.
func requestSharing(c *cobra.Command, client *admin.Client, path string, req admin.ShareAsk) (admin.Sharing, error) {
	defer time.AfterFunc(3*time.Second, func() {
		fmt.Fprintln(c.ErrOrStderr(), "going through the files; after Ctrl-C, the same command does the rest")
	}).Stop()
	s, err := client.Share(c.Context(), path, req)
	if err != nil && c.Context().Err() != nil {
		err = cli.Hint(fault.New("shared", fault.Canceled, "it was interrupted"), "the same command again")
	}
	return s, err
}

// printSharing describes the outcome of shared add. dir is the folder as the user has written it.
func printSharing(w io.Writer, dir string, s admin.Sharing) {
	printPaths := func(title string, count int, paths []admin.Path) {
		if count > 0 {
			fmt.Fprintln(w, title)
		}
		for _, p := range paths {
			fmt.Fprintln(w, " ", cli.Printable(filepath.Join(dir, string(p))))
		}
		if count > len(paths) {
			fmt.Fprintf(w, "  and %d more\n", count-len(paths))
		}
	}

	headline := "%s would be shared by the group %s: %s to change\n"
	privateTitle := "private now, and then open to the group:"
	if s.Done {
		headline = "%s is shared by the group %s: %s changed\n"
		privateTitle = "private before, and now open to the group:"
	}

	fmt.Fprintf(w, headline, cli.Printable(dir), groupName(s.Group), plural.Count(s.Changed, "entry", "entries"))
	printPaths(privateTitle, s.Private, s.PrivatePaths)
	printPaths("left out, because they have several names; to share one, replace it by a copy:", s.Linked,
		s.LinkedPaths)
	if s.Unreachable {
		fmt.Fprintln(w, "warning: the group may not enter a directory above it; move the folder out of that directory")
	}
	if s.OpenToOthers {
		fmt.Fprintf(w, "note: people outside the group may enter it; to keep them out: chmod o= %s\n",
			cli.ShellQuote(dir))
	}
}

func (x *app) listSharedFolders(c *cobra.Command, client *admin.Client, _ []string) error {
	listing, err := client.SharedFolders(c.Context())
	if err != nil {
		return locate.HintIfNotRunning(client, err)
	}
	notesByState := map[string]string{
		admin.FolderAdding:   "\tunfinished: repeat dfsctl shared add",
		admin.FolderRemoving: "\tunfinished: repeat dfsctl shared remove",
	}
	return x.printResult(c, listing, func(w io.Writer) {
		if len(listing.Folders) == 0 {
			fmt.Fprintln(w, "no folder is shared (dfsctl shared add DIR --group GROUP)")
			return
		}
		fmt.Fprintln(w, "FOLDER\tGROUP")
		formatPath := x.PathFormatter(client)
		for _, f := range listing.Folders {
			fmt.Fprintf(w, "%s\t%s%s\n", formatPath(string(f.Path), nil), groupName(f.Group), notesByState[f.State])
		}
	})
}

// groupName names a group that the daemon knows only by its number, because it asks no directory service.
func groupName(group string) string {
	if g, err := nss.LookupGroupID(group); err == nil {
		return g.Name
	}
	return group
}
