package cpu

import (
	"bytes"
	"fmt"
	"io"

	"dfs/osmodel/cpu/discipline"
	"dfs/osmodel/draw"
)

// Comparison is the same problem under every discipline.
type Comparison struct {
	Entries []Entry // in the order of discipline.Names, without Skipped
	Skipped []error // why the others cannot run it; each error names its discipline
}

// Entry is the schedule of one discipline.
type Entry struct {
	Name   discipline.Name
	Result Result
}

// Compare runs processes under every discipline with the same options. Each ignores the options of others. The quantum
// applies only to disciplines that need one: priority and cfs run with their defaults.
func Compare(processes []Process, opts Options) (c Comparison) {
	return CompareEach(func(discipline.Name) []Process { return processes }, opts)
}

// CompareEach is like Compare, with processes that depend on the discipline, because each reads priorities in its own
// way.
func CompareEach(processes func(discipline.Name) []Process, opts Options) (c Comparison) {
	return compare(func(n discipline.Name) (Result, error) {
		runOpts := opts
		runOpts.Name = n
		if n == discipline.Priority || n == discipline.CFS {
			runOpts.Quantum = 0
		}
		return Simulate(processes(n), runOpts)
	})
}

// CompareExactly is like Compare, but the quantum also applies to priority and cfs. So each entry equals the result of
// Simulate with opts and that discipline.
func CompareExactly(processes []Process, opts Options) Comparison {
	return CompareWith(processes, func(discipline.Name) Options { return opts })
}

// CompareWith runs processes under every discipline, each with its own options. It ignores their Name.
func CompareWith(processes []Process, optionsOf func(discipline.Name) Options) Comparison {
	return compare(func(n discipline.Name) (Result, error) {
		opts := optionsOf(n)
		opts.Name = n
		return Simulate(processes, opts)
	})
}

func compare(simulate func(discipline.Name) (Result, error)) (c Comparison) {
	for _, n := range discipline.Names {
		r, err := simulate(n)
		if err != nil {
			c.Skipped = append(c.Skipped, fmt.Errorf("%s: %w", n, err))
			continue
		}
		c.Entries = append(c.Entries, Entry{n, r})
	}
	return c
}

// Best returns the disciplines with the least mean waiting time, several if they tie, and that time.
func (c Comparison) Best() (names []discipline.Name, waiting float64) {
	for _, e := range c.Entries {
		switch w := e.Result.Mean.Waiting; {
		case len(names) == 0 || w < waiting:
			names = []discipline.Name{e.Name}
			waiting = w
		case w == waiting:
			names = append(names, e.Name)
		}
	}
	return names, waiting
}

// WriteTable writes a line for each discipline, with tabs between the cells.
func (c Comparison) WriteTable(w io.Writer) error {
	if _, err := fmt.Fprintln(w, "DISCIPLINE\tWAITING\tTURNAROUND\tRESPONSE\tTHROUGHPUT\tBUSY\tSWITCHES"); err != nil {
		return err
	}
	for _, e := range c.Entries {
		r := e.Result
		if _, err := fmt.Fprintf(w, "%s\t%.4g\t%.4g\t%.4g\t%.4g\t%.1f%%\t%d\n",
			e.Name, r.Mean.Waiting, r.Mean.Turnaround, r.Mean.Response,
			r.Throughput, 100*r.Utilisation, r.Switches); err != nil {
			return err
		}
	}
	return nil
}

// SVG draws a row for each CPU under each discipline, above one axis of time. It leaves out slices that are too short
// to be seen.
func (c Comparison) SVG(title string) *draw.Picture {
	cpus := c.cpuCount()
	bottom := float64(chartTop + rowHeight*len(c.Entries)*cpus)
	p := &draw.Picture{Width: chartLeft + chartWidth + 110, Height: bottom + 40}
	p.Text(chartLeft, 28, "start", 15, draw.Ink, title)
	if cpus == 0 {
		return p
	}

	p.Text(chartLeft+chartWidth+10, 42, "start", 11, draw.Faint, "mean waiting")
	start := c.Entries[0].Result.Gantt[0].Start
	end := int64(0)
	for _, e := range c.Entries {
		end = max(end, start+e.Result.Makespan)
	}
	x := func(t int64) float64 { return chartLeft + float64(t-start)/float64(max(end-start, 1))*chartWidth }
	rowByID := map[string]int{}
	for i, t := range c.Entries[0].Result.Processes {
		rowByID[t.ID] = i
	}

	for i, e := range c.Entries {
		y := float64(chartTop + rowHeight*i*cpus)
		p.Text(chartLeft-8, y+18, "end", 12, draw.Ink, string(e.Name))
		drawnUpTo := make([]float64, cpus)
		for _, s := range e.Result.Gantt {
			if x(s.End) >= drawnUpTo[s.CPU]+0.5 {
				drawnUpTo[s.CPU] = x(s.End)
				s.drawBox(p, x, y+float64(rowHeight*s.CPU), rowByID, true)
			}
		}
		p.Text(chartLeft+chartWidth+10, y+18, "start", 12, draw.Ink, fmt.Sprintf("%.4g", e.Result.Mean.Waiting))
	}

	drawAxis(p, []Span{{Start: start, End: end}}, c.Entries[0].Result.Decimals, x, bottom)
	return p
}

// cpuCount returns the number of CPUs in the charts, 0 if nothing ran.
func (c Comparison) cpuCount() (n int) {
	for _, e := range c.Entries {
		for _, s := range e.Result.Gantt {
			n = max(n, s.CPU+1)
		}
	}
	return n
}

// WriteRows draws a row of text for each CPU under each discipline. Each character is the mark of the process that has
// the CPU at that time, or a dot if the CPU is idle.
func (c Comparison) WriteRows(w io.Writer, width int, mark func(process int) byte) error {
	indexByID := map[string]int{}
	span := int64(1)
	for _, e := range c.Entries {
		span = max(span, e.Result.Makespan)
		for i, p := range e.Result.Processes {
			indexByID[p.ID] = i
		}
	}

	for _, e := range c.Entries {
		rows := make([][]byte, c.cpuCount())
		for i := range rows {
			rows[i] = bytes.Repeat([]byte("."), width)
		}
		for _, s := range e.Result.Gantt {
			column := func(t int64) int {
				return int(float64(t-e.Result.Gantt[0].Start) / float64(span) * float64(width))
			}
			for i := column(s.Start); s.Kind == Run && i < min(width, max(column(s.End), column(s.Start)+1)); i++ {
				rows[s.CPU][i] = mark(indexByID[s.ID])
			}
		}

		for i, r := range rows {
			name := string(e.Name)
			if i > 0 {
				name = ""
			}
			if _, err := fmt.Fprintf(w, "%-8s  %s\n", name, r); err != nil {
				return err
			}
		}
	}
	return nil
}
