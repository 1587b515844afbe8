package planecmd

import (
	"cmp"
	"fmt"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

const (
	namesInNoteMax = 20
	batchNotesMax  = 20 // different notes in a summary
)

// hasRestarted reports whether a task has had more than one attempt. A reused result has the attempts of its source.
func hasRestarted(t control.TaskInfo) bool { return t.Attempt > 1 && t.Of == "" }

// restartNote names the tasks that have started again, by their inputs if they have some. A program may take the file
// of a lost attempt for finished work, and succeed.
func restartNote(results []batchTaskOutcome) string {
	var names []string
	for _, r := range results {
		if r.Restarted {
			names = append(names, r.nameInNote())
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "started again: " + joinNames(names) + "; the files of a lost or failed attempt stay, so check these results"
}

// batchNotes returns each note of the tasks once, after the names of the tasks that have it.
func batchNotes(results []batchTaskOutcome) (lines []string) {
	var notes []string
	namesByNote := map[string][]string{}
	for _, r := range results {
		for _, note := range r.Notes {
			if namesByNote[note] == nil {
				notes = append(notes, note)
			}
			namesByNote[note] = append(namesByNote[note], r.nameInNote())
		}
	}

	for _, note := range notes[:min(len(notes), batchNotesMax)] {
		lines = append(lines, joinNames(namesByNote[note])+": "+cli.PrintableText(note))
	}
	if more := len(notes) - batchNotesMax; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more (--json has all)", more))
	}
	return lines
}

func (o *batchTaskOutcome) nameInNote() string { return cmp.Or(o.formatInputs(), "task "+o.ID) }

func joinNames(names []string) string {
	list := strings.Join(names[:min(len(names), namesInNoteMax)], ", ")
	if more := len(names) - namesInNoteMax; more > 0 {
		list += fmt.Sprintf(", and %d more (--json has all)", more)
	}
	return list
}

// outcomesOf returns the facts for the notes about tasks without inputs.
func outcomesOf(tasks ...control.TaskInfo) []batchTaskOutcome {
	results := make([]batchTaskOutcome, len(tasks))
	for i, t := range tasks {
		results[i] = batchTaskOutcome{ID: t.ID, Restarted: hasRestarted(t), Notes: t.Notes}
	}
	return results
}
