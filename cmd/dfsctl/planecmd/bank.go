package planecmd

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

func bankCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "bank",
		Short: "share resources by the banker's algorithm",
		Long: `Share resources without deadlock, using the banker's algorithm.

The bank knows the total of each resource (cpu, memory or any other name). A process registers its claim, the most
that it will ever hold, and then requests units as needed. A request waits while others hold the units, and is refused
if it could lead to a deadlock.`,
	}, bankStateCmd(), bankResourceCmd(), bankRegisterCmd(), bankRequestCmd(), bankReleaseCmd(), bankSafeCmd())
}

var completeBankProcess = newCompleter("bank/state", func(d control.BankState) (names []string) {
	for _, p := range d.Processes {
		names = append(names, p.Process)
	}
	return names
})

func addBankHint(err error) error {
	if err == nil || fault.NextStep(err) != "" {
		return err
	}
	switch fault.KindOf(err) {
	case fault.NotExist, fault.Exist, fault.Refused, fault.Conflict, fault.Stale:
		return cli.Hint(err, "dfsctl bank state")
	}
	return err
}

func bankStateCmd() *cobra.Command {
	c := &cobra.Command{Use: "state", Short: "show resources, claims and waiting requests", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "bank/state", control.BankAsk{}, printBankState)
	}
	return c
}

func printBankState(w io.Writer, d control.BankState) {
	state := "the state is safe"
	if !d.Safe {
		state = "the state is not safe"
	}
	fmt.Fprintf(w, "%s: %d resources, %d processes, %d wait\n", state, len(d.Resources), len(d.Processes),
		len(d.Waiting))

	if len(d.Resources) > 0 {
		fmt.Fprintln(w, "RESOURCE\tTOTAL\tAVAILABLE")
	}
	for _, r := range d.Resources {
		fmt.Fprintf(w, "%s\t%d\t%d\n", r.Name, r.Total, r.Available)
	}

	if len(d.Processes) > 0 {
		fmt.Fprintln(w, "PROCESS\tCLAIM\tHOLDS\tWAITS FOR")
	}
	for _, p := range d.Processes {
		waits := "-"
		for _, v := range d.Waiting {
			if v.Process == p.Process {
				waits = formatAmounts(v.Want)
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", p.Process, formatAmounts(p.Claim), formatAmounts(p.Allocated), waits)
	}
}

func formatAmounts(m map[string]int64) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if m[name] != 0 {
			parts = append(parts, fmt.Sprintf("%s=%d", name, m[name]))
		}
	}
	return orDash(strings.Join(parts, " "))
}

func bankResourceCmd() *cobra.Command {
	c := &cobra.Command{
		Use:     "resource NAME=TOTAL...",
		Short:   "set the total of a resource",
		Example: "  dfsctl bank resource cpu=8 memory=16G",
		Args:    cobra.MinimumNArgs(1),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		amounts, err := parseAmounts(args)
		if err != nil {
			return err
		}
		doc, err := callPlane[control.BankState](c, "bank/resource", control.BankAsk{Amounts: amounts})
		if err != nil {
			return addBankHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { printBankState(w, doc) })
	}
	return c
}

func bankRegisterCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "register PROCESS NAME=MOST...",
		Short: "register a process and its maximum claim",
		Long: `Register a process and its claim under a name of your choice.

"bank release PROCESS --all" ends the registration and releases everything that the process holds. With --pid or
--caller, that also happens when the given local process exits.`,
		Args: cobra.MinimumNArgs(2),
	}

	pid := c.Flags().Int("pid", 0, "end the registration when this process exits")
	caller := c.Flags().Bool("caller", false, "end the registration when the calling process exits")
	c.RunE = func(c *cobra.Command, args []string) error {
		amounts, err := parseAmounts(args[1:])
		if err != nil {
			return err
		}

		req := control.BankAsk{Process: args[0], Amounts: amounts}
		if *caller {
			*pid = os.Getppid()
		}
		if *pid != 0 {
			req.Hold = &control.Hold{PID: *pid, Owner: args[0]}
		}

		doc, err := callPlane[control.BankDone](c, "bank/register", req)
		if err != nil {
			return addBankHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "registered %s\n", args[0]) })
	}
	return c
}

func bankRequestCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "request PROCESS NAME=N...",
		Short:             "request units, and wait until they are available; exit code 4 if it would be unsafe",
		Args:              cobra.MinimumNArgs(2),
		ValidArgsFunction: completeBankProcess,
	}

	timeout := human.Timeout.Flag(c.Flags(), "timeout", "", "how long to wait (default: forever)")
	try := c.Flags().Bool("try", false, "do not wait")
	c.RunE = func(c *cobra.Command, args []string) error {
		amounts, err := parseAmounts(args[1:])
		if err != nil {
			return err
		}
		waitLimit, err := parseOptionalDuration(*timeout)
		if err != nil {
			return err
		}

		doc, err := callPlane[control.BankDone](c, "bank/request",
			control.BankAsk{Process: args[0], Amounts: amounts, Try: *try, Timeout: waitLimit})
		if err != nil {
			return addBankHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "granted %s to %s\n", formatAmounts(amounts), args[0])
		})
	}
	return c
}

func bankReleaseCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "release PROCESS NAME=N... | PROCESS --all",
		Short:             "release units",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: completeBankProcess,
	}
	all := c.Flags().Bool("all", false, "release everything, and end the registration")

	c.RunE = func(c *cobra.Command, args []string) error {
		amounts, err := parseAmounts(args[1:])
		if err != nil {
			return err
		}
		if *all == (len(amounts) > 0) {
			return fault.New("bank release", fault.Invalid, "name the resources to give back, or say --all")
		}

		doc, err := callPlane[control.BankDone](c, "bank/release",
			control.BankAsk{Process: args[0], Amounts: amounts, All: *all})
		if err != nil {
			return addBankHint(err)
		}

		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprint(w, "released")
			if len(doc.Granted) > 0 {
				fmt.Fprintf(w, "; granted to %s what was waited for", strings.Join(doc.Granted, ", "))
			}
			fmt.Fprintln(w)
		})
	}
	return c
}

func bankSafeCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "safe",
		Short: "print a safe sequence; exit code 7 if there is none",
		Args:  cobra.NoArgs,
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		doc, err := callPlane[control.BankState](c, "bank/state", control.BankAsk{})
		if err != nil {
			return err
		}

		out := struct {
			Schema       int      `json:"schema"`
			Safe         bool     `json:"safe"`
			SafeSequence []string `json:"safe_sequence"`
		}{control.Schema, doc.Safe, doc.SafeSequence}
		err = cli.PrintResult(c, out, func(w io.Writer) {
			if doc.Safe {
				fmt.Fprintf(w, "safe: %s\n", orDash(strings.Join(doc.SafeSequence, ", ")))
			} else {
				fmt.Fprintln(w, "not safe")
			}
		})

		if err == nil && !doc.Safe {
			return cli.SilentExitCode(cli.Conflict)
		}
		return err
	}
	return c
}
