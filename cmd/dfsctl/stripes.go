package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

func (x *app) layoutPlanCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "plan DIR LAYOUT",
		Short: "the effects of a layout, without setting it",
		Long: `plan compares the space that the files in DIR take now with the space that they would take with LAYOUT.
It also shows how many peers may fail at the same time, and how much must be read to restore the data of a lost peer.`,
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
}

// convertPollInterval is the time between two requests for the progress of a conversion.
const convertPollInterval = 500 * time.Millisecond

func (x *app) layoutConvertCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "convert DIR",
		Short: "give existing files the copies or shards of a directory, now",
		Long: `convert gives everything below DIR the same number of copies or shards as DIR, and converts the files at
once, instead of an hour after the last write. It also packs small files into shared extents. With --wait the command
returns when all files are converted.

Existing files and directories keep their own policy, unit and commit setting. A file with a hard link outside DIR never
becomes less safe. convert says how many differ from DIR for these reasons, and how to change them.`,
		Example: "  dfsctl layout set ~/dfs/photos ec=4+2\n  dfsctl layout convert --wait ~/dfs/photos",
		Args:    cobra.ExactArgs(1),
	}

	wait := c.Flags().Bool("wait", false, "return when the files are converted")
	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.ConvertLayout(c.Context(), path)
		if err == nil && *wait {
			unchanged := doc.Unchanged
			doc, err = awaitConversion(c.Context(), client, path)
			doc.Unchanged = unchanged
		}
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}

		err = x.printResult(c, doc, func(w io.Writer) {
			printConversion(w, doc)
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
	return doc, fault.WrapKind("convert", fault.Canceled, ctx.Err())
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

// printUnchangedLayouts says what the conversion of dir has left unchanged, and how to change it.
func printUnchangedLayouts(w io.Writer, dir string, u admin.UnchangedLayouts) {
	// Without --reflink=never, the copy would share the extents of the original.
	const rewriteAdvice = "to rewrite each: cp -a --reflink=never FILE FILE.new && mv FILE.new FILE"
	settings := cli.Printable(u.Settings)
	countDirs := func(n int) string {
		if n == 1 {
			return "1 directory"
		}
		return fmt.Sprintf("%d directories", n)
	}

	if u.Dirs > 0 {
		fmt.Fprintf(w, "note: %s not changed to %s; to change each: dfsctl layout set SUBDIRECTORY %s\n",
			countDirs(u.Dirs), settings, settings)
	}
	if u.Files > 0 {
		fmt.Fprintf(w, "note: %s not changed to %s, which only new files get; %s\n",
			cli.Count(u.Files, "file"), settings, rewriteAdvice)
	}
	if u.Linked > 0 {
		fmt.Fprintf(w, "note: %s with a hard link outside %s kept a safer layout; %s\n",
			cli.Count(u.Linked, "file"), cli.Printable(dir), rewriteAdvice)
	}
	if u.Unlisted > 0 {
		fmt.Fprintf(w, "note: skipped the contents of %s that you may not list; to include them, use sudo\n",
			countDirs(u.Unlisted))
	}
}
