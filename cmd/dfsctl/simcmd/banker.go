package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli/table"
	"dfs/osmodel/banker"
	"dfs/osmodel/draw"
)

func bankerSimulator() simulator {
	return simulator{
		kind:  "banker",
		short: "grant requests by the banker's algorithm",
		long: `Simulate the banker's algorithm, which grants a request only if the state stays safe.

The trace has these lines, with one number per resource type:
  total R1 R2 ...      or: available R1 R2 ...
  process ID max R1 ... allocated R1 ...
  request ID R1 ...
  release ID R1 ...
  exit ID

Put spaces between the numbers of a vector. If the numbers of a single resource could be vectors, like 753, write
"units" after the total: total 900 units.

A request beyond the claim is an error. A request for more than is available waits, and is checked again at every
release. An unsafe request is denied and changes nothing. A process whose claim exceeds the total is not admitted; if
it is part of the initial state, there is no verdict.`,
		addFlags: func(*pflag.FlagSet) {},
		solve:    solveBanker,
	}
}

type bankerResult struct {
	Schema    int          `json:"schema"`
	Steps     []bankerStep `json:"steps"`
	Safe      *bool        `json:"safe"` // null: there is no verdict
	Sequence  []string     `json:"safe_sequence"`
	Available []int64      `json:"available"`
	Waiting   []string     `json:"waiting"`
}

type bankerStep struct {
	Op       string   `json:"op"`
	Process  string   `json:"process"`
	Outcome  string   `json:"outcome"`
	Sequence []string `json:"safe_sequence"`
	Reason   string   `json:"reason,omitempty"`
	Woken    []string `json:"woken,omitempty"` // processes whose waiting requests this granted

	safe bool // true also if the sequence is empty because no process is left
}

func newBankerStep(s banker.Step) bankerStep {
	b := bankerStep{
		Op:       s.Op.Verb,
		Process:  s.Op.ID,
		Outcome:  s.Outcome.String(),
		Sequence: nonNil(s.Safe),
		Woken:    s.Woken,
		safe:     s.Safe != nil,
	}
	switch {
	case s.Err != nil:
		b.Outcome = "error"
		b.Reason = strings.TrimPrefix(s.Err.Error(), "banker: ")
	case s.Outcome == banker.Denied:
		b.Reason = "the state would be unsafe"
	case s.Outcome == banker.Waits:
		b.Reason = "not enough is available"
	}
	return b
}

// nonNil returns an empty list for nil, so that JSON has [] instead of null.
func nonNil(v []string) []string {
	if v == nil {
		return []string{}
	}
	return v
}

func solveBanker(_ *pflag.FlagSet, text string) (*simulationOutput, error) {
	problem, err := banker.ReadTrace(strings.NewReader(text))
	if err != nil {
		if facts, _ := banker.TableFacts(text); facts != nil {
			err = fmt.Errorf("%w; for a table of Allocation and Request, use dfsctl sim deadlock", err)
		}
		return nil, err
	}

	bank, err := banker.New(problem.Total)
	if err != nil {
		return nil, err
	}

	resources := banker.ResourceNames(text, len(problem.Total))
	if s := invalidStateSolution(problem, resources, text, bank.Clone()); s != nil {
		return s, nil
	}

	doc := bankerResult{Schema: 1, Steps: []bankerStep{}}
	var outcomes []string
	for _, op := range problem.Ops {
		s := bank.Do(op)
		if op.Verb == "process" && s.Err == nil {
			continue // it belongs to the problem; only a refused registration is a step
		}
		doc.Steps = append(doc.Steps, newBankerStep(s))
		outcomes = append(outcomes, newBankerStep(s).Outcome)
	}

	order, safe := bank.Safe()
	doc.Safe = &safe
	doc.Sequence = nonNil(order)
	doc.Available = bank.Available()
	doc.Waiting = []string{}
	for _, r := range bank.Waiting() {
		doc.Waiting = append(doc.Waiting, r.ID)
	}

	s := &simulationOutput{
		notes:       lookalikeNotes("processes", problem.Ops, func(op banker.Op) string { return op.ID }),
		jsonDoc:     doc,
		writeText:   func(w io.Writer) { writeBankerResult(w, doc) },
		writeChart:  func(w io.Writer) { writeBankerTable(w, bank) },
		drawPicture: func() *draw.Picture { return bankerPicture(bank, doc) },
		inputTable:  func() *problemInputTable { return bankerInputTable(problem, resources, text) },
		addScenes:   func(anim *solutionAnimation) { addBankerScenes(anim, problem, resources) },
		stepCount:   len(problem.Ops),
		writeStep: func(w io.Writer, i int) {
			b, err := banker.New(problem.Total)
			if err != nil {
				return
			}
			var last banker.Step
			for _, op := range problem.Ops[:i+1] {
				last = b.Do(op)
			}
			writeBankerStep(w, newBankerStep(last))
			writeBankerTable(w, b)
		},
		question: "What becomes of each request and release, in order: granted, waits, denied or error?\n" +
			"Answer with these words, separated by commas.",
		expectedAnswer: strings.Join(outcomes, ","),
		checkAnswer:    expectWords(outcomes),
	}

	if len(outcomes) == 0 {
		s.question = "Is the state safe? Answer with a safe sequence, separated by commas, or with: unsafe"
		s.expectedAnswer = strings.Join(order, ",")
		if !safe {
			s.expectedAnswer = "unsafe"
		}
		s.checkAnswer = func(answer string) bool {
			if !safe {
				return strings.EqualFold(strings.TrimSpace(answer), "unsafe")
			}
			return bank.Verify(splitAnswer(answer)) == nil
		}
	}
	return s, nil
}

