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
	"--mem":  "--memory",
	"--time": "--timeout", "-t": "--timeout",
	"--array": "--array", "-a": "--array",
	"--output": "--log", "-o": "--log", "--error": "--log", "-e": "--log",
	"--dependency": "--after or --after-batch", "-d": "--after or --after-batch",
	"--nodelist": "--peer", "-w": "--peer",
	"--job-name": "--name", "-J": "--name",
	"--licenses": "--claim", "-L": "--claim",
	"--priority": "--priority",
	"--export":   "--env", "--no-requeue": "--at-most-once",
}

const (
	slurmIndexVariable = "SLURM_ARRAY_TASK_ID"
	slurmCPUsVariable  = "SLURM_CPUS_PER_TASK"
)

var sbatchLine = regexp.MustCompile(`(?m)^\x{feff}?\s*#SBATCH\s`)

// adaptSlurmScript gives a script with #SBATCH lines the variables of Slurm that the flags in req determine. It returns
// a warning about the rest, or "" for any other program.
func adaptSlurmScript(req *control.TaskAsk) (warning string) {
	name, script := scriptOf(req)
	if !sbatchLine.MatchString(script) {
		return ""
	}

	if req.CPUs > 0 { // it comes first, so that --env overrules it
		req.Env = slices.Concat([]string{fmt.Sprint(slurmCPUsVariable, "=", req.CPUs)}, req.Env)
	}
	if req.Array != nil {
		req.Array.Slurm = true
	}

	options := slurmOptions(script)
	if len(options) == 0 { // sbatch would ignore the lines too, and they may belong to a script that this one writes
		return ""
	}

	warning = "warning: the #SBATCH lines of " + cli.Printable(name) + " are ignored; " + slurmFlagAdvice(options)
	if unset := unsetSlurmVariables(script, req); len(unset) > 0 {
		warning += "\nwarning: " + cli.Printable(name) + " uses variables that the task does not get: " +
			strings.Join(unset, ", ")
	}
	return warning
}

// launcherName matches the commands that start a later word of their command line: the interpreters of scripts whose
// comments begin with #, and wrappers.
var launcherName = regexp.MustCompile(
	`^((ba|da|k|z|t?c)?sh|python[\d.]*|Rscript|perl|julia|env|timeout|time|nice|nohup|stdbuf)$`)

// scriptOf returns the program of a task, or else the beginning of the file that its command line starts, as in
// "timeout 1h bash -e job.sh".
func scriptOf(req *control.TaskAsk) (name, text string) {
	if req.Program != nil {
		return req.Name, string(req.Program)
	}

	for i, word := range req.Command {
		if word == "-c" { // the script is in the command line
			break
		}
		if launcherName.MatchString(filepath.Base(word)) {
			continue
		}
		if head := readHead(word, plane.ProgramMax); head != nil {
			return word, string(head)
		}
		if i == 0 { // the other words are mere arguments
			break
		}
	}
	return "", ""
}

var slurmVariable = regexp.MustCompile(`\bSLURM_\w+`)

// unsetSlurmVariables names the variables of Slurm that a script has outside its comment lines, and that req lacks.
func unsetSlurmVariables(script string, req *control.TaskAsk) (unset []string) {
	isHandled := map[string]bool{slurmIndexVariable: req.Array != nil}
	for _, v := range req.Env {
		name, _, _ := strings.Cut(v, "=")
		isHandled[name] = true
	}

	conditions := map[string]string{slurmIndexVariable: " (needs --array)", slurmCPUsVariable: " (needs --cpus)"}
	for line := range strings.Lines(script) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		for _, name := range slurmVariable.FindAllString(line, -1) {
			if !isHandled[name] {
				unset = append(unset, name+conditions[name])
			}
			isHandled[name] = true
		}
	}
	return unset
}

// slurmFlagAdvice names the flags that replace options of sbatch.
func slurmFlagAdvice(options []string) string {
	var matches []string
	for _, option := range options {
		if flag := flagsBySlurmOption[option]; flag == option {
			matches = append(matches, flag)
		} else if flag != "" {
			matches = append(matches, flag+" for "+option)
		}
	}
	if len(matches) == 0 {
		return "dfsctl run --help lists the flags of a task"
	}
	return "give dfsctl run " + strings.Join(matches, ", ")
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
