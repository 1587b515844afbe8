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
// (requestBuilder.build). Then it sends the request to the sidecar (submitUninterrupted). Last it prints the task's
// output until the task has ended, and exits with the task's exit code (showTasks). With --array, one request creates
// several tasks.
func (x *SubcommandFactory) runCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "run PROGRAM [-- ARGUMENT...] | run -- COMMAND...",
		Short: "run a program on the least loaded peer, and show its output",
		Long: `run submits a task, shows its output while it runs, and ends with its exit code. Ctrl-C
cancels the task. Its program then gets SIGTERM, and has 10 seconds to end. A second Ctrl-C kills it.
The task is also cancelled if the terminal is closed, or if nobody reads the output any more. With
--detach, the task goes on by itself.

These exit codes come from dfs:
    1  the program left files that are lost, or the peer cannot start its sandbox or its interpreter
  124  the task took longer than --timeout
  125  run itself failed, the task missed its standard input, or its output is incomplete or mixed
  126  the program cannot be started
  127  the peer has no such program
  130  somebody cancelled the task, or a task named by --after or --after-batch failed

PROGRAM is a script or a WebAssembly module on this machine. It is sent to the peer that runs the task.
A module or a compiled program of over 60 KiB must be on the drive. It must stay unchanged until the
task starts. COMMAND is a program that is installed on that peer, or a program on the drive.

The flags of run come before PROGRAM, and those of PROGRAM after --. run refuses a flag in between if
it may be meant for either.

If your current directory is on the drive, the task works in the same directory. Otherwise it works at
its first --input, in $DFS_OUT, or in a temporary directory. Without --data, run looks at the current
directory, --input, --out and the program, in this order. It asks the peer of the first one that lies in
a mount.

A program that ends with 0 fails if it leaves files in the temporary working directory or in its private
home, because they are lost. Hidden files, /tmp and ~/go/pkg do not count. With --out, --function,
--cached or -t, the task only gets a note.

Without -i, the task's standard input is empty. If the task reads it, and the input of run has unread
bytes, run ends with 125. Add </dev/null if these bytes are not meant for the task.

If a task starts again, a pipe or file still gets the standard output of one attempt. If the new attempt
prints other output, that follows whole, and run ends with 125. With --retries, a pipe or file gets only
the last attempt's standard output, when the task has ended. Until then it is kept in $TMPDIR.

A script without a #! line runs with python3. If its name ends in .sh, .bash, .slurm or .sbatch, it
runs with bash. If its name ends in .star, or if you give --runtime starlark, it runs as Starlark.

run obeys the #SBATCH lines of a script for Slurm, and flags overrule them. The script gets Slurm's
variables, and an srun for steps of one task. So does a .slurm or .sbatch file without such lines. run
refuses lines that it cannot obey, such as those that ask for GPUs or several nodes.

If the peer of a task goes away, the task starts again. The files that the first attempt wrote are still
there. So let the program overwrite its output, as ffmpeg does with -y. Also let it write into a new
directory.

--each runs one task for each input. The inputs are the words after :::, the lines of the file after
::::, or the lines of standard input. The output of find -print0 works too. With several lists, it runs
one task for each combination. A list after :::+ or ::::+ is paired with the list before it instead, and
must have the same length. The output of a task appears when the task has ended.

--each replaces these placeholders in the arguments, and in --input, --out and --log:
  {}    the input; with several lists, one argument for each list
  {.}   the input without its extension
  {/}   the last part of the input's path
  {//}  the input's directory
  {/.}  the last part without its extension
  {2}   the input from the second list; likewise {2.}, {2/}, {2//} and {2/.}
  {#}   the task's number

If there is no placeholder, the inputs become the last arguments. ${#} and ${1} are passed on unchanged.
So are {%}, {= =}, a lone > or |, and {3} if there are fewer than three lists, but these cause a warning.
Unlike in GNU parallel, blank lines are not inputs, and a name such as .profile has no extension.

--each and --array end with a summary, and with a command that repeats the failed tasks with the same
numbers.

With -n, each task gets several inputs as its last arguments. It gets fewer if its command line is full.
This is much cheaper for short commands. You cannot use placeholders with -n. If a task fails, all its
inputs count as failed. --json lists them as "inputs".

This example runs a file that has a shell command on each line:
  dfsctl run --each -- bash -c 'eval "$1"' bash :::: commands.txt

With --json, the output of the task goes to standard error. When the task has ended, run prints the
document of "dfsctl task info" to standard output. With --array, it prints one document, which lists
those of all tasks under "tasks". With --each, an entry of that list has the fields input, id, state and
exit_code. It also has the field restarted after a second attempt, and any notes of dfs. With several
lists, the field inputs has one input from each. With --dry-run, an entry has the fields input, number,
command, out and log.`,
		Example: `  dfsctl run --function main --args '[5]' sq.py
  cd ~/dfs/films && mkdir one && dfsctl run -- ffmpeg -y -i in.mkv one/in.mp4
  mkdir all && dfsctl run --each -- ffmpeg -y -i {} all/{/.}.mp4 ::: *.mkv
  dfsctl run --each train.py -- --rate {1} --seed {2} ::: 0.1 0.01 ::: 1 2 3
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
	for _, other := range []string{"array", "function", "stdin", "terminal"} {
		c.MarkFlagsMutuallyExclusive("each", other)
	}
	c.MarkFlagsMutuallyExclusive("detach", "jobs")
	c.MarkFlagsMutuallyExclusive("key", "jobs")
	c.MarkFlagsMutuallyExclusive("max-args", "numbers")

	c.RunE = func(c *cobra.Command, _ []string) error {
		args, err := takeLooseTaskIDs(c)
		if err != nil {
			return runError(err)
		}

		if *each {
			return x.runEach(c, flags, args, eachOpts, *detach)
		} else if eachOpts != (taskPerInputFlags{}) {
			return runError(fault.New("run", fault.Invalid, "--jobs, --max-args, --numbers and --dry-run need --each"))
		}

		draft, err := flags.draft(c, args)
		if err == nil {
			err = x.newRequestBuilder(c, *detach).build(draft)
		}
		if err != nil && c.Context().Err() != nil {
			return cli.WithExitCode(err, exitCancelled)
		} else if err != nil {
			return runError(err)
		}

		termFD := -1
		switch {
		case *stdin || *terminal:
			if termFD, err = connectInput(c, &draft.req, *terminal); err != nil {
				return runError(err)
			}
		case !*detach:
			watchUnsentInput(c, draft)
		case stateOfInput(c.InOrStdin()) != inputEmpty: // dfsctl ends before the task can tell
			printNote(c, unsentInputNote)
		}

		doc, err := submitUninterrupted(c, "task/submit", draft.request())
		if err != nil {
			return runError(draft.blameJobScript(err))
		}
		printSubmissionNotes(c, doc)
		if *detach {
			defer printNote(c, cli.PrintableText(doc.Unfit)) // the ids come first
			return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintln(w, strings.Join(doc.IDs, "\n")) })
		}

		if draft.req.Fed {
			return x.showWithInput(c, doc.IDs, draft, termFD)
		}
		viewer := newOutputViewer(c)
		return x.showTasks(c, doc.IDs, []*taskDraft{draft}, viewer, viewer.stream)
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
func (x *SubcommandFactory) showWithInput(c *cobra.Command, ids []string, draft *taskDraft, termFD int) error {
	ctx, interrupt := context.WithCancelCause(c.Context())
	defer interrupt(nil)
	c.SetContext(ctx)
	viewer := newOutputViewer(c)
	viewer.sendsInput = true
	drafts := []*taskDraft{draft}
	err := x.showTasks(c, ids, drafts, viewer, func(c *cobra.Command, id string) (control.TaskInfo, error) {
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
