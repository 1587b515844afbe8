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
		Short: "run a program on the least loaded peer",
		Long: `Run a program as a task on the least loaded peer, show its output, and exit with its exit code.

PROGRAM is a local script or WebAssembly module, which is sent to the peer. COMMAND is a program that is installed on
the peer or stored on the drive. Ctrl-C cancels the task.`,
		Annotations: cli.Topics(runTopics),
		Example: `  dfsctl run --function main --args '[5]' sq.py
  cd ~/dfs/films && mkdir one && dfsctl run -- ffmpeg -y -i in.mkv one/in.mp4
  mkdir all && dfsctl run --each -- ffmpeg -y -i {} all/{/.}.mp4 ::: *.mkv
  dfsctl run --each train.py -- --rate {1} --seed {2} ::: 0.1 0.01 ::: 1 2 3
  dfsctl run -it -- bash    # an interactive shell`,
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
	detach := c.Flags().Bool("detach", false, "print the task's ID and leave it running")
	stdin := c.Flags().BoolP("stdin", "i", false, "forward standard input")
	terminal := c.Flags().BoolP("terminal", "t", false,
		"attach this terminal; Ctrl-C goes to the program")
	c.MarkFlagsMutuallyExclusive("detach", "stdin")
	c.MarkFlagsMutuallyExclusive("detach", "terminal")

	each := c.Flags().Bool("each", false, "run one task per input, which replaces {}")
	var eachOpts taskPerInputFlags
	c.Flags().Uint16VarP(&eachOpts.jobs, "jobs", "j", 0,
		"with --each: maximum concurrent tasks (default: one per CPU)")
	c.Flags().Uint16VarP(&eachOpts.maxArgs, "max-args", "n", 0,
		"with --each: maximum inputs per command, as in xargs")
	c.Flags().BoolVar(&eachOpts.dryRun, "dry-run", false, "with --each: only print the commands")
	c.Flags().StringVar(&eachOpts.numbers, "numbers", "",
		"with --each: values for {#}, such as 2,5-7, or @FILE (default: from 1)")
	for _, other := range []string{"array", "function", "stdin", "terminal"} {
		c.MarkFlagsMutuallyExclusive("each", other)
	}
	c.MarkFlagsMutuallyExclusive("detach", "jobs")
	c.MarkFlagsMutuallyExclusive("key", "jobs")
	c.MarkFlagsMutuallyExclusive("max-args", "numbers")
	cli.GroupFlags(c.Flags(), runFlagGroups)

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
