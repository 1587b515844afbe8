package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// measurement is one result of a trial.
type measurement struct {
	Name     string
	Value    float64
	Headline bool // belongs in the summary
}

// resultTable collects the figures of one row.
type resultTable struct {
	row       benchmark
	systems   []string
	names     []string
	headlines []string                        // some of the names
	values    map[string]map[string][]float64 // by name and system, one for each round
}

func newTable(r benchmark, systems []string) *resultTable {
	return &resultTable{row: r, systems: systems, values: map[string]map[string][]float64{}}
}

func (t *resultTable) add(system string, figures []measurement) {
	for _, f := range figures {
		if t.values[f.Name] == nil {
			t.names = append(t.names, f.Name)
			t.values[f.Name] = map[string][]float64{}
			if f.Headline {
				t.headlines = append(t.headlines, f.Name)
			}
		}
		t.values[f.Name][system] = append(t.values[f.Name][system], f.Value)
	}
}

// print writes the median of each figure and its range. The first figure is also divided by that of the limit. The last
// columns divide the median of dfs by those of MooseFS and of the older version.
func (t *resultTable) print(to io.Writer) {
	w := tabwriter.NewWriter(to, 0, 0, 3, ' ', 0)
	defer w.Flush()

	rivals := slices.DeleteFunc(slices.Clone(t.systems), func(s string) bool { return s != "moosefs" && s != "base" })
	fmt.Fprintf(w, "\n%s: %s\t%s", t.row.name, t.row.about, strings.Join(t.systems, "\t"))
	for _, rival := range rivals {
		fmt.Fprint(w, "\tdfs/", rival)
	}
	fmt.Fprintln(w)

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
		for _, rival := range rivals {
			fmt.Fprint(w, "\t", ratioOfMedians(values["dfs"], values[rival]))
		}
		fmt.Fprintln(w)
	}

	for i, name := range t.names {
		line(name, t.values[name], 1)
		if limit := t.systems[0]; i == 0 && t.values[name][limit] != nil && (limit == "tcp" || limit == "ext4") {
			line("the same, to "+limit, t.values[name], median(t.values[name][limit]))
		}
	}
}

func ratioOfMedians(a, b []float64) string {
	if len(a) == 0 || len(b) == 0 || median(b) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", median(a)/median(b))
}

// printSummary writes the medians of the headlines as a table for docs/performance.md, which shows no older version.
func printSummary(to io.Writer, tables []*resultTable) {
	columns := []string{"dfs", "sshfs", "MooseFS", "Syncthing", "rsync", "restic", "rclone", "zip", "parallel", "ext4"}
	columns = slices.DeleteFunc(columns, func(name string) bool {
		name = strings.ToLower(name)
		return !slices.ContainsFunc(tables, func(t *resultTable) bool { return slices.Contains(t.systems, name) })
	})

	head := "\n| | " + strings.Join(columns, " | ") + " |\n|---|" + strings.Repeat("--:|", len(columns)) + "\n"
	for _, t := range tables {
		subject := t.row.about
		for _, name := range t.headlines {
			fmt.Fprintf(to, "%s| %s: %s |", head, subject, name)
			head = ""
			subject = "the same"
			for _, system := range columns {
				if v := t.values[name][strings.ToLower(system)]; len(v) > 0 {
					fmt.Fprint(to, " ", rounded(median(v)))
				}
				fmt.Fprint(to, " |")
			}
			fmt.Fprintln(to)
		}
	}
}

// rounded formats a figure with at most three digits and two decimals, and with commas between thousands.
func rounded(v float64) string {
	v, _ = strconv.ParseFloat(fmt.Sprintf("%.3g", v), 64)
	text := fmt.Sprintf("%.2f", v)
	for i := strings.Index(text, ".") - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
}

func mean(values []float64) (m float64) {
	for _, v := range values {
		m += v / float64(len(values))
	}
	return m
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
