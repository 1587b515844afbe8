package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/net/plural"
)

func (x *app) lockCmd() *cobra.Command {
	list := &cobra.Command{
		Use:   "list [PATH]",
		Short: "list who holds and who waits for file locks",
		Long: `List the fcntl and flock locks on one file or on all files: which program holds which byte range,
and which programs are waiting, in queue order.

Without PATH, the command needs root or the peer's owner, and shows paths from the drive's root. A file that was
removed, or that you may not see, appears as its inode number.`,
		Args: cobra.MaximumNArgs(1),
	}

	list.RunE = func(c *cobra.Command, args []string) (err error) {
		var client *admin.Client
		path := ""
		name := ""
		if len(args) > 0 {
			name = args[0]
			client, path, err = x.ResolvePath(c, name)
		} else {
			client, err = x.Client(c)
		}
		if err != nil {
			return err
		}

		doc, err := client.Locks(c.Context(), path)
		if err != nil && path != "" {
			return x.AddPathHint(c, client, name, err)
		} else if err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		if x.json {
			return x.printResult(c, doc, nil)
		}
		names := peerNamesByID(c, client)
		return x.printResult(c, doc, func(w io.Writer) { printLocks(w, doc, names) })
	}
	return cli.Group(&cobra.Command{Use: "lock", Short: "list file locks"}, list)
}

func printLocks(w io.Writer, doc admin.Locks, names map[string]string) {
	held := 0
	waiting := 0
	for _, f := range doc.Files {
		held += len(f.Held)
		waiting += len(f.Waiting)
	}

	fmt.Fprintf(w, "%s held, %d waited for\n", plural.Count(held, "lock", "locks"), waiting)
	if doc.More {
		fmt.Fprintf(w, "more than %d files; these are the first\n", admin.LockedMax)
	}
	if held+waiting == 0 {
		return
	}

	fmt.Fprintln(w, "FILE\tSTATE\tKIND\tMODE\tBYTES\tPEER\tPID")
	for _, f := range doc.Files {
		file := fmt.Sprintf("inode %d", f.Ino)
		if f.Path != "" {
			file = printablePath(f.Path, f.Name)
		}
		for _, l := range f.Held {
			printLock(w, file, "held", l, names)
		}
		for _, l := range f.Waiting {
			printLock(w, file, "waiting", l, names)
		}
	}
}

func printLock(w io.Writer, file, state string, l admin.Lock, names map[string]string) {
	bytes := "all"
	switch {
	case l.Kind == admin.LockWhole, l.Offset == 0 && l.Length == 0:
	case l.Length == 0:
		bytes = fmt.Sprintf("%d-", l.Offset)
	default:
		bytes = fmt.Sprintf("%d-%d", l.Offset, l.Offset+l.Length-1)
	}
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%d\n", file, state, l.Kind, l.Mode, bytes, peerName(names, l.Peer), l.PID)
}
