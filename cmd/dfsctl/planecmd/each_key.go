package planecmd

import (
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

// checkEarlierBatch returns an error unless the tasks that were submitted with the same --key have the present inputs.
// Otherwise their results would be reported for inputs that never ran.
func (runner *taskPerInputRunner) checkEarlierBatch(client *control.Client, ids []string) error {
	var batch control.Siblings
	if err := client.Ask(runner.cmd.Context(), "task/siblings", control.TaskName{ID: ids[0]}, &batch); err != nil {
		return addPlaneHint(err)
	}

	isSame := len(ids) == len(runner.inputs) && len(batch.Tasks) == len(ids)
	for i := 0; isSame && i < len(ids); i++ {
		want := runner.nameOf(i)
		if runner.isGrouped { // such a task is known by its command line
			want = strings.Join(runner.expand(runner.req.Command, i), " ")
		}
		isSame = string(batch.Tasks[i].Input) == want
	}
	if isSame {
		return nil
	}
	return cli.Hint(refusal("this --key was used for other inputs, so nothing is submitted"),
		"choose another key, or see those tasks: dfsctl task wait --batch %s", ids[0])
}
