package planecmd

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

func procCmd() *cobra.Command {
	group := cli.Group(&cobra.Command{Use: "group", Short: "signal a process group, or change its members"},
		newProcActionCmd("signal GROUP SIGNAL", "signal all members at once", "proc/signal-group", 2,
			func(a *control.ProcessAsk, args []string) error {
				a.Signal = args[1]
				return nil
			}),
		newProcActionCmd("join PID GROUP", "move a process into a group; give its own PID to make a new one",
			"proc/join", 2,
			func(a *control.ProcessAsk, args []string) (err error) {
				a.Other, err = parsePID(args[1])
				return err
			}))

	return cli.Group(&cobra.Command{
		Use:   "proc",
		Short: "use the cluster's process table",
		Long: `Show the processes of all peers in one tree, as if the cluster were one machine.

Each peer has a first process, init. A task's process is a child of init, or of the task that spawned it, and "proc
create" adds entries for your own programs. STOP, CONT, TERM, KILL, INT, HUP, USR1 and USR2 reach a task's program on
any peer. After TERM, the program has 10 s to exit before it is killed.`,
	}, procCreateCmd(), procListCmd(), procTreeCmd(), procInfoCmd(), group, procWaitCmd(),
		newProcActionCmd("signal PID STOP|CONT|TERM|KILL|INT|HUP|USR1|USR2", "signal a process", "proc/signal", 2,
			func(a *control.ProcessAsk, args []string) error {
				a.Signal = args[1]
				return nil
			}),
		newProcActionCmd("terminate PID", "terminate a process and all its descendants", "proc/terminate", 1, nil),
		newProcActionCmd("exit PID [STATUS]", "report that one of your processes has exited", "proc/exit", 2,
			func(a *control.ProcessAsk, args []string) (err error) {
				a.Status, err = strconv.ParseInt(args[1], 10, 32)
				return err
			}))
}

func parsePID(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0, fault.New("process", fault.Invalid, "%q is not a process number", text)
	}
	return n, nil
}

// newProcActionCmd makes a command for a process with up to maxArgs arguments. parseRest reads those after the first.
func newProcActionCmd(
	use, short, verb string, maxArgs int, parseRest func(*control.ProcessAsk, []string) error,
) *cobra.Command {
	minArgs := maxArgs
	if verb == "proc/exit" {
		minArgs = 1
	}

	c := &cobra.Command{Use: use, Short: short, Args: cobra.RangeArgs(minArgs, maxArgs)}
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var req control.ProcessAsk
		req.PID, err = parsePID(args[0])
		if err != nil {
			return err
		}
		if parseRest != nil && len(args) > 1 {
			if err := parseRest(&req, args); err != nil {
				return err
			}
		}

		return callAndPrint(c, verb, req, func(w io.Writer, d control.ProcessDone) {
			if len(d.PIDs) > 1 {
				fmt.Fprintln(w, "done:", d.PIDs)
				return
			}
			fmt.Fprintln(w, "done:", d.PID)
		})
	}
	return c
}

func procCreateCmd() *cobra.Command {
	c := &cobra.Command{Use: "create NAME", Short: "add a process, and print its PID", Args: cobra.ExactArgs(1)}
	req := control.ProcessAsk{}
	c.Flags().Uint64Var(&req.PID, "parent", 0, "parent PID (default: the peer's init)")
	c.Flags().StringVar(&req.Peer, "peer", "", "peer on which it runs (default: this one)")
	c.RunE = func(c *cobra.Command, args []string) error {
		req.Name = args[0]
		return callAndPrint(c, "proc/create", req, func(w io.Writer, d control.ProcessDone) { fmt.Fprintln(w, d.PID) })
	}
	return c
}

func procListCmd() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "list all processes", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "proc/list", struct{}{}, func(w io.Writer, d control.ProcessList) {
			fmt.Fprintln(w, "PID\tPARENT\tGROUP\tSTATE\tPEER\tNAME\tTASK")
			for _, p := range d.Processes {
				fmt.Fprintf(w, "%d\t%d\t%d\t%s\t%s\t%s\t%s\n", p.PID, p.Parent, p.Group, formatProcessState(p), p.Peer,
					cli.Printable(p.Name), orDash(p.Task))
			}
		})
	}
	return c
}

func formatProcessState(p control.ProcessInfo) string {
	if p.Stopped {
		return p.State + " stopped"
	}
	return p.State
}

func procTreeCmd() *cobra.Command {
	c := &cobra.Command{Use: "tree", Short: "show all processes as a tree", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "proc/list", struct{}{}, func(w io.Writer, d control.ProcessList) {
			io.WriteString(w, d.Tree)
		})
	}
	return c
}

func procInfoCmd() *cobra.Command {
	c := &cobra.Command{Use: "info PID", Short: "show one process", Args: cobra.ExactArgs(1)}
	c.RunE = func(c *cobra.Command, args []string) error {
		id, err := parsePID(args[0])
		if err != nil {
			return err
		}
		return callAndPrint(c, "proc/info", control.ProcessAsk{PID: id}, func(w io.Writer, p control.ProcessInfo) {
			fmt.Fprintf(w, "%d is %s\nname\t%s\npeer\t%s\nparent\t%d\ngroup\t%d\nchildren\t%v\ntask\t%s\nstatus\t%d\n",
				p.PID, formatProcessState(p), cli.Printable(p.Name), p.Peer,
				p.Parent, p.Group, p.Children, orDash(p.Task), p.Status)
		})
	}
	return c
}

func procWaitCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "wait PARENT [CHILD]",
		Short: "collect a child's exit status; exit code 5 on timeout",
		Args:  cobra.RangeArgs(1, 2),
	}

	timeout := human.Timeout.Flag(c.Flags(), "timeout", "", "how long to wait (default: forever)")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var req control.ProcessAsk
		req.PID, err = parsePID(args[0])
		if err != nil {
			return err
		}
		if len(args) > 1 {
			req.Other, err = parsePID(args[1])
			if err != nil {
				return err
			}
		}

		req.Timeout, err = parseOptionalDuration(*timeout)
		if err != nil {
			return err
		}

		return callAndPrint(c, "proc/wait", req, func(w io.Writer, d control.ProcessDone) {
			fmt.Fprintf(w, "%d ended with %d\n", d.PID, d.Status)
		})
	}
	return c
}
