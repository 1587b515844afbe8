package planecmd

import "testing"

func TestProgramMentionsAFlagOnlyAsAWholeWord(t *testing.T) {
	for program, want := range map[string]bool{
		`add_argument("-i")`: true,
		"usage: job [-i]":    true,
		"-i":                 true,
		"# a built-in":       false,
		"pip --index-url":    false,
		"find -iname":        false,
	} {
		if got := mentionsFlag([]byte(program), "-i"); got != want {
			t.Errorf("%s: got %v, want %v", program, got, want)
		}
	}
}
