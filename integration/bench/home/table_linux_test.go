package main

import (
	"strings"
	"testing"
)

func TestSummaryHasMediansOfHeadlines(t *testing.T) {
	results := newTable(benchmark{about: "idle"}, []string{"moosefs", "base", "dfs"})
	for _, flushes := range []float64{9e6, 336_960, 1} {
		results.add("dfs", []measurement{{"flushes", flushes, true}, {"packets", 7, false}, {"trips", 0.1549, true}})
	}
	results.add("base", []measurement{{"flushes", 5, true}})
	results.add("moosefs", []measurement{{"flushes", 0, true}})

	var got strings.Builder
	printSummary(&got, []*resultTable{results})

	const want = `
| | dfs | MooseFS |
|---|--:|--:|
| idle: flushes | 337,000 | 0 |
| the same: trips | 0.15 | |
`
	if got.String() != want {
		t.Errorf("got %s\nwant %s", &got, want)
	}
}
