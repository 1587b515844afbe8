package planecmd

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// flagsBySlurmOption has the flags of "dfsctl run" that match options of sbatch.
var flagsBySlurmOption = map[string]string{
	"--cpus-per-task": "--cpus", "-c": "--cpus",
	"--mem": "--memory", "--mem-per-cpu": "--memory",
	"--time": "--timeout", "-t": "--timeout",
	"--array": "--array", "-a": "--array",
	"--output": "--log", "-o": "--log", "--error": "--log", "-e": "--log",
	"--dependency": "--after or --after-batch", "-d": "--after or --after-batch",
	"--nodelist": "--peer", "-w": "--peer",
	"--licenses": "--claim", "-L": "--claim",
	"--nice": "--priority", "--priority": "--priority",
	"--export": "--env", "--no-requeue": "--at-most-once",
}

// slurmWarning returns a warning if the script of a task has #SBATCH lines. The script may also be named by a command
// line, as in "bash job.sh".
func slurmWarning(req *control.TaskAsk) string {
	name := req.Name
	script := req.Program
	if script == nil && len(req.Command) > 0 {
		name = req.Command[0]
		if shell := filepath.Base(name); (shell == "bash" || shell == "sh") && len(req.Command) > 1 {
			name = req.Command[1]
		}
		script = readHead(name, plane.ProgramMax)
	}

	options := slurmOptions(string(script))
	if len(options) == 0 {
		return ""
	}

	text := "warning: the #SBATCH lines of " + cli.Printable(name) + " are ignored"
	var matches []string
	for _, option := range options {
		if flag := flagsBySlurmOption[option]; flag == option {
			matches = append(matches, flag)
		} else if flag != "" {
			matches = append(matches, flag+" for "+option)
		}
	}
	if len(matches) == 0 {
		return text + "; dfsctl run --help lists the flags of a task"
	}
	return text + "; give dfsctl run " + strings.Join(matches, ", ")
}

// slurmOptions names the options in a script's #SBATCH lines. Like sbatch, it stops at the first command.
func slurmOptions(script string) (options []string) {
	for line := range strings.Lines(strings.TrimPrefix(script, "\ufeff")) {
		words := strings.Fields(line)
		if len(words) > 0 && !strings.HasPrefix(words[0], "#") {
			break
		}
		if len(words) == 0 || words[0] != "#SBATCH" {
			continue
		}

		for _, word := range words[1:] {
			if word[0] == '#' {
				break
			}
			name, _, _ := strings.Cut(word, "=")
			if len(name) > 2 && name[1] != '-' {
				name = name[:2] // as in -c4
			}
			if strings.HasPrefix(name, "-") && !slices.Contains(options, name) {
				options = append(options, name)
			}
		}
	}
	return options
}

// tinyMemoryWarning returns a warning if --memory was probably meant in megabytes, which are the default unit of Slurm.
func tinyMemoryWarning(req *control.TaskAsk) string {
	if req.Memory <= 0 || req.Memory >= 1<<20 {
		return ""
	}
	return fmt.Sprintf("warning: --memory gives the task only %d bytes; for megabytes, write a unit, as in 4000M",
		req.Memory)
}

// slurmFilePattern matches the job's number, index, name, node or user in the file name of sbatch --output.
var slurmFilePattern = regexp.MustCompile(`%\d*[AajJxNu]`)

// logNameWarning returns a warning if a part of --log will stay text, so that tasks share a file by mistake. The
// placeholders of --each must be gone.
func logNameWarning(name string, isArray bool) string {
	if isArray {
		name = strings.NewReplacer("{}", "1", "{#}", "1").Replace(name)
	}

	part := slurmFilePattern.FindString(name)
	if input, number := hasPlaceholders(name); input || number {
		part = "a placeholder"
	}
	if part == "" {
		return ""
	}
	return "warning: in --log, " + part + " stays text; write {} for the number of --array, or the input of --each"
}
