package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
)

const shortenedShownMax = 10 // files in the text of a status

func (x *app) repairAcceptCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "accept PATH",
		Short: "accept that a power cut has truncated files",
		Long: `Remove the files at or below PATH from the list of files that a power cut truncated. No file is
changed.

Otherwise "dfsctl status" reports these files until they are rewritten or removed.`,
		Args: cobra.ExactArgs(1),
	}

	dryRun := c.Flags().Bool("dry-run", false, "only list them")
	c.RunE = x.WithDrivePath(true, func(c *cobra.Command, p locate.DrivePath, _ []string) error {
		doc, err := p.Client.AcceptShortened(c.Context(), p.Path, !*dryRun)
		if err != nil {
			return err
		}

		return x.printResult(c, doc, func(w io.Writer) {
			verb := "accepted"
			if *dryRun {
				verb = "would accept"
			}
			fmt.Fprintln(w, verb, cli.Count(doc.Count, "shortened file"))
			for _, f := range doc.Files {
				fmt.Fprintf(w, "  %s\n", p.DisplayPath(f))
			}
		})
	})
	return c
}

// printShortenedFiles prints the lines of the status about shortened files, if there are any.
func printShortenedFiles(w io.Writer, status admin.Status) {
	s := status.Shortened
	p := locate.DrivePath{MountPoint: status.Self.Mount}
	if s.Count == 0 {
		return
	}

	fmt.Fprintf(w, "a power cut has shortened %s; rewrite, remove, or run dfsctl repair accept PATH:\n",
		cli.Count(s.Count, "file"))
	shown := s.Files[:min(len(s.Files), shortenedShownMax)]
	for _, f := range shown {
		fmt.Fprintf(w, "  %s\n", p.DisplayPath(f))
	}
	if more := s.Count - len(shown); more > 0 {
		fmt.Fprintf(w, "  %d not shown; dfsctl repair accept --dry-run %s lists all\n", more, p.DisplayPath("/"))
	}
}
