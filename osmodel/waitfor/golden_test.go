package waitfor

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// textbookGraph is the graph of Tanenbaum, Modern Operating Systems, deadlock detection with one resource of each type.
const textbookGraph = `
A holds R
A wants S
B wants T
C wants S
D holds U
D wants S
D wants T
E holds T
E wants V
F holds W
F wants S
G holds V
G wants U
`

func mustReadGraph(t *testing.T, text string) *Graph {
	t.Helper()
	g, err := ReadTrace(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestCycleDetectionMatchesTextbookExample(t *testing.T) {
	r := mustReadGraph(t, textbookGraph).Analyse()
	want := Report{[]string{"D", "E", "G"}, []string{"B"}, [][]string{{"D", "E", "G"}}}
	if !reflect.DeepEqual(r, want) {
		t.Errorf("%+v, want %+v", r, want)
	}
}

func formatProbes(probes []Probe) (text []string) {
	for _, p := range probes {
		text = append(text, fmt.Sprintf("(%s,%s,%s)", p.Initiator, p.From, p.To))
	}
	return text
}

// Source: Chandy, Misra and Haas, 1983.
func TestEdgeChasingFollowsChandyMisraHaas(t *testing.T) {
	sites := NewSites()
	sites.Wait("1", "2")
	sites.Wait("2", "3")
	sites.Wait("3", "1")
	sites.Chase("1")

	if got, want := formatProbes(sites.Run()), []string{"(1,1,2)", "(1,2,3)", "(1,3,1)"}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	if !slices.Equal(sites.Declared(), []string{"1"}) {
		t.Errorf("declared by %v", sites.Declared())
	}
	if cycle, confirmed := sites.Confirm("1"); !confirmed || !slices.Equal(cycle, []string{"1", "2", "3"}) {
		t.Errorf("%v %v", cycle, confirmed)
	}

	sites = NewSites() // P3 is not blocked
	sites.Wait("1", "2")
	sites.Wait("2", "3")
	sites.Chase("1")
	if got, want := formatProbes(sites.Run()), []string{"(1,1,2)", "(1,2,3)"}; !slices.Equal(got, want) ||
		len(sites.Declared()) != 0 {
		t.Errorf("%v, declared by %v", got, sites.Declared())
	}
}
