package cpu

import (
	"io"
	"math"
	"strings"

	"dfs/osmodel/trace"
)

// form is a table of processes, with the names that textbooks give its columns.
var form = trace.Form{Columns: []trace.Column{
	{Names: []string{"id", "pid", "process", "process id", "name", "job", "task"},
		Also: []string{"process name", "job id", "job name", "task id", "task name", "proc", "processes", "jobs",
			"tasks", "thread", "tid", "program", "prozess", "proceso", "processus", "processo", "p", "no", "s no",
			"number"}},
	{Names: []string{"arrival", "arrival time", "arrives", "at"}, Default: "0",
		Also: []string{"arrive", "arrived", "arrivals", "arriving", "arr", "submit", "submitted", "submission",
			"release", "ready", "entry", "ankunft", "ankunftszeit", "llegada", "arrivée", "chegada", "start"}},
	{Names: []string{"burst", "burst time", "cpu burst", "cpu time", "service time", "length"},
		Also: []string{"bt", "duration", "bursts", "cpu bursts", "burst length", "burst duration", "execution", "exec",
			"et", "run", "running", "processing", "job length", "job size", "required", "cpu required", "work",
			"need", "needed", "dauer", "rechenzeit", "laufzeit", "duración", "ráfaga", "durée", "duração",
			"time", "ticks"}},
	{Names: []string{"priority", "prio", "nice", "tickets"}, Optional: true,
		Also: []string{"pri", "pr", "priority level", "priorities", "niceness", "importance", "priorität", "prioridad",
			"priorité", "prioridade"}},
}}

// ReadTrace reads processes, one a line, with or without a header:
//
//	ID ARRIVAL BURST [PRIORITY]
//
// BURST is the number of ticks that the process needs the CPU. A process with I/O has several numbers, joined by
// commas: CPU, I/O, CPU and so on, as in 3,10,2. Below a header without ARRIVAL, all arrive at 0. Mistakes in the trace
// are errors of type *trace.Error.
func ReadTrace(r io.Reader) ([]Process, error) {
	processes, _, err := ReadTraceNotes(r)
	return processes, err
}

// ReadTraceNotes is like ReadTrace, and also returns the guesses about a header that the user should know of.
func ReadTraceNotes(r io.Reader) (processes []Process, notes []string, err error) {
	t, err := form.ReadTable(r)
	if err != nil {
		return nil, nil, err
	}
	for i, l := range t.Lines {
		if t.Header.Words != nil && len(l.Words) < 3 { // the error then names the empty cell
			t.Lines[i].Words = []string{l.Word(0), l.Word(1), ""}
		}
	}
	processes, err = processesOf(t.Lines)
	return processes, t.Notes, err
}

func processesOf(lines []trace.Line) ([]Process, error) {
	if len(lines) == 0 {
		return nil, trace.Errorf("no process in it: a line is ID ARRIVAL BURST [PRIORITY]")
	}
	processes := make([]Process, 0, len(lines))
	seen := map[string]bool{}
	for _, l := range lines {
		p, err := process(l)
		if err != nil {
			return nil, err
		}
		if seen[p.ID] {
			return nil, l.Errorf("process %s is there already", p.ID)
		}
		seen[p.ID] = true
		processes = append(processes, p)
	}
	return processes, nil
}

func process(l trace.Line) (p Process, err error) {
	if len(l.Words) < 3 || len(l.Words) > 4 {
		return p, l.Errorf("%d words, want ID ARRIVAL BURST [PRIORITY]", len(l.Words))
	}
	if p.ID, err = l.Name(l.Words[0], "ID"); err != nil {
		return p, err
	}
	if p.Arrival, err = l.Number64(l.Words[1], "ARRIVAL", 0); err != nil {
		return p, err
	}
	bursts := strings.Split(l.Words[2], ",")
	if strings.Count(bursts[0], " ") > 1 {
		return p, l.Errorf("BURST %q can be one number or several: write it without spaces, or with commas", bursts[0])
	}
	if trace.Decimal(l.Words[2]) { // 24,0 is no list: it would end with I/O that takes no time
		bursts = []string{l.Words[2]}
	}
	for _, word := range bursts {
		b, err := l.Number64(word, "BURST", 1)
		if err != nil {
			return p, err
		}
		p.Bursts = append(p.Bursts, b)
	}
	if len(p.Bursts)%2 == 0 {
		return p, l.Errorf("BURST %s ends with I/O: it goes CPU, I/O, CPU", l.Words[2])
	}
	if len(l.Words) == 4 {
		n, err := l.Number64(l.Words[3], "PRIORITY", math.MinInt32)
		if err != nil {
			return p, err
		}
		if n > math.MaxInt32 {
			return p, l.Errorf("PRIORITY is %d, above %d", n, math.MaxInt32)
		}
		p.Priority = int(n)
	}
	return p, nil
}
