package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// figure is one result of a trial.
type figure struct {
	Name  string
	Value float64
}

// table collects the figures of one row.
type table struct {
	systems []string
	names   []string
	values  map[string]map[string][]float64 // by name and system, one for each round
}

func newTable(systems []string) *table {
	return &table{systems: slices.Clone(systems), values: map[string]map[string][]float64{}}
}

func (t *table) add(system string, figures []figure) {
	for _, f := range figures {
		if t.values[f.Name] == nil {
			t.names, t.values[f.Name] = append(t.names, f.Name), map[string][]float64{}
		}
		t.values[f.Name][system] = append(t.values[f.Name][system], f.Value)
	}
}

// print writes the median of each figure and its range. The first figure is also divided by that of the limit.
func (t *table) print(to io.Writer, title string) {
	w := tabwriter.NewWriter(to, 0, 0, 3, ' ', 0)
	defer w.Flush()
	fmt.Fprintf(w, "\n%s\t%s\n", title, strings.Join(t.systems, "\t"))
	line := func(label string, values map[string][]float64, unit float64) {
		fmt.Fprint(w, "  ", label)
		for _, system := range t.systems {
			switch v := values[system]; {
			case len(v) == 0:
				fmt.Fprint(w, "\t-")
			case slices.Min(v) == slices.Max(v):
				fmt.Fprintf(w, "\t%.4g", v[0]/unit)
			default:
				fmt.Fprintf(w, "\t%.4g (%.4g-%.4g)", median(v)/unit, slices.Min(v)/unit, slices.Max(v)/unit)
			}
		}
		fmt.Fprintln(w)
	}
	for i, name := range t.names {
		line(name, t.values[name], 1)
		if limit := t.systems[0]; i == 0 && (limit == "tcp" || limit == "ext4") {
			line("the same, to "+limit, t.values[name], median(t.values[name][limit]))
		}
	}
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
