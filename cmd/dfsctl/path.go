package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/historycmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/fs/extent"
)

func (x *app) whereCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "where PATH",
		Short: "show which peers store a file",
		Long: `List a file's extents and the state of each replica: ok, missing, rotten (corrupt), writing, or
unreachable if the peer does not answer.

The command also reports if the file is less safe than its layout requires. Files of up to 256 bytes are stored on every
peer.`,
		Args: cobra.ExactArgs(1),
	}

	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.Where(c.Context(), path)
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}
		if doc.Extents == nil {
			doc.Extents = []admin.Extent{}
		}

		if x.json {
			return x.printResult(c, doc, nil)
		}
		names := peerNamesByID(c, client)
		return x.printResult(c, doc, func(w io.Writer) { printWhere(w, doc, names) })
	})
	return c
}

// peerNamesByID returns the members' names by id. The map is empty if the peer does not answer.
func peerNamesByID(c *cobra.Command, client *admin.Client) map[string]string {
	names := map[string]string{}
	if st, err := client.Status(c.Context()); err == nil {
		for _, p := range st.Peers {
			names[p.ID] = p.Name
		}
	}
	return names
}

func printWhere(w io.Writer, doc admin.Where, names map[string]string) {
	fmt.Fprintf(w, "%s: %d bytes in %s; %s\n", printablePath(doc.Path, doc.Name), doc.Size,
		cli.Count(len(doc.Extents), "extent"), formatLayout(doc.Layout))
	if doc.Unsafe != "" {
		fmt.Fprintf(w, "not safe: %s\n", doc.Unsafe)
	}
	if len(doc.Extents) == 0 {
		return
	}

	hasStripes := slices.ContainsFunc(doc.Extents, func(e admin.Extent) bool { return e.Data > 0 })
	hasReplicas := slices.ContainsFunc(doc.Extents, func(e admin.Extent) bool { return e.Data == 0 })
	holders := "REPLICAS"
	if hasStripes && hasReplicas {
		holders = "REPLICAS OR SHARDS"
	} else if hasStripes {
		holders = "SHARDS"
	}

	fmt.Fprintln(w, "OFFSET\tBLOCKS\tEXTENT\t"+holders)
	for _, e := range doc.Extents {
		var replicas []string
		for _, r := range e.Replicas {
			name := names[r.Peer]
			if name == "" {
				name = fmt.Sprintf("%.7s", r.Peer)
			}
			if r.State != "ok" {
				name += " (" + r.State + ")"
			}
			replicas = append(replicas, name)
		}

		peers := strings.Join(replicas, ", ")
		if e.Data > 0 {
			peers += fmt.Sprintf("; any %d shards restore it", e.Data)
		}
		fmt.Fprintf(w, "%d\t%d\t%s\t%s\n", e.Offset, e.Blocks, e.ID, peers)
	}

	// A tiny file lives in its inode, and never becomes a stripe.
	if hasReplicas && doc.Layout.Parity > 0 && doc.Size > extent.InlineMax {
		fmt.Fprintln(w, "note:", cmp.Or(doc.Layout.Note, "replicas become shards an hour after the last write, "+
			"once 1 MiB of such data has gathered; dfsctl layout convert DIR converts them now"))
	}
}

func (x *app) statCmd() *cobra.Command {
	c := &cobra.Command{Use: "stat PATH", Short: "show a file's metadata", Args: cobra.ExactArgs(1)}
	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.Stat(c.Context(), path)
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}
		return x.printResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "%s: %s, %d bytes, mode %s, owner %d:%d\n", printablePath(doc.Path, doc.Name), doc.Type,
				doc.Size, doc.Mode, doc.UID, doc.GID)
			fmt.Fprintf(w, "inode\t%d, %d links, %d blocks of 512 bytes in %d extents\n", doc.Ino, doc.Nlink,
				doc.Blocks, doc.Extents)
			fmt.Fprintf(w, "modified\t%s\n", doc.Mtime.Local().Format(time.RFC3339Nano))
			fmt.Fprintf(w, "changed\t%s\n", doc.Ctime.Local().Format(time.RFC3339Nano))
			fmt.Fprintf(w, "log\tattributes at index %d, bytes at index %d\n", doc.Changed, doc.Written)
			fmt.Fprintf(w, "layout\t%s\n", formatLayout(doc.Layout))
		})
	})
	return c
}

