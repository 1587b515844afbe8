package cpu

import (
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"

	"dfs/osmodel/trace"
)

// processForm is a table of processes, with the names that textbooks give its columns.
var processForm = trace.Form{Columns: []trace.Column{
	{
		Names: []string{"id", "pid", "process", "process id", "name", "job", "task"},
		Also: []string{"process name", "job id", "job name", "task id", "task name", "proc", "processes", "jobs",
			"tasks", "thread", "tid", "program", "prozess", "proceso", "processus", "processo", "p", "no", "s no",
			"number"},
		Corner: true,
	},
	{
		Names:   []string{"arrival", "arrival time", "arrives", "at"},
		Default: "0",
		Also: []string{"arrive", "arrived", "arrivals", "arriving", "arr", "submit", "submitted", "submission",
			"release", "ready", "entry", "ankunft", "ankunftszeit", "llegada", "arrivée", "chegada", "start"},
	},
	{
		Names: []string{"burst", "burst time", "cpu burst", "cpu time", "service time", "length"},
		Also: []string{"bt", "duration", "bursts", "cpu bursts", "burst length", "cpu burst length", "burst duration",
			"execution", "exec", "et", "run", "running", "processing", "job length", "job size", "required",
			"cpu required", "work", "need", "needed", "dauer", "rechenzeit", "laufzeit", "duración", "ráfaga", "durée",
			"duração", "time", "ticks"},
	},
	{
		Names:    []string{"priority", "prio", "nice", "tickets"},
		Optional: true,
		Also: []string{"pri", "pr", "priority level", "priorities", "niceness", "importance", "priorität", "prioridad",
			"priorité", "prioridade"},
	},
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
	t, err := readTable(r)
	if err != nil {
		return nil, nil, err
	}
	processes, err = parseProcesses(t.Lines, 0)
	return processes, t.Notes, err
}

// Problem is a trace whose times may have fractions.
type Problem struct {
	Processes []Process
	Decimals  Decimals // for Options
	Notes     []string // as from ReadTraceNotes
}

// ReadProblem is like ReadTrace. It also accepts times such as 0.4, and a unit behind the times if all have the same.
// The problem has at least minDecimals, for the sake of options such as the quantum.
func ReadProblem(r io.Reader, minDecimals Decimals) (Problem, error) {
	text, err := trace.Text(r)
	if err != nil {
		return Problem{}, err
	}
	p, err := readProblem(text, minDecimals)
	if err == nil {
		return p, nil
	}

	times := timeWithUnit.FindAllStringSubmatch(text, -1)
	for _, m := range times {
		if m[2] != times[0][2] {
			return p, trace.Errorf("%s and %s have different units: write all times in one", times[0][0], m[0])
		}
	}
	return readProblem(timeWithUnit.ReplaceAllString(text, "$1"), minDecimals)
}

var (
	timeWithUnit      = regexp.MustCompile(`\b(\d+)\p{Zs}?([mnuµ]?s|m?secs?|(?:milli)?seconds|min|minutes)\b`)
	fractionPattern   = regexp.MustCompile(`^(\d*)[.,](\d{1,6})$`)
	ambiguousThousand = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
)

func readProblem(text string, minDecimals Decimals) (Problem, error) {
	t, err := readTable(strings.NewReader(text))
	if err != nil {
		return Problem{}, err
	}
	p := Problem{Decimals: min(minDecimals, MaxDecimals), Notes: t.Notes}
	for _, l := range t.Lines {
		for _, word := range append(strings.Split(l.Word(2), ","), l.Word(1)) {
			_, places := cutFraction(word)
			p.Decimals = max(p.Decimals, Decimals(len(places)))
		}
	}
	p.Processes, err = parseProcesses(t.Lines, p.Decimals)
	return p, err
}

// cutFraction returns the whole part of a number, and its decimal places without final zeros. It leaves other words
// alone, and also 1.250, which has two meanings.
func cutFraction(word string) (whole, places string) {
	plain := word
	if f, err := strconv.ParseFloat(word, 64); err == nil && strings.ContainsAny(word, "eE") { // from a spreadsheet
		plain = strconv.FormatFloat(f, 'f', -1, 64)
	}
	m := fractionPattern.FindStringSubmatch(plain)
	if m == nil || ambiguousThousand.MatchString(word) {
		return word, ""
	}
	return "0" + m[1], strings.TrimRight(m[2], "0")
}

// parseTicks reads a time of at least minTicks ticks.
func (d Decimals) parseTicks(l trace.Line, word, columnName string, minTicks int64) (int64, error) {
	whole, places := cutFraction(word)
	value, notNumber := strconv.ParseFloat(strings.Replace(word, ",", ".", 1), 64)
	switch {
	case word != "" && !strings.ContainsAny(word, "0123456789"):
		return 0, l.Errorf("%s %q is not a number", columnName, word)
	case notNumber == nil && value <= 0 && minTicks > 0:
		return 0, l.Errorf("%s is %s: want a time above 0", columnName, word)
	case notNumber == nil && value < 0:
		return 0, l.Errorf("%s is %s, below 0", columnName, word)
	case ambiguousThousand.MatchString(word):
		return 0, l.Errorf("%s %q can be read in two ways: write it without separators, or as %[2]s0", columnName, word)
	case len(places) > int(d):
		return l.Number64(word, columnName, minTicks)
	case places != "":
		return l.Number64(whole+places+strings.Repeat("0", int(d)-len(places)), columnName, minTicks)
	}
	n, err := l.Number64(whole, columnName, minTicks)
	return n * int64(d.Unit()), err
}

func readTable(r io.Reader) (trace.Table, error) {
	t, err := processForm.ReadTable(r)
	for i, l := range t.Lines {
		if t.Header.Words != nil && len(l.Words) < 3 { // the error then names the empty cell
			t.Lines[i].Words = []string{l.Word(0), l.Word(1), ""}
		}
	}
	return t, err
}

func parseProcesses(lines []trace.Line, d Decimals) ([]Process, error) {
	if len(lines) == 0 {
		return nil, trace.Errorf("no process in it: a line is ID ARRIVAL BURST [PRIORITY]")
	}

	processes := make([]Process, 0, len(lines))
	seen := map[string]bool{}
	for _, l := range lines {
		p, err := parseProcess(l, d)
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

func parseProcess(l trace.Line, d Decimals) (p Process, err error) {
	if len(l.Words) < 3 || len(l.Words) > 4 {
		return p, l.Errorf("%d words, want ID ARRIVAL BURST [PRIORITY]", len(l.Words))
	}

	p.ID, err = l.Name(l.Words[0], "ID")
	if err != nil {
		return p, err
	}
	p.Arrival, err = d.parseTicks(l, l.Words[1], "ARRIVAL", 0)
	if err != nil {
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
		b, err := d.parseTicks(l, word, "BURST", 1)
		if err != nil {
			return p, err
		}
		p.Bursts = append(p.Bursts, b)
	}
	if len(p.Bursts)%2 == 0 {
		return p, l.Errorf("BURST %s ends with I/O: it goes CPU, I/O, CPU, and a fraction has a point", l.Words[2])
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
