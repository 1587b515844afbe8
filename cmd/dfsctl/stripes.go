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
	"dfs/net/clock"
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
	c.RunE = x.withPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.PlanLayout(c.Context(), path, human.PlainLayout(args[1:]...))
		if err != nil {
			return x.addPathHint(c, client, args[0], err)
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
		Short: "store the files of a directory as its layout says, now",
		Long: `convert gives everything below DIR the same number of copies or shards as DIR, and converts the files at
once, instead of an hour after the last write. It also packs small files into shared extents. With --wait the command
returns when all files are converted.`,
		Example: "  dfsctl layout set ~/dfs/photos ec=4+2\n  dfsctl layout convert --wait ~/dfs/photos",
		Args:    cobra.ExactArgs(1),
	}

	wait := c.Flags().Bool("wait", false, "return when the files are converted")
	c.RunE = x.withPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		doc, err := client.ConvertLayout(c.Context(), path)
		if err == nil && *wait {
			doc, err = awaitConversion(c.Context(), client, path)
		}
		if err != nil {
			return x.addPathHint(c, client, args[0], err)
		}
		if err := x.printResult(c, doc, func(w io.Writer) { printConversion(w, doc) }); err != nil {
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
func awaitConversion(ctx context.Context, client *admin.Client, path string) (admin.Conversion, error) {
	for {
		doc, err := client.Conversion(ctx, path)
		if err != nil || !doc.Running {
			return doc, err
		}
		if !clock.Sleep(ctx, convertPollInterval) {
			return doc, fault.WrapKind("convert", fault.Canceled, ctx.Err())
		}
	}
}

func printConversion(w io.Writer, d admin.Conversion) {
	if d.Running {
		fmt.Fprintf(w, "%s: converting %d files\n", cli.Printable(d.Path), d.Files)
		return
	}
	fmt.Fprintf(w, "%s: %d files; %d bytes converted", cli.Printable(d.Path), d.Files, d.Bytes)
	if d.Stripes > 0 {
		fmt.Fprintf(w, ", into %d new stripes", d.Stripes)
	}
	if d.Packed > 0 {
		fmt.Fprintf(w, "; %d small files packed", d.Packed)
	}
	fmt.Fprintln(w)
	if d.Left == 0 && d.Note != "" { // otherwise the command fails with the note
		fmt.Fprintf(w, "note: %s\n", cli.Printable(d.Note))
	}
}
