package planecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/control"
)

// Exit codes that dfsctl run uses in place of the program's exit code.
const (
	exitRunFailed = 125 // dfsctl could not submit or watch the task
	exitTimedOut  = 124
	exitCancelled = 130
)

// runCmd returns the command "dfsctl run". The command works in three steps. First it builds a request from the flags
// (taskFlags.buildRequest). Then it sends the request to the sidecar (submitUninterrupted). Last it prints the task's
// output until the task has ended, and exits with the task's exit code (showTasks). With --array, one request creates
// several tasks.
func (x *SubcommandFactory) runCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "run PROGRAM [-- ARGUMENT...] | run -- COMMAND...",
		Short: "run a program on the least loaded peer, and show its output",
		Long: `run submits a task, shows its output while it runs, and ends with its exit code. Ctrl-C cancels
the task: its program gets SIGTERM and 10 s to end; a second Ctrl-C kills it. The task is also
cancelled if the terminal is closed, or if nobody reads the output any more. Only with --detach
does it go on alone.

Other exit codes:
    1  the peer lacks Python, or cannot start its sandbox or its interpreter
  124  the task took longer than --timeout
  125  run itself failed
  126  the program cannot be started
  127  the peer has no such program
  130  somebody cancelled the task, or a task named by --after or --after-batch failed

PROGRAM is a script or a WebAssembly module on this machine; run sends it to the peer that runs
the task. A module or binary of over 60 KiB must be on the drive, and stay unchanged until it starts.
COMMAND is a program of the system on that peer, or one on the drive. If the current directory is on
the drive, the task works in the same directory. Otherwise it works at its first --input, in $DFS_OUT,
or in a temporary directory. Without --data, the first of these that lies in a mount chooses the peer
to ask: the current directory, --input, --out, the program.

A script without a #! line runs with python3, or with bash if its name ends in .sh or .bash. It runs
as Starlark with --runtime starlark, or if its name ends in .star. It also does, with a note, if it uses
a name that only Starlark has, or if no peer that may run it has python3 and a sandbox.

The #SBATCH lines of a script are ignored, with a warning. Such a script gets SLURM_ARRAY_TASK_ID with
--array, and SLURM_CPUS_PER_TASK with --cpus. The warning names its other variables of Slurm.

If its peer goes away, a task starts again, and the files of the lost attempt stay. So let the program
overwrite its output, as ffmpeg does with -y, and let it write into a new directory.

--each runs a task for each input: the words after :::, the lines of the file after ::::, or
the lines of standard input (also from find -print0). In the arguments, --input, --out and --log,
{} is the input, {.} the input without its extension, {/} its last part, {//} its directory, {/.}
its last part without the extension, and {#} its number. {1.}, {1/}, {1//} and {1/.} work too.
Without any, the input is the last argument. ${#} stays text. So do {1}, {%}, {= =} and a lone >
or |, with a warning. Unlike in GNU parallel, blank lines are no inputs, .profile has no
extension, and there is only one list. The output of a task appears when it has ended. At the
end, run prints a command that repeats the failed inputs with their numbers.

With -n, a task gets several inputs as its last arguments, or fewer if the command line is full.
That is much cheaper for short commands. There are no placeholders then, and all inputs of a
task fail together; --json lists them as "inputs".

To run a file that has a shell command on each line:
  dfsctl run --each -- bash -c 'eval "$1"' bash :::: commands.txt

With --json the output of the task goes to standard error. When the task has ended, its
document, as "dfsctl task info" prints it, goes to standard output; with --array it is one
document with a list of them, "tasks". With --each that list has input, id, state and exit_code,
restarted after a second attempt, and the notes of dfs, if any. With --dry-run it has input, number,
command, out and log.`,
		Example: `  dfsctl run --function main --args '[5]' sq.py
  cd ~/dfs/films && mkdir one && dfsctl run -- ffmpeg -y -i in.mkv one/in.mp4
  mkdir all && dfsctl run --each -- ffmpeg -y -i {} all/{/.}.mp4 ::: *.mkv
  dfsctl run -it -- bash                     a shell on the least loaded peer`,
	}

	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return errors.New("want a PROGRAM, or -- and a COMMAND")
		}
		return nil
	}

	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		_, isUnknownFlag := errors.AsType[*pflag.NotExistError](err)
		err = c.Root().FlagErrorFunc()(c, err)
		if isUnknownFlag && len(c.Flags().Args()) > 0 {
			return cli.Hint(err, "flags of the program come after --: dfsctl run -- ls -l, or dfsctl run x.py -- -v")
		}
		return err
	})

	flags := &taskFlags{}
	flags.register(c)
	_ = c.RegisterFlagCompletionFunc("peer", x.PeerNames) // fails only for an unknown flag
	detach := c.Flags().Bool("detach", false, "print the task's id and end")
	stdin := c.Flags().BoolP("stdin", "i", false, "send it standard input")
	terminal := c.Flags().BoolP("terminal", "t", false,
		"give it this terminal; Ctrl-C goes to the program")
	c.MarkFlagsMutuallyExclusive("detach", "stdin")
	c.MarkFlagsMutuallyExclusive("detach", "terminal")

	each := c.Flags().Bool("each", false, "run a task for each file or line; {} stands for it")
	var eachOpts taskPerInputFlags
	c.Flags().Uint16VarP(&eachOpts.jobs, "jobs", "j", 0,
		"with --each: at most so many tasks at once (default: one for each CPU)")
	c.Flags().Uint16VarP(&eachOpts.maxArgs, "max-args", "n", 0,
		"with --each: append up to so many inputs to each command, as xargs does")
	c.Flags().BoolVar(&eachOpts.dryRun, "dry-run", false, "with --each: print the commands, and run nothing")
	c.Flags().StringVar(&eachOpts.numbers, "numbers", "",
		"with --each: the inputs' numbers for {#}, such as 2,5-7, or @FILE with that text (default: from 1)")
	for _, other := range []string{"array", "function", "key", "stdin", "terminal"} {
		c.MarkFlagsMutuallyExclusive("each", other)
	}
	c.MarkFlagsMutuallyExclusive("detach", "jobs")
	c.MarkFlagsMutuallyExclusive("max-args", "numbers")

	c.RunE = func(c *cobra.Command, args []string) error {
		if *each {
			return x.runEach(c, flags, args, eachOpts, *detach)
		} else if eachOpts != (taskPerInputFlags{}) {
			return runError(fault.New("run", fault.Invalid, "--jobs, --max-args, --numbers and --dry-run need --each"))
		}

		req, err := flags.buildRequest(x, c, args, c.ArgsLenAtDash() == 0)
		if err != nil && c.Context().Err() != nil {
			return cli.WithExitCode(err, exitCancelled)
		} else if err != nil {
			return runError(err)
		}
		showLargeProgram(&req, flags.largeProgram)
		if note := x.confidentialNote(args[0], &req); note != "" {
			fmt.Fprintln(c.ErrOrStderr(), note)
		}

		termFD := -1
		if *stdin || *terminal {
			if termFD, err = connectInput(c, &req, *terminal); err != nil {
				return runError(err)
			}
		} else {
			printNote(c, unreadInputNote(c.InOrStdin()))
		}

		doc, err := submitUninterrupted(c, "task/submit", req)
		if err != nil {
			return runError(err)
		}
		printLanguageNotes(c, doc)
		if *detach {
			defer printNote(c, cli.PrintableText(doc.Unfit)) // the ids come first
			return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintln(w, strings.Join(doc.IDs, "\n")) })
		}

		if req.Fed {
			return x.showWithInput(c, doc.IDs, &req, termFD)
		}
		viewer := &outputViewer{explainAfter: explainWaitAfter}
		return x.showTasks(c, doc.IDs, &req, viewer, viewer.stream)
	}
	return c
}

