package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/net/plural"
)

func (x *app) layoutPlanCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "plan DIR LAYOUT",
		Short: "preview the effects of a layout",
		Long: `Compare the space that the files in DIR use now with what they would use under LAYOUT. Also show how
many peers may fail at once, and how much must be read to rebuild a lost peer's data. For a higher replica
count, warn if the additional replicas will not fit.`,
		Example: "  dfsctl layout plan ~/dfs/photos ec=4+2",
		Args:    cobra.MinimumNArgs(2),
	}
	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.PlanLayout(c.Context(), path, human.PlainLayout(args[1:]...))
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}
		return x.printResult(c, doc, func(w io.Writer) { printLayoutPlan(w, doc) })
	})
	return c
}

func printLayoutPlan(w io.Writer, p admin.LayoutPlan) {
	printLayout(w, p.Layout)
	fmt.Fprintf(w, "files\t%d, %s\n", p.Files, cli.Count(int(p.Bytes), "byte"))
	fmt.Fprintf(w, "space\t%s instead of %d: %.2f for each byte\n", cli.Count(int(p.Then), "byte"), p.Now, p.Space)
	if p.Failures == 1 {
		fmt.Fprintln(w, "failures\t1 peer may fail")
	} else {
		fmt.Fprintf(w, "failures\t%d peers may fail at once\n", p.Failures)
	}
	if p.Failures > 0 {
		fmt.Fprintln(w, "\twithout loss of data; to keep working, the drive also needs a majority of its voters")
	}
	fmt.Fprintf(w, "repair\t%s must be read for each byte of a lost peer\n",
		cli.Count(int(math.Round(p.Repair)), "byte"))
	if p.Replicas.Warning != "" {
		fmt.Fprintf(w, "warning: %s\n", p.Replicas.Warning)
	}
}

// convertPollInterval is the time between two requests for the progress of a conversion.
const convertPollInterval = 500 * time.Millisecond

func (x *app) layoutConvertCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "convert DIR",
		Short: "convert existing files to a directory's replica or shard count now",
		Long: `Give everything below DIR the replica or shard count of DIR, and convert the files now rather than
an hour after their last write. Small files are also packed into shared extents.

A subdirectory keeps a layout of its own if that survives more failures than DIR's, and a file with a hard link there
or outside DIR never becomes less safe. Existing files and directories also keep their policy, unit and commit setting.
The command reports what differs from DIR for these reasons, and how to change it.`,
		Example: "  dfsctl layout set ~/dfs/photos ec=4+2\n  dfsctl layout convert --wait ~/dfs/photos",
		Args:    cobra.ExactArgs(1),
	}

	wait := c.Flags().Bool("wait", false, "return when the files are converted")
	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.ConvertLayout(c.Context(), path)
		if err == nil && *wait {
			unchanged := doc.Unchanged
			doc, err = awaitConversion(c.Context(), client, path)
			err = explainInterruptedWait(c.Context(), err, "run the same command to wait again")
			doc.Unchanged = unchanged
		}
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}

		err = x.printResult(c, doc, func(w io.Writer) {
			printConversion(w, doc)
			printSparedDirs(w, args[0], path, doc.Unchanged)
			printUnchangedLayouts(w, args[0], doc.Unchanged)
		})
		if err != nil {
			return err
		}
		if !doc.Running && doc.Left > 0 {
			why := strings.TrimPrefix(doc.Note, "convert: ")
			return cli.Hint(fault.New("convert", fault.Other, "not all files are converted yet: %s", why),
				"dfsctl status")
		}
		return nil
	})
	return c
}

// awaitConversion returns once the conversion of path has ended.
func awaitConversion(ctx context.Context, client *admin.Client, path string) (doc admin.Conversion, err error) {
	for range polls(ctx, convertPollInterval, 0) {
		if doc, err = client.Conversion(ctx, path); err != nil || !doc.Running {
			return doc, err
		}
	}
	return doc, ctx.Err()
}

func printConversion(w io.Writer, d admin.Conversion) {
	if d.Running {
		fmt.Fprintf(w, "%s: converting %s\n", cli.Printable(d.Path), cli.Count(d.Files, "file"))
		return
	}
	fmt.Fprintf(w, "%s: %s; %d bytes converted", cli.Printable(d.Path), cli.Count(d.Files, "file"), d.Bytes)
	if d.Stripes > 0 {
		fmt.Fprintf(w, ", into %s", cli.Count(d.Stripes, "new stripe"))
	}
	if d.Packed > 0 {
		fmt.Fprintf(w, "; %s packed", cli.Count(d.Packed, "small file"))
	}
	fmt.Fprintln(w)
	if d.Left == 0 && d.Note != "" { // otherwise the command fails with the note
		fmt.Fprintf(w, "note: %s\n", cli.Printable(d.Note))
	}
}

// printSparedDirs lists the subdirectories that have kept a safer layout. The user has typed dir for drivePath.
func printSparedDirs(w io.Writer, dir, drivePath string, u admin.UnchangedLayouts) {
	if len(u.Spared) == 0 {
		return
	}

	fmt.Fprintf(w, "note: %s kept a safer layout; to lower one: dfsctl layout set SUBDIRECTORY LAYOUT\n",
		countDirs(len(u.Spared)+u.MoreSpared))
	for _, spared := range u.Spared {
		below := strings.TrimPrefix(string(spared.Path), drivePath)
		fmt.Fprintf(w, "  %s\t%s\n", cli.Printable(filepath.Join(dir, below)), spared.Layout)
	}
	if u.MoreSpared > 0 {
		fmt.Fprintf(w, "  and %d more\n", u.MoreSpared)
	}
}

func countDirs(n int) string { return plural.Count(n, "directory", "directories") }

// printUnchangedLayouts says what the conversion of dir has left unchanged, and how to change it.
func printUnchangedLayouts(w io.Writer, dir string, u admin.UnchangedLayouts) {
	// Without --reflink=never, the copy would share the extents of the original.
	const rewriteAdvice = "to rewrite each: cp -a --reflink=never FILE FILE.new && mv FILE.new FILE"
	settings := cli.Printable(u.Settings)

	if u.Dirs > 0 {
		fmt.Fprintf(w, "note: %s not changed to %s; to change each: dfsctl layout set SUBDIRECTORY %s\n",
			countDirs(u.Dirs), settings, settings)
	}
	if u.Files > 0 {
		fmt.Fprintf(w, "note: %s not changed to %s, which only new files get; %s\n",
			cli.Count(u.Files, "file"), settings, rewriteAdvice)
	}
	if u.Linked > 0 {
		place := "outside " + cli.Printable(dir)
		if len(u.Spared) > 0 {
			place += " or in a safer subdirectory"
		}
		fmt.Fprintf(w, "note: %s with a hard link %s kept a safer layout; %s\n",
			cli.Count(u.Linked, "file"), place, rewriteAdvice)
	}
	if u.Unlisted > 0 {
		fmt.Fprintf(w, "note: skipped the contents of %s that you may not list; to include them, use sudo\n",
			countDirs(u.Unlisted))
	}
}