func (x *app) layoutCmd() *cobra.Command {
	get := &cobra.Command{Use: "get PATH", Short: "show how PATH is stored", Args: cobra.ExactArgs(1)}
	get.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.Layout(c.Context(), path)
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}
		return x.printResult(c, doc, func(w io.Writer) { printLayout(w, doc) })
	})

	set := &cobra.Command{
		Use:   "set PATH LAYOUT",
		Short: "change how a directory is stored",
		Long: `Change the given layout settings of PATH, and keep the others. New files and directories in PATH
inherit its layout.

  copies=N|auto  policy=balanced|least-stored|lowest-latency|local-first  unit=512..4M  zones=N
  ec=DATA+PARITY          erasure coding, which survives the loss of any PARITY peers
  commit=close            write-through: closes and removals always wait for the other peers
  commit=writeback        write-back caching in PATH and below, for checkouts, builds and scratch
                          data; a failure can lose the last second of changes
  commit=auto             the default, even if a directory above has or gets commit=writeback
  trash=TIME|off|inherit  how long the trash keeps files removed from now on, in PATH and below

Existing files follow a new replica or shard count, except in subdirectories with a different one. Further replicas
are made at once, and a lower count applies within 15 minutes. Data is erasure-coded once it has been unchanged for an
hour. "dfsctl layout convert" skips these waits.

If a higher replica count will not fit on the peers, the command asks on a terminal, and otherwise needs --yes.
Only root and the peer's owner may ask for more replicas, shards or zones than the members provide.`,
		Example: "  dfsctl layout set ~/dfs/photos copies=3,policy=least-stored\n" +
			"  dfsctl layout set ~/dfs/build commit=writeback",
		Args: cobra.MinimumNArgs(2),
	}
	yes := set.Flags().Bool("yes", false, "raise the replica count even if the replicas will not fit")
	set.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		layout := human.PlainLayout(args[1:]...)
		warning, err := confirmReplicaSpace(c, client, path, layout, *yes)
		if err != nil {
			return err
		}
		doc, err := client.SetLayout(c.Context(), path, layout)
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}

		if warning != "" {
			fmt.Fprintf(c.ErrOrStderr(), "warning: %s\n", cli.Printable(warning))
		}
		return x.printResult(c, doc, func(w io.Writer) {
			printLayout(w, doc)
			for _, part := range human.SplitSettings(layout) {
				switch name, typed, _ := strings.Cut(part, "="); strings.TrimSpace(name) {
				case "trash":
					historycmd.PrintTrashRetention(w, args[0], typed, doc.Trash)
				case "commit":
					if doc.Commit == admin.CommitWriteBack {
						printWriteBackRisks(w, args[0])
					}
				}
			}
		})
	})

	return cli.Group(&cobra.Command{Use: "layout", Short: "manage replication, erasure coding and placement"}, get, set,
		x.layoutPlanCmd(), x.layoutConvertCmd(), x.layoutFitCmd())
}

func printLayout(w io.Writer, l admin.Layout) {
	fmt.Fprintln(w, formatLayout(l))
	if l.Note != "" {
		fmt.Fprintf(w, "note: %s\n", l.Note)
	}
}

func printWriteBackRisks(w io.Writer, dir string) {
	fmt.Fprintf(w, `write-back caching is on in %s and below:
  a power cut or system crash can lose the changes of about the last second, unless they were fsynced
  while a machine is disconnected, two machines can both win an exclusive create (O_EXCL) or a rename
to turn it off: dfsctl layout set %s commit=auto
`, cli.Printable(dir), cli.ShellQuote(dir))
}

// printablePath returns a path in printable form. If exactName is set, it replaces path.
func printablePath(path string, exactName []byte) string {
	if exactName != nil {
		path = string(exactName)
	}
	return cli.Printable(path)
}

func formatLayout(l admin.Layout) string {
	if l.Text != "" {
		return l.Text
	}
	return fmt.Sprintf("copies=%d,policy=%s,unit=%d", l.Copies, l.Policy, l.UnitBlocks*512)
}
