package planecmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSummaryHasEachNoteOnceWithItsInputs(t *testing.T) {
	results := []batchTaskOutcome{
		{Input: "a", Notes: []string{"lost", "killed"}}, {Input: "clean"}, {ID: "7", Notes: []string{"lost"}},
		{Input: "b\n", Notes: []string{"x\x1b[2J is gone"}},
	}

	got := batchNotes(results)

	if want := []string{"a, task 7: lost", "a: killed", `"b\n": "x\x1b[2J" is gone`}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestSummaryOfManyNotesIsShort(t *testing.T) {
	var results []batchTaskOutcome
	for i := range 1000 {
		results = append(results, batchTaskOutcome{ID: fmt.Sprint(i), Notes: []string{"common", fmt.Sprint("own ", i)}})
	}

	got := batchNotes(results)

	if len(got) != batchNotesMax+1 || !strings.Contains(got[0], "and 980 more") ||
		!strings.HasPrefix(got[batchNotesMax], "and 981 more") {
		t.Errorf("%q", got)
	}
}
