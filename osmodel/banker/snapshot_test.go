package banker

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/osmodel/trace"
)

const textbookSnapshot = `A has 7
B has 2
C has 6
P0 holds B
P1 holds A 2
P1 wants A 2
P1 wants C 2
P2 holds A 3
P2 holds C 3
P3 holds A 2
P3 holds B
P3 holds C
P3 wants A
P4 holds C 2
P4 wants C 2
`

func mustReadSnapshot(t *testing.T, text string) Snapshot {
	t.Helper()
	s, err := ReadSnapshot(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The two examples of OSC, section 8.7.2, as a trace.
func TestSnapshotAnalysisMatchesTextbookExample(t *testing.T) {
	s := mustReadSnapshot(t, textbookSnapshot)
	if !slices.Equal(s.Available, digits("000")) || !slices.Equal(s.Resources, []string{"A", "B", "C"}) {
		t.Errorf("%+v", s)
	}
	if deadlocked, behind, finish := s.Analyse(); deadlocked != nil || behind != nil || len(finish) != 5 {
		t.Errorf("deadlocked %v, behind %v, finish %v", deadlocked, behind, finish)
	}

	deadlocked, behind, finish := mustReadSnapshot(t, textbookSnapshot+"P2 wants C\nP9 wants B 2\nP8 wants B").Analyse()
	if !slices.Equal(deadlocked, processIDs("P", 1, 4)) || !slices.Equal(behind, []string{"P9"}) ||
		!slices.Equal(finish, []string{"P0", "P8"}) {
		t.Errorf("deadlocked %v, behind %v, finish %v", deadlocked, behind, finish)
	}
}

func TestReadSnapshotRejectsMalformedInput(t *testing.T) {
	for _, text := range []string{"", "R has 2", "A holds", "R has x", "R has 1 2", "A eats R", "A holds R 2",
		"A holds R\nB holds R", "A wants R -1", "A wants R 1000000000000\nA wants R 1", "A", "A holds R 1 2"} {
		_, err := ReadSnapshot(strings.NewReader(text))
		var traceErr *trace.Error
		if !errors.As(err, &traceErr) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// Each process is in exactly one of the three lists, and the listed order of finishing is possible.
func TestAnalyseClassifiesEveryProcessOnce(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+500; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 9))
		text := "R0 has 4\nR1 has 3\n"
		free := []int{4, 3}
		for p := range 1 + rng.IntN(6) {
			for k := range 2 {
				held := rng.IntN(free[k] + 1)
				free[k] -= held
				text += fmt.Sprintf("P%d holds R%d %d\nP%d wants R%d %d\n", p, k, held, p, k, rng.IntN(4))
			}
		}

		snapshot := mustReadSnapshot(t, text)
		deadlocked, behind, finish := snapshot.Analyse()
		classified := slices.Sorted(slices.Values(slices.Concat(deadlocked, behind, finish)))
		var want []string
		work := slices.Clone(snapshot.Available)
		for _, h := range snapshot.Holders {
			want = append(want, h.ID)
		}

		for _, id := range finish {
			h := snapshot.Holders[slices.Index(want, id)]
			if !allAtMost(h.Request, work) {
				t.Fatalf("seed %d: %s cannot finish\n%s", runSeed, id, text)
			}
			addInto(work, h.Allocated)
		}

		for _, id := range slices.Concat(deadlocked, behind) {
			if h := snapshot.Holders[slices.Index(want, id)]; allAtMost(h.Request, work) {
				t.Fatalf("seed %d: %s could finish\n%s", runSeed, id, text)
			}
		}
		if !slices.Equal(classified, want) {
			t.Fatalf("seed %d: %v of %v\n%s", runSeed, classified, want, text)
		}
	}
}

func FuzzReadSnapshot(f *testing.F) {
	f.Add(textbookSnapshot)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := ReadSnapshot(strings.NewReader(text))
		if err != nil || len(s.Holders) > 100 {
			return
		}
		deadlocked, behind, finish := s.Analyse()
		if len(deadlocked)+len(behind)+len(finish) != len(s.Holders) {
			t.Fatalf("%v %v %v of %d", deadlocked, behind, finish, len(s.Holders))
		}
		if victims := Recover(s.Available, s.Holders); (len(victims) == 0) != (len(deadlocked) == 0) {
			t.Fatalf("%v of %v", victims, deadlocked)
		}
	})
}
