package worker

import (
	"fmt"
	"strings"

	"dfs/sched/plane"
)

// NoteKeeper is a Process that takes notes of dfs about its attempt.
type NoteKeeper interface {
	// AddNote adds a line to the task's log, and to the Notes that Wait returns. It does not wait.
	AddNote(text string)
}

// note tells people something about a launched attempt: in its output, its log and its end. The caller does not hold
// the worker's mu.
func (w *Worker) note(a *localAttempt, text string) {
	w.mu.Lock()
	keeper, keepsNotes := a.proc.(NoteKeeper)
	output := a.outage.output
	w.mu.Unlock()

	if keepsNotes {
		keeper.AddNote(text)
	}
	fmt.Fprintf(output.Writer(Stderr), "dfs: note: %s\n", text)
}

// limitNotes returns as much of the notes as a Finish op may have.
func limitNotes(notes []string) (limited []string) {
	for _, note := range notes[:min(len(notes), plane.NotesMax)] {
		limited = append(limited, strings.ToValidUTF8(truncate(note, plane.NoteMax), ""))
	}
	return limited
}
