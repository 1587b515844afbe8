package historycmd

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/fs/history/trash"
	"dfs/net/clock"
	"dfs/net/fault"
)

// trashRetentionResult is the output of `dfsctl trash keep`.
type trashRetentionResult struct {
	Schema int    `json:"schema"`
	Keep   string `json:"keep"` // a time, or "off"
}

func (x *commands) trashKeepCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "keep DIR [TIME]",
		Short: "show or change how long removed files are kept",
		Long: `Set how long the trash keeps files that are removed from now on, in DIR and below. Without TIME,
show the setting.

  12h  30d  6mo  1y  a month is 30 days and a year 365; 6m is six minutes
  off                keep nothing
  inherit            use the parent directory's setting`,
		Example: "  dfsctl trash keep ~/dfs 30d\n  dfsctl trash keep ~/dfs/build off",
	}

	c.Args = func(c *cobra.Command, args []string) error {
		typed := strings.Join(args, " ")
		if _, err := trash.ParseRetention(typed); err == nil {
			if _, err := os.Lstat(args[0]); err != nil {
				return cli.Hint(fault.New("trash keep", fault.Invalid, "DIR is missing"), "%s DIR %s", c.CommandPath(),
					typed)
			}
		}
		return cobra.MinimumNArgs(1)(c, args)
	}

	c.RunE = x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
		timeArg := strings.Join(args[1:], " ") // "1 month" needs no quotes
		setting, err := retentionSetting(timeArg)
		var layout admin.Layout
		if len(args) == 1 {
			layout, err = client.Layout(c.Context(), path)
		} else if err == nil {
			layout, err = client.SetLayout(c.Context(), path, setting)
		}

		if err == nil && layout.Trash == "" {
			err = fault.New(path, fault.NotDir, "only directories have this setting")
		}
		if err != nil {
			return x.AddPathHint(c, client, args[0], err)
		}
		return cli.PrintResult(c, trashRetentionResult{admin.Schema, layout.Trash}, func(w io.Writer) {
			PrintTrashRetention(w, args[0], timeArg, layout.Trash)
		})
	})
	return c
}

// retentionSetting returns the layout for a TIME, in the units that daemons of all releases read.
func retentionSetting(timeArg string) (string, error) {
	if strings.EqualFold(timeArg, "inherit") {
		return "trash=inherit", nil
	}
	keep, err := trash.ParseRetention(timeArg)
	return "trash=" + trash.FormatRetention(keep), err
}

// PrintTrashRetention describes the rule that the daemon reports for dir. It uses the units that the user typed, if
// they agree.
func PrintTrashRetention(w io.Writer, dir, timeArg, rule string) {
	if rule == "off" {
		fmt.Fprintf(w, "the trash is off in %s\n", cli.Printable(dir))
		return
	}
	if keep, err := trash.ParseRetention(timeArg); err == nil && trash.FormatRetention(keep) == rule {
		rule = timeArg
	}
	fmt.Fprintf(w, "files that are removed in %s are kept for %s\n", cli.Printable(dir), clock.InWords(rule))
	if m := human.BareMinutes.FindStringSubmatch(timeArg); m != nil {
		fmt.Fprintf(w, "note: m means minutes; for months: dfsctl trash keep %s %smo\n", cli.ShellQuote(dir), m[1])
	}
}
