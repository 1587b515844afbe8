package planecmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/net/plural"
	"dfs/osmodel/alloc"
	"dfs/osmodel/draw"
	"dfs/sched/control"
)

const memWidth = 72 // columns of a drawing

func memCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "mem",
		Short: "allocate from shared simulated memories",
		Long: `Learn how allocators work with simulated memories: address ranges without contents that all peers
share.

Allocation uses first, best, worst or next fit, buddy or tlsf. "dfsctl sim mem" does the same for a trace, without a
cluster.`,
	}, memCreateCmd(), memAllocateCmd(), memFreeCmd(), memShowCmd(), memStatsCmd(), memCompactCmd(), memListCmd(),
		memDeleteCmd())
}

var completeMem = newCompleter("mem/list", func(d control.Arenas) (names []string) {
	for _, a := range d.Memories {
		names = append(names, a.Name)
	}
	return names
})

func addMemHint(err error) error {
	if err == nil || fault.NextStep(err) != "" {
		return err
	}
	switch fault.KindOf(err) {
	case fault.NotExist, fault.Exist, fault.Unsupported, fault.TooBig, fault.Quota:
		return cli.Hint(err, "dfsctl mem list, dfsctl mem show NAME")
	}
	return err
}

func memCreateCmd() *cobra.Command {
	c := &cobra.Command{Use: "create NAME SIZE", Short: "create a memory of SIZE units", Args: cobra.ExactArgs(2)}
	fit := human.Fit.Flag(c.Flags(), "fit", "first", "first, best, worst, next, buddy or tlsf")
	c.RegisterFlagCompletionFunc("fit", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		var names []string
		for _, n := range alloc.Names {
			names = append(names, string(n))
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	})

	c.RunE = func(c *cobra.Command, args []string) error {
		size, err := human.ParseSize(args[1])
		if err != nil {
			return err
		}

		doc, err := callPlane[control.Done](c, "mem/create", control.ArenaAsk{Name: args[0], Size: size, Fit: *fit})
		if err != nil {
			return addMemHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "created %s of %d units, %s\n", args[0], size, *fit)
		})
	}
	return c
}

func memAllocateCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "allocate NAME BLOCK SIZE",
		Short:             "allocate SIZE units as BLOCK; exit code 4 if no hole is large enough",
		Args:              cobra.ExactArgs(3),
		ValidArgsFunction: completeMem,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		size, err := human.ParseSize(args[2])
		if err != nil {
			return err
		}
		doc, err := callPlane[control.Allocated](c, "mem/allocate",
			control.ArenaAsk{Name: args[0], Block: args[1], Size: size})
		if err != nil {
			return addMemHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "%s is at %d\n", args[1], doc.Address) })
	}
	return c
}

func memFreeCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "free NAME BLOCK",
		Short:             "free a block, or all blocks with this name",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeMem,
	}
	at := c.Flags().Int64("address", 0, "only the block that begins there")
	c.RunE = func(c *cobra.Command, args []string) error {
		req := control.ArenaAsk{Name: args[0], Block: args[1]}
		if c.Flags().Changed("address") {
			req.Address = at
		}
		doc, err := callPlane[control.Allocated](c, "mem/free", req)
		if err != nil {
			return addMemHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "freed %d units\n", doc.Size) })
	}
	return c
}

func memCompactCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "compact NAME",
		Short:             "move all blocks to the low end",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeMem,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		doc, err := callPlane[control.Allocated](c, "mem/compact", control.ArenaAsk{Name: args[0]})
		if err != nil {
			return addMemHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintln(w, "moved", plural.Count(doc.Moved, "block", "blocks"))
		})
	}
	return c
}

// newMemViewCmd makes the commands show and stats, which show the same document in two ways.
func newMemViewCmd(use, short string, text func(io.Writer, control.ArenaInfo)) *cobra.Command {
	c := &cobra.Command{Use: use + " NAME", Short: short, Args: cobra.ExactArgs(1), ValidArgsFunction: completeMem}
	c.RunE = func(c *cobra.Command, args []string) error {
		doc, err := callPlane[control.ArenaInfo](c, "mem/show", control.ArenaAsk{Name: args[0]})
		if err != nil {
			return addMemHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { text(w, doc) })
	}
	return c
}

func memShowCmd() *cobra.Command {
	return newMemViewCmd("show", "draw a memory and its blocks", func(w io.Writer, a control.ArenaInfo) {
		fmt.Fprintf(w, "%s: %d units, %s\n", a.Name, a.Size, a.Fit)

		var picture strings.Builder
		var bars []draw.Bar
		for _, b := range a.Blocks {
			if b.Name != "" {
				bars = append(bars, draw.Bar{Label: b.Name, Start: b.Address, End: b.Address + b.Size})
			} else {
				bars = append(bars, draw.Bar{Label: ".", Start: b.Address, End: b.Address + b.Size, Fill: true})
			}
		}
		if err := draw.Bars(&picture, bars, memWidth); err == nil {
			io.WriteString(w, picture.String())
		}

		fmt.Fprintln(w, "ADDRESS\tSIZE\tASKED FOR\tBLOCK")
		for _, b := range a.Blocks {
			fmt.Fprintf(w, "%d\t%d\t%d\t%s\n", b.Address, b.Size, b.Requested, orDash(b.Name))
		}
	})
}

func memStatsCmd() *cobra.Command {
	return newMemViewCmd("stats", "show a memory's fragmentation", func(w io.Writer, a control.ArenaInfo) {
		f := a.Fragmentation
		fmt.Fprintf(w, "%d of %d units are free, in %d holes, the largest of %d\n", f.Free, a.Size, f.Holes,
			f.LargestHole)
		fmt.Fprintf(w, "external fragmentation\t%.1f%%\n", 100*f.External)
		fmt.Fprintf(w, "internal fragmentation\t%.1f%%\n", 100*f.Internal)
		fmt.Fprintf(w, "requests that failed\t%d\n", a.Failed)
	})
}

func memListCmd() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "list all memories", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "mem/list", struct{}{}, func(w io.Writer, d control.Arenas) {
			fmt.Fprintln(w, "MEMORY\tFIT\tSIZE\tFREE\tHOLES")
			for _, a := range d.Memories {
				fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\n", a.Name, a.Fit, a.Size, a.Fragmentation.Free,
					a.Fragmentation.Holes)
			}
		})
	}
	return c
}

func memDeleteCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "remove NAME",
		Short:             "remove a memory with everything in it (--yes)",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeMem,
	}
	yes := c.Flags().Bool("yes", false, "confirm the deletion")
	c.RunE = func(c *cobra.Command, args []string) error {
		if !*yes {
			return cli.Hint(fault.New("mem remove", fault.Refused, "this deletes %s and all blocks in it", args[0]),
				"dfsctl mem remove %s --yes", args[0])
		}
		doc, err := callPlane[control.Done](c, "mem/delete", control.ArenaAsk{Name: args[0]})
		if err != nil {
			return addMemHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "deleted %s\n", args[0]) })
	}
	return c
}
