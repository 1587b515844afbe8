package worker

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"dfs/sched/plane"
)

// The log would refuse a Finish op with larger notes every time.
func TestNotesAreCutToFitTheirOp(t *testing.T) {
	notes := limitNotes(slices.Repeat([]string{"x" + strings.Repeat("é", plane.NoteMax)}, plane.NotesMax+1))

	_, err := plane.Decode(plane.Encode(&plane.Finish{Ending: plane.Ending{Notes: notes}}))

	if err != nil || len(notes) != plane.NotesMax || !utf8.ValidString(notes[0]) {
		t.Errorf("%d notes, %v", len(notes), err)
	}
}
