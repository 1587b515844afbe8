package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

func semCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "sem",
		Short: "use cluster-wide semaphores",
		Long: `Use cluster-wide counting and binary semaphores. Processes get permits in the order of their
requests, on any peer.

A grant belongs to a local process, and is released when that process exits. The process is dfsctl itself while "sem
wait NAME -- COMMAND" runs, and otherwise the caller of dfsctl. In scripts, pass --pid $$, because the caller may be a
short-lived subshell or pipeline. With --hold, a grant has no process and lasts for the given time.

If this machine fails, its grants are released after 15 s, so a process that was merely paused may wrongly believe
that it still holds a permit. Fencing tokens guard against this: each grant has a higher token than the last, and "kv
set --fence NAME:TOKEN" changes nothing once that grant has ended.`,
	}, semCreateCmd(), semWaitCmd(), semSignalCmd(), semInfoCmd(), semListCmd(), semDeleteCmd())
}

func semNames(doc control.Semaphores) (names []string) {
	for _, s := range doc.Semaphores {
		names = append(names, s.Name)
	}
	return names
}

var completeSem = newCompleter("sem/list", semNames)

func semCreateCmd() *cobra.Command {
	c := &cobra.Command{Use: "create NAME", Short: "create a semaphore", Args: cobra.ExactArgs(1)}
	permits := c.Flags().Uint64("permits", 1, "number of permits")
	binary := c.Flags().Bool("binary", false, "a binary semaphore: never more than one permit")
	c.RunE = func(c *cobra.Command, args []string) error {
		req := control.SemaphoreAsk{Name: args[0], Permits: *permits, Binary: *binary}
		return callAndPrint(c, "sem/create", req, func(w io.Writer, d control.Done) {
			if d.Again {
				fmt.Fprintf(w, "%s was there\n", args[0])
				return
			}
			fmt.Fprintf(w, "created %s with %d permits\n", args[0], *permits)
			if *permits == 0 {
				name := cli.ShellQuote(args[0])
				fmt.Fprintf(w, "a producer adds one: dfsctl sem signal %s --add\n", name)
				fmt.Fprintf(w, "a consumer uses one up: dfsctl sem wait %s --consume\n", name)
			}
		})
	}
	return c
}

// lockLifetimeFlags are the flags that say how long something is held.
type lockLifetimeFlags struct {
	ttl, owner *string
	pid        *int
}

func addLockLifetimeFlags(c *cobra.Command) lockLifetimeFlags {
	return lockLifetimeFlags{
		human.Duration.Flag(c.Flags(), "hold", "", "hold it for this time, even if processes exit"),
		c.Flags().String("as", "",
			"the process's name in \"dfsctl deadlock\" (default: this machine's name and the pid)"),
		c.Flags().Int("pid", 0, "process that the grant belongs to (default: the one that called dfsctl)"),
	}
}

// processVariable passes a process name from "sem wait -- COMMAND" to COMMAND. If COMMAND calls dfsctl again, its waits
// and permits count under that same name. So the wait-for graph sees both calls as one process, and finds their
// deadlocks.
const processVariable = "DFS_PROCESS"

// processName returns the process's name: that of --as, or of the command that called dfsctl.
func processName(flagValue string) string { return cmp.Or(flagValue, os.Getenv(processVariable)) }

// parse returns how long a permit or message is held. Without --hold or --pid, it is held while the process that called
// dfsctl lives. If dfsctl runs a command, it is held while dfsctl itself lives.
func (f lockLifetimeFlags) parse(hasCommand bool) (hold control.Hold, err error) {
	hold = control.Hold{Owner: processName(*f.owner), PID: *f.pid}
	hold.TTL, err = parseOptionalDuration(*f.ttl)
	if err != nil {
		return hold, err
	}
	switch {
	case hold.TTL > 0 && (hold.PID != 0 || hasCommand):
		return hold, fault.New("hold", fault.Invalid,
			"--hold holds it for a time, so it goes with neither --pid nor a COMMAND")
	case hold.TTL > 0 || hold.PID != 0:
	case hasCommand:
		hold.PID = os.Getpid()
	default:
		hold.PID = os.Getppid()
	}
	return hold, nil
}

func semWaitCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "wait NAME [-- COMMAND...]",
		Short: "wait for a permit, and hold it",
		Long: `Wait for a permit, and print the grant's token. With COMMAND, run it with the token in DFS_TOKEN,
release the permit, and exit with COMMAND's exit code.

Exit code 5 means that --timeout expired. Exit code 4 means that --try would have had to wait, or that
--refuse-deadlock found a deadlock. If COMMAND calls dfsctl, "dfsctl deadlock" treats both as one process.

With --consume, as with the textbook P(), the permit is never released, even if COMMAND fails, and only "sem signal
--add" adds a new one. There is then no grant and no token.`,
		Example: `  dfsctl sem wait printer -- lpr report.ps
  token=$(dfsctl sem wait printer --pid $$); lpr report.ps; dfsctl sem signal printer --token $token
  dfsctl sem wait items --consume`,
		Args:              argsThenCommand(1),
		ValidArgsFunction: completeSem,
	}

	req := control.SemaphoreAsk{}
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "", "how long to wait (default: forever)")
	c.Flags().Uint64Var(&req.Permits, "permits", 1, "how many permits to take at once")
	c.Flags().BoolVar(&req.Consume, "consume", false, "consume the permit instead of holding it")
	c.Flags().BoolVar(&req.Try, "try", false, "do not wait")
	c.Flags().BoolVar(&req.Avoid, "refuse-deadlock", false, "fail instead of waiting if that would be a deadlock")
	hold := addLockLifetimeFlags(c)

	c.RunE = func(c *cobra.Command, args []string) error {
		var err error
		req.Name = args[0]
		command := args[1:]
		req.Hold, err = hold.parse(len(command) > 0)
		if err != nil {
			return err
		}
		if req.Consume && req.Hold.TTL > 0 {
			return fault.New("sem wait", fault.Invalid, "--consume and --hold exclude each other")
		}
		req.Timeout, err = parseOptionalDuration(*timeout)
		if err != nil {
			return err
		}

		grant, err := callPlane[control.Grant](c, "sem/wait", req)
		if err != nil {
			return addSemHint(err)
		}

		switch {
		case req.Consume && len(command) == 0:
			return cli.PrintResult(c, grant, func(io.Writer) {})
		case req.Consume:
			return runCommand(c, command, nil, processVariable+"="+grant.Process)
		case len(command) == 0:
			return cli.PrintResult(c, grant, func(w io.Writer) { fmt.Fprintln(w, grant.Token) })
		}

		err = runCommand(c, command, nil, fmt.Sprintf("DFS_TOKEN=%d", grant.Token),
			processVariable+"="+grant.Process)

		// The permit goes back even after Ctrl-C, and whether or not the command has succeeded.
		_, signalErr := callPlaneUncancelled[control.SemaphoreInfo](c, "sem/signal",
			control.SemaphoreAsk{Name: req.Name, Token: grant.Token})
		if signalErr != nil && err == nil {
			err = signalErr
		}
		return err
	}
	return c
}

func addSemHint(err error) error {
	if fault.KindOf(err) == fault.NotExist && fault.NextStep(err) == "" {
		return cli.Hint(err, "dfsctl sem create NAME, or dfsctl sem list")
	}
	if fault.KindOf(err) == fault.Refused && fault.NextStep(err) == "" {
		return cli.Hint(err, "dfsctl sem info NAME")
	}
	return err
}

func semSignalCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "signal NAME",
		Short: "release a permit",
		Long: `Release the grant named by --token, or else the calling process's newest grant. Exit with code 7 if
that grant has already ended.

--add instead adds a permit that nobody held, as a producer does.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeSem,
	}

	req := control.SemaphoreAsk{}
	c.Flags().Uint64Var(&req.Token, "token", 0, "token of the grant to release")
	c.Flags().BoolVar(&req.Add, "add", false, "add a permit instead")
	c.Flags().Uint64Var(&req.Permits, "permits", 1, "with --add: number of permits")
	c.Flags().StringVar(&req.Hold.Owner, "as", "", "the process's name")
	c.Flags().IntVar(&req.Hold.PID, "pid", 0, "the process (default: the one that called dfsctl)")

	c.RunE = func(c *cobra.Command, args []string) error {
		req.Name = args[0]
		req.Hold.Owner = processName(req.Hold.Owner)
		if req.Hold.PID == 0 {
			req.Hold.PID = os.Getppid()
		}
		if req.Add && req.Token != 0 {
			return fault.New("sem signal", fault.Invalid, "--token and --add exclude each other")
		}

		doc, err := callPlane[control.SemaphoreInfo](c, "sem/signal", req)
		if fault.KindOf(err) == fault.Stale {
			err = cli.Hint(err, "dfsctl sem info %s", args[0])
		}
		if err != nil {
			return addSemHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "%s has %d of %d permits free\n", doc.Name, doc.Free, doc.Permits)
		})
	}
	return c
}

func semInfoCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "info NAME",
		Short:             "show a semaphore's holders and waiters",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeSem,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		return callAndPrint(c, "sem/info", control.SemaphoreAsk{Name: args[0]},
			func(w io.Writer, s control.SemaphoreInfo) {
				fmt.Fprintf(w, "%s has %d of %d permits free; %d hold it, %d wait\n", s.Name, s.Free, s.Permits,
					len(s.Holders), len(s.Waiters))
				if len(s.Holders)+len(s.Waiters) > 0 {
					fmt.Fprintln(w, "PROCESS\tSTATE\tPERMITS\tTOKEN")
				}
				for _, h := range s.Holders {
					fmt.Fprintf(w, "%s\tholds\t%d\t%d\n", h.Process, h.Permits, h.Token)
				}
				for _, h := range s.Waiters {
					fmt.Fprintf(w, "%s\twaits\t%d\t-\n", h.Process, h.Permits)
				}
			})
	}
	return c
}

func semListCmd() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "list all semaphores", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "sem/list", struct{}{}, func(w io.Writer, d control.Semaphores) {
			fmt.Fprintln(w, "SEMAPHORE\tPERMITS\tFREE\tHOLD\tWAIT")
			for _, s := range d.Semaphores {
				fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\n", s.Name, s.Permits, s.Free, len(s.Holders), len(s.Waiters))
			}
		})
	}
	return c
}

func semDeleteCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "remove NAME",
		Short:             "remove a semaphore; exit code 7 while it is held or waited for",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeSem,
	}
	force := c.Flags().Bool("force", false, "remove it anyway: waiters get an error, and grants end")
	c.RunE = func(c *cobra.Command, args []string) error {
		doc, err := callPlane[control.Done](c, "sem/delete", control.SemaphoreAsk{Name: args[0], Force: *force})
		if fault.KindOf(err) == fault.Conflict {
			err = cli.Hint(err, "dfsctl sem info %s; or --force", args[0])
		}
		if err != nil {
			return addSemHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "deleted %s\n", args[0]) })
	}
	return c
}
