package slurm

import (
	"strings"
	"testing"
)

func TestPatternIsFilledInSteps(t *testing.T) {
	for pattern, want := range map[Pattern]string{
		"%x-%j.out":      "50%j-128.out",
		"job%4j.out":     "job0128.out",
		"%99j":           "0000000128",
		"%A_%3a.%9x":     "128_007.50%j",
		"100%.log":       "100%.log",
		"%%j %%%j":       "%j %128",
		"%5%a.%N":        "%57.%N",
		Quote("%a/%%j%"): "%a/%%j%",
	} {
		filled := pattern.WithText(JobName, "50%j").WithNumber(Index, 7).WithSymbol(ArrayID, JobID)

		if got := filled.WithNumber(JobID, 128).Text(); got != want {
			t.Errorf("%q gives %q, want %q", pattern, got, want)
		}
	}
}

func TestPatternKnowsItsSymbols(t *testing.T) {
	if p := Pattern("%%j-%3a"); p.Has(JobID) || !p.Has(JobID, Index) || !p.Has() {
		t.Errorf("%q has only the index", p)
	}
	if p := Pattern("%%t 100%"); p.Has() || p.Check() != nil {
		t.Errorf("%q is only text", p)
	}
}

func FuzzFilledInTextStaysText(f *testing.F) {
	f.Add("%%%x%4j%", "j%a")
	f.Add("%1%x", "j")
	f.Fuzz(func(t *testing.T, pattern, name string) {
		p := Pattern(pattern)

		filled := p.WithText(JobName, name)

		for _, symbol := range []Symbol{JobID, Index, Node} {
			if filled.Has(symbol) != p.Has(symbol) {
				t.Errorf("%q with the name %q is %q", p, name, filled)
			}
		}
		if p.Has(JobName) && !strings.Contains(filled.Text(), name) {
			t.Errorf("%q lacks the name %q", filled.Text(), name)
		}
		if quoted := Quote(pattern); quoted.Has() || quoted.WithNumber(JobID, 1).Text() != pattern {
			t.Errorf("%q is quoted as %q", pattern, quoted)
		}
	})
}