// submitUninterrupted submits tasks, and returns their ids. If the user presses Ctrl-C while the request is under way,
// the sidecar may still create the tasks, and dfsctl needs the ids to cancel them. So Ctrl-C does not abort the request
// at once: it may take up to three more seconds (submitGrace).
func submitUninterrupted(c *cobra.Command, verb string, req any) (control.Submitted, error) {
	parent := c.Context()
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	defer cancel()
	stop := context.AfterFunc(parent, func() {
		clock.Sleep(ctx, submitGrace)
		cancel()
	})
	defer stop()

	c.SetContext(ctx)
	defer c.SetContext(parent)
	return callPlane[control.Submitted](c, verb, req)
}

const submitGrace = 3 * time.Second

// showWithInput is like showTasks, but also sends the standard input of dfsctl to the running task. termFD is the file
// descriptor of the user's terminal, or -1 if the task has no terminal.
func (x *SubcommandFactory) showWithInput(c *cobra.Command, ids []string, req *control.TaskAsk, termFD int) error {
	ctx, interrupt := context.WithCancelCause(c.Context())
	defer interrupt(nil)
	c.SetContext(ctx)
	viewer := &outputViewer{explainAfter: explainWaitAfter}
	err := x.showTasks(c, ids, req, viewer, func(c *cobra.Command, id string) (control.TaskInfo, error) {
		sender, err := sendInput(ctx, interrupt, c, id, termFD)
		if err != nil {
			return control.TaskInfo{}, err
		}
		defer sender.stop()
		return viewer.stream(c, id) // ids has one entry: -i and -t exclude --array
	})

	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errUnreadableInput) {
		return runError(cli.Hint(fault.WrapKind("run", fault.Other, cause), "check the input, and run the task again"))
	}
	return err
}

// connectInput changes req so that the task will read the standard input of dfsctl. If withTerminal is true, the task
// also gets a terminal of the same size and type as the user's, and termFD is the file descriptor of the user's
// terminal. Otherwise termFD is -1.
func connectInput(c *cobra.Command, req *control.TaskAsk, withTerminal bool) (termFD int, err error) {
	req.Fed = true
	if !withTerminal {
		return -1, nil
	}
	termFD, req.Columns, req.Rows, err = stdinTerminal(c)
	if name := os.Getenv("TERM"); name != "" {
		req.Env = append(req.Env, "TERM="+name)
	}
	return termFD, err
}

// runError makes dfsctl exit with code 125 (exitRunFailed) for err, so that scripts can tell a failure of dfsctl from a
// failure of the task.
func runError(err error) error { return cli.WithExitCode(err, exitRunFailed) }
