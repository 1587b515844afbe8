package planecmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/sched/worker"
)

// printAttempt passes an attempt to p as outputViewer does, in pieces of this size. It writes text to both streams.
func printAttempt(t *testing.T, p *attemptPrinter, text string, size int, isLast bool) (wasRewound bool) {
	var pieces []worker.Piece
	for data := range slices.Chunk([]byte(text), size) {
		pieces = append(pieces,
			worker.Piece{Stream: worker.Stderr, Data: data}, worker.Piece{Stream: worker.Stdout, Data: data})
	}

	p.beginAttempt()
	for {
		differs, err := p.print(pieces)
		if err != nil || (differs && wasRewound) {
			t.Fatalf("%q: differs %v, %v", text, differs, err)
		}
		if !differs && !(isLast && p.isBehind()) {
			return wasRewound
		}
		p.rewind()
		wasRewound = true
	}
}

func TestPrinterSkipsOnlyRepeatedOutput(t *testing.T) {
	long := strings.Repeat("0123456789", 100)
	for _, tc := range []struct {
		attempts  []string
		want      string
		wantMixed bool
	}{
		{[]string{"abc", "abcdef"}, "abcdef", false},
		{[]string{"abc", "abc"}, "abc", false},
		{[]string{"", "xyz"}, "xyz", false},
		{[]string{"abcd", "x", "abcde", "abcdef"}, "abcdef", false},
		{[]string{long, long + "end"}, long + "end", false},
		{[]string{"abc", "xbcdef"}, "abcxbcdef", true},
		{[]string{"abc", "ab"}, "abcab", true},
		{[]string{"abc", ""}, "abc", true},
		{[]string{"abc", "wxyz", "wxyz!"}, "abcwxyz!", true},
	} {
		for size := 1; size < 5; size++ {
			var stdout, stderr strings.Builder
			c := &cobra.Command{}
			c.SetOut(&stdout)
			c.SetErr(&stderr)
			printer := newAttemptPrinter(c)

			isMixed := false
			for i, text := range tc.attempts {
				isMixed = printAttempt(t, printer, text, size+i*size, i == len(tc.attempts)-1) || isMixed
			}

			if stdout.String() != tc.want || isMixed != tc.wantMixed {
				t.Errorf("%q: printed %q, mixed %v; want %q, %v", tc.attempts, &stdout, isMixed, tc.want, tc.wantMixed)
			}
			if want := strings.Join(tc.attempts, ""); stderr.String() != want {
				t.Errorf("%q: standard error is %q, want %q", tc.attempts, &stderr, want)
			}
		}
	}
}
