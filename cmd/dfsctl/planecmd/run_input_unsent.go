package planecmd

import (
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// Without -i, dfsctl never reads its standard input, which may be meant for the loop of a script. If the task reads its
// own, empty input meanwhile, its result is probably wrong.

// inputState says whether the standard input of dfsctl has bytes that nobody has read.
type inputState int

const (
	inputEmpty   inputState = iota // also a terminal, whose keys are meant for no task
	inputUnknown                   // bytes may still come, or this system cannot look into a pipe
	inputUnread
)

const unsentInputNote = "the task does not get this standard input; dfsctl run -i sends it, and <" + os.DevNull +
	" ends this note"

// stateOfInput reads nothing from in.
func stateOfInput(in io.Reader) inputState {
	f, ok := in.(*os.File)
	if !ok {
		return inputEmpty
	}
	info, err := f.Stat()
	if err != nil {
		return inputEmpty
	}

	if info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0 { // the pipes of ksh and Node.js are sockets
		return stateOfPipe(f)
	}
	if info.Mode().IsRegular() {
		if offset, err := f.Seek(0, io.SeekCurrent); err == nil && offset < info.Size() {
			return inputUnread
		}
	}
	return inputEmpty
}

// watchUnsentInput lets the tasks of the drafts report whether they read their input, if dfsctl has some that it will
// not send.
func watchUnsentInput(c *cobra.Command, drafts ...*taskDraft) {
	if stateOfInput(c.InOrStdin()) == inputEmpty {
		return
	}
	for _, d := range drafts {
		d.req.Env = append(d.req.Env, plane.RunOptions{WatchStdin: true}.Variables(nil)...)
	}
}

// inputDemand is what dfs knows of the reads of tasks from their empty input.
type inputDemand struct{ hasRead, mayHaveRead bool }

// add includes an ended task.
func (d *inputDemand) add(t control.TaskInfo) {
	if t.ReadStdin != nil {
		d.hasRead = d.hasRead || *t.ReadStdin
	} else if t.Attempt > 0 {
		d.mayHaveRead = true
	}
}

// check returns an error if a task has read its empty input, and that of dfsctl has unread bytes. It prints a note if
// either is unknown.
func (d inputDemand) check(c *cobra.Command) error {
	state := stateOfInput(c.InOrStdin())
	if state == inputUnread && d.hasRead {
		return cli.Hint(fault.New("run", fault.Other, "the task has read an empty standard input, not that of dfsctl"),
			"dfsctl run -i sends the input to a single task; if it is not meant for the task, add <%s", os.DevNull)
	}

	if state != inputEmpty && (d.hasRead || d.mayHaveRead) {
		printNote(c, unsentInputNote)
	}
	return nil
}
