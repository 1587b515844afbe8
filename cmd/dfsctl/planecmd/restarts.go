package planecmd

import (
	"cmp"
	"fmt"
	"strings"

	"dfs/sched/control"
)

const restartedNamesMax = 20 // in a note

// hasRestarted reports whether a task has had more than one attempt. A reused result has the attempts of its source.
func hasRestarted(t control.TaskInfo) bool { return t.Attempt > 1 && t.Of == "" }

// restartNote names the tasks that have started again, by their inputs if they have some. A program may take the file
// of a lost attempt for finished work, and succeed.
func restartNote(results []batchTaskOutcome) string {
	var names []string
	for _, r := range results {
		if r.Restarted {
			names = append(names, cmp.Or(r.formatInputs(), "task "+r.ID))
		}
	}
	if len(names) == 0 {
		return ""
	}

	list := strings.Join(names[:min(len(names), restartedNamesMax)], ", ")
	if more := len(names) - restartedNamesMax; more > 0 {
		list += fmt.Sprintf(", and %d more (--json has all)", more)
	}
	return "started again: " + list + "; the files of a lost or failed attempt stay, so check these results"
}

// restartNoteForTasks is restartNote for tasks without inputs.
func restartNoteForTasks(tasks []control.TaskInfo) string {
	results := make([]batchTaskOutcome, len(tasks))
	for i, t := range tasks {
		results[i] = batchTaskOutcome{ID: t.ID, Restarted: hasRestarted(t)}
	}
	return restartNote(results)
}
