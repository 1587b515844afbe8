package table

import (
	"fmt"
	"strings"
	"testing"
	"text/tabwriter"

	"dfs/net/testenv"
)

func TestNamesOfEqualWidthAreAligned(t *testing.T) {
	for _, name := range []string{"Jos\u00e9", "Jose\u0301", "写真", "👩\u200d💻ab", "\u1112\u1161\u11abab"} {
		if got, want := Align("NAME\tSIZE\n"+name+"\t1\n"), "NAME  SIZE\n"+name+"  1\n"; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestPlainTextIsAlignedAsByTabwriter(t *testing.T) {
	rng := testenv.PCG(t, 1, 2)
	for range 1000 {
		text := make([]byte, rng.IntN(60))
		for i := range text {
			text[i] = "abcd \t\t\n"[rng.IntN(8)]
		}

		var want strings.Builder
		w := tabwriter.NewWriter(&want, 0, 8, gap, ' ', 0)
		fmt.Fprintf(w, "%s\n", text)
		w.Flush()
		if Align(string(text)+"\n") != want.String() {
			t.Fatalf("%q becomes %q, want %q", text, Align(string(text)+"\n"), &want)
		}
	}
}
