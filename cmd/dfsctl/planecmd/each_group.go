package planecmd

import (
	"slices"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// optionBytesMax is room for the variables that a task gets after its inputs are grouped, such as its user and groups.
const optionBytesMax = 2 << 10

// groupInputs gives each task up to limit inputs. templates are the words in which placeholders would work. The command
// must already end with {}.
func (runner *taskPerInputRunner) groupInputs(limit int, templates []string) error {
	if limit == 0 {
		return cli.Hint(fault.New("run", fault.Invalid, "-n must be at least 1"), "the same command with -n 50")
	}
	if runner.syntax.lists > 1 {
		return cli.Hint(refusal("-n takes one list of inputs"), "the same command without -n")
	}
	if runner.syntax.has(anyPlaceholder, templates...) {
		return cli.Hint(fault.New("run", fault.Invalid, "-n appends the inputs, and allows no placeholder like {}"),
			`leave out one of the two, or place the inputs with a shell: sh -c 'cp "$@" backup/' sh`)
	}

	limit = min(limit, plane.WordsMax-len(runner.req.Command)+1)
	room := plane.ArgsMax - optionBytesMax
	for _, word := range slices.Concat(runner.req.Command, runner.req.Env) {
		room -= len(word)
	}

	runner.inputs = splitIntoGroups(slices.Concat(runner.inputs...), limit, room)
	runner.isGrouped = true
	return nil
}

// splitIntoGroups divides inputs into runs of at most limit words and room bytes. A longer input is a run of its own.
func splitIntoGroups(inputs []string, limit, room int) (groups [][]string) {
	used := 0
	for _, input := range inputs {
		size := len("./") + len(input) // see avoidFlag
		last := len(groups) - 1
		if last < 0 || len(groups[last]) >= limit || used+size > room {
			groups = append(groups, []string{input})
			used = size
			continue
		}
		groups[last] = append(groups[last], input)
		used += size
	}
	return groups
}
