package runner

import (
	"fmt"
	"slices"
	"strings"

	"dfs/sched/runner/jail"
)

// lastOutputMax is the number of bytes at the end of a program's output that are searched for signs of a limit.
const lastOutputMax = 4 << 10

// explainLimits adds the limits that a failed program has met to its error, each with its remedy. The kernel counts
// only some refusals, and a failing program often removes its temporary files. So its last words count as a sign, too.
func explainLimits(out *Outcome, spec *jail.Spec, exit jail.ExitInfo, lastOutput string) {
	outputText := strings.ToLower(lastOutput + out.Err)
	mentions := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(sign string) bool { return strings.Contains(outputText, sign) })
	}

	appendHint := func(format string, args ...any) {
		if out.Err != "" && !strings.HasSuffix(out.Err, "\n") {
			out.Err += "\n"
		}
		out.Err += fmt.Sprintf(format, args...)
	}

	switch {
	case exit.RlimitOnly && mentions("memoryerror", "cannot allocate", "out of memory", "bad_alloc",
		"start new thread"):
		appendHint("without control groups, each process may reserve %s of memory, with the stacks of its threads: "+
			"--memory gives it more", formatExactSize(spec.Memory))
	case out.Cause == OutOfMemory && !exit.OutOfMemory:
		appendHint("%s", outOfMemoryOutcome(spec.Memory).Err)
	}

	if exit.OutOfProcesses || (exit.RlimitOnly && mentions("cannot fork", "fork: retry")) {
		appendHint("a task may have %d processes and threads at once: start fewer, as with --env OMP_NUM_THREADS=1, "+
			"or divide the work among tasks", exit.Processes)
	}
	const useDrive = "--env TMPDIR=DIR puts temporary files into a directory of the drive"
	switch {
	case exit.OutOfMemory && !exit.Evicted && !spec.Direct:
		appendHint("files in its /tmp and home count as memory: " + useDrive)
	case exit.ScratchFull || (exit.HadScratch && mentions("no space left on device")):
		size, _ := spec.ScratchLimits(exit.RlimitOnly)
		appendHint("a task's /tmp holds at most %s together with its home: --memory gives it more, and "+useDrive,
			formatExactSize(size))
	}

	switch files := exit.OpenFiles; {
	case files.Hard == 0 || !mentions("too many open files"):
	case files.Soft < files.Hard:
		appendHint("a process of this task may have %d open files: ulimit -n %d in the task allows more",
			files.Soft, files.Hard)
	default:
		appendHint("a process of this task may have %d open files: that is the hard limit of its submitter, "+
			"or of dfs on this machine", files.Hard)
	}
}