func writeBankerStep(w io.Writer, s bankerStep) {
	fmt.Fprintf(w, "%s %s\t%s", s.Op, s.Process, s.Outcome)
	if s.Reason != "" {
		fmt.Fprintf(w, "\t%s", s.Reason)
	} else if len(s.Sequence) > 0 {
		fmt.Fprintf(w, "\tsafe by %s", strings.Join(s.Sequence, ", "))
	} else if !s.safe {
		fmt.Fprint(w, "\tunsafe")
	}
	if len(s.Woken) > 0 {
		fmt.Fprintf(w, "; now granted: %s", strings.Join(s.Woken, ", "))
	}
	fmt.Fprintln(w)
}

func writeBankerResult(w io.Writer, d bankerResult) {
	if *d.Safe {
		fmt.Fprintf(w, "safe%s: %s\n", d.refusedSuffix(),
			cmp.Or(strings.Join(d.Sequence, ", "), "nobody is registered"))
	} else {
		fmt.Fprintln(w, "unsafe: there is no order in which all can finish")
	}
	for _, s := range d.Steps {
		writeBankerStep(w, s)
	}
	fmt.Fprintf(w, "available %s\n", formatVector(d.Available))
	if len(d.Waiting) > 0 {
		fmt.Fprintf(w, "waiting %s\n", strings.Join(d.Waiting, ", "))
	}
}

func formatVector(v []int64) string { return strings.Trim(fmt.Sprint(v), "[]") }

// writeBankerTable prints the matrices of the textbooks.
func writeBankerTable(w io.Writer, b *banker.Bank) {
	rows := [][]string{{"PROCESS", "ALLOCATED", "MAX", "NEED"}}
	for _, p := range b.Processes() {
		rows = append(rows, []string{p.ID, formatVector(p.Allocated), formatVector(p.Max), formatVector(p.Need())})
	}
	writeColumns(w, rows)
	fmt.Fprintf(w, "available: %s\n", formatVector(b.Available()))
	for _, r := range b.Waiting() {
		fmt.Fprintf(w, "waiting: %s for %s\n", r.ID, formatVector(r.Want))
	}
}

// writeColumns prints rows with aligned cells.
func writeColumns(w io.Writer, rows [][]string) {
	var text strings.Builder
	for _, r := range rows {
		fmt.Fprintln(&text, strings.Join(r, "\t"))
	}
	fmt.Fprint(w, table.Align(text.String()))
}

// tablePicture draws a table whose first cells have the colours of fills. It returns the height for text below it.
func tablePicture(title string, head []string, rows [][]string, fills []string) (*draw.Picture, float64) {
	const left, top, height = 40, 60, 26
	columnWidth := 100.0
	for _, r := range rows {
		for _, cell := range r {
			columnWidth = max(columnWidth, float64(7*len(cell)+24))
		}
	}

	p := &draw.Picture{Width: max(left+float64(len(head))*columnWidth+60, float64(left+8*len(title)+20))}
	p.Text(left, 28, "start", 15, draw.Ink, title)
	for k, words := range head {
		p.Text(left+columnWidth*(float64(k)+0.5), top-8, "middle", 12, draw.Faint, words)
	}

	for i, r := range rows {
		for k, cell := range r {
			fill := "#ffffff"
			if k == 0 {
				fill = fills[i]
			}
			p.Box(left+columnWidth*float64(k), float64(top+height*i), columnWidth, height, fill, cell)
		}
	}

	y := float64(top + height*len(rows) + 30)
	p.Height = y + 24
	return p, y
}

// bankerPicture draws the table, the waiting requests, and the safe sequence as a chain.
func bankerPicture(b *banker.Bank, d bankerResult) *draw.Picture {
	const left = 40
	var rows [][]string
	var fills []string
	colours := map[string]int{}
	for i, process := range b.Processes() {
		colours[process.ID] = i
		if i < 100 {
			rows = append(rows, []string{process.ID, formatVector(process.Allocated), formatVector(process.Max),
				formatVector(process.Need())})
			fills = append(fills, draw.Colour(i))
		}
	}

	p, y := tablePicture(fmt.Sprintf("total %s, available %s", formatVector(b.Total()), formatVector(b.Available())),
		[]string{"process", "allocated", "max", "need"}, rows, fills)
	for i, r := range b.Waiting() {
		if i == 10 {
			p.Text(left, y, "start", 12, draw.Ink, fmt.Sprintf("and %d more wait", len(b.Waiting())-i))
			y += 22
			break
		}
		p.Text(left, y, "start", 12, draw.Ink, fmt.Sprintf("%s waits for %s", r.ID, formatVector(r.Want)))
		y += 22
	}
	p.Height = y + 24

	switch {
	case !*d.Safe:
		p.Text(left, y, "start", 14, draw.Alarm, "unsafe: there is no order in which all can finish")
		return p
	case len(d.Sequence) == 0:
		p.Text(left, y, "start", 12, draw.Ink, "nobody is registered")
		return p
	}

	p.Text(left, y, "start", 12, draw.Ink, "safe sequence"+d.refusedSuffix()+":")
	y += 36
	for i, id := range d.Sequence[:min(len(d.Sequence), 40)] {
		x := left + 24 + 70*float64(i)
		p.Width = max(p.Width, x+60)
		if i > 0 {
			p.Arrow(x-46, y, x-24, y, draw.Ink, 1.5)
		}
		p.Circle(x, y, 22, draw.Colour(colours[id]), id)
	}
	p.Height = y + 44
	return p
}
