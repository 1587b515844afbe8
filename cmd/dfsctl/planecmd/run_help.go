package planecmd

import "dfs/cmd/internal/cli"

// runFlagGroups orders the flags of "dfsctl run" in its help.
var runFlagGroups = []cli.FlagGroup{
	{Title: "Program", Names: "name env runtime function args network no-sandbox sandbox confidential"},
	{Title: "Input and output", Names: "detach stdin terminal input out log"},
	{Title: "Limits", Names: "cpus gpus memory timeout cpu output grace claim"},
	{Title: "Scheduling", Names: "peer priority estimate after after-batch after-any"},
	{Title: "Retries and caching", Names: "retries at-most-once key cached"},
	{Title: "Batches", Names: "each array max-failures jobs max-args numbers dry-run"},
}

var runTopics = []cli.Topic{{
	Name:  "run-programs",
	Title: "interpreters, Slurm scripts, working directory",
	Text: `Put the flags of run before PROGRAM, and the program's own flags after --. run refuses a flag in between
if it could be meant for either. A module or compiled program larger than 60 KiB must be on the drive, and must not
change until the task starts.

A script without a #! line runs with python3, or with bash if its name ends in .sh, .bash, .slurm or .sbatch. A .star
file, or any script with --runtime starlark, runs as Starlark.

dfs obeys the #SBATCH lines of a Slurm script unless flags override them, and refuses lines that it cannot obey, such
as requests for several nodes. The script gets Slurm's variables and an srun for single-task steps, as does a
.slurm or .sbatch file without such lines.

--no-sandbox runs a command or script as an ordinary process of your user, on a machine with the setting task-sandbox
optional. A Slurm script runs that way by default if every machine that could take it admits you, and then inherits
PATH and other variables that select software. --sandbox keeps it in the sandbox.

If your current directory is on the drive, the task runs there. Otherwise it runs at its first --input, in $DFS_OUT,
or in a temporary directory. Without --data, it is submitted to the peer whose mount contains the current directory,
--input, --out or the program, checked in that order.

Files left in the temporary working directory or the task's private home are lost, so the task fails even if the
program exits with code 0. Hidden files, /tmp and ~/go/pkg do not count. With --out, --function, --cached or -t, the
task only gets a note.`,
}, {
	Name:  "run-failures",
	Title: "exit codes, cancellation, restarts",
	Text: `These exit codes come from dfs rather than the program:
    1  the program left files that are lost, or the peer cannot start the sandbox or interpreter
  124  the task exceeded --timeout
  125  "dfsctl run" failed, the task missed its standard input, or its output is incomplete or mixed
  126  the program cannot be started
  127  the peer has no such program
  130  the task was cancelled, or a task named by --after or --after-batch failed

Ctrl-C sends the program SIGTERM and gives it 10 seconds to exit; a second Ctrl-C kills it. Unless you use --detach,
the task is also cancelled when the terminal closes or nothing reads its output any more.

If a task's peer goes offline, the task restarts, and finds the files of its first attempt still in place. The program
should therefore overwrite its output, as ffmpeg -y does, and write into a new directory.

After a restart, a pipe or file still receives the standard output of a single attempt. If the new attempt prints
different output, that output follows in full and dfsctl exits with code 125. With --retries, output for a pipe or file
is buffered in $TMPDIR until the task ends, and only the last attempt's is delivered.

Without -i, the task's standard input is empty. If the task reads it while dfsctl has unread input, dfsctl exits with
code 125. Add </dev/null if that input is not meant for the task.`,
}, {
	Name:  "run-each",
	Title: "input lists and placeholders",
	Text: `--each runs one task per input, and prints each task's output when it ends. The inputs are the words after
:::, the lines of the file after ::::, or the lines of standard input; the output of find -print0 works too. With
several lists, it runs one task per combination. A list after :::+ or ::::+ is instead paired with the previous list,
and must have the same length.

These placeholders are replaced in the arguments, --input, --out and --log:
  {}    the input; with several lists, one argument per list
  {.}   the input without its extension
  {/}   the input's base name
  {//}  the input's directory
  {/.}  the base name without its extension
  {2}   the input from the second list; also {2.}, {2/}, {2//} and {2/.}
  {#}   the task's number

Without a placeholder, the inputs are appended as arguments. ${#} and ${1} are passed on unchanged. So are {%}, {= =},
a lone > or |, and {3} with fewer than three lists, but these cause a warning. Unlike in GNU parallel, blank lines are
not inputs, and a name such as .profile has no extension.

-n appends several inputs to each command, as far as the command line allows, which is much cheaper for short
commands. It cannot be combined with placeholders. If a task fails, all its inputs count as failed.

--each and --array finish with a summary, and print a command that repeats the failed tasks under the same numbers.
The summary groups equal failures, and shows the last lines of one task for each group.

--max-failures N cancels the waiting tasks of the batch once N tasks have failed and have no retries left. Running
tasks finish. This also works with --detach, and "dfsctl task retry --batch" resumes the batch.

To run a file with one shell command per line:
  dfsctl run --each -- bash -c 'eval "$1"' bash :::: commands.txt`,
}, {
	Name:  "run-json",
	Title: "the output of --json",
	Text: `With --json, the task's output goes to standard error, and standard output gets the document of "dfsctl
task info" when the task ends. With --array, a single document lists those of all tasks under "tasks".

With --each, an entry of that list has the fields input, id, state and exit_code, any notes from dfs, and restarted
after a second attempt. The field inputs holds one input from each of several lists, or the task's inputs with -n.
signal names the signal that killed the task, and replaced_files counts the files that it replaced in --out. The list
"failures" has the groups of equal failures, each with ending, ids and last_lines.
With --dry-run, an entry has the fields input, number, command, out and log.`,
}}
