package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"dfs/osmodel/banker"
	"dfs/osmodel/draw"
	"dfs/osmodel/trace"
	"dfs/osmodel/waitfor"
)

// solveInstances detects deadlocks among resources with several instances.
func solveInstances(flags *pflag.FlagSet, text string) (*simulationOutput, error) {
	snapshot, err := banker.ReadSnapshot(strings.NewReader(text))
	if err != nil {
		return nil, err
	}

	for _, flagName := range []string{"dot", "chase", "prevent"} {
		if flags.Changed(flagName) {
			return nil, fmt.Errorf("--%s is for resources of one instance: with several a cycle alone proves nothing",
				flagName)
		}
	}

	lines, err := waitfor.Lines(strings.NewReader(text))
	if err != nil {
		return nil, err
	}

	doc, finishOrder := newInstancesResult(snapshot)
	return &simulationOutput{
		notes:       factNotes(lines),
		jsonDoc:     doc,
		writeText:   func(w io.Writer) { writeInstancesResult(w, doc, finishOrder) },
		writeChart:  func(w io.Writer) { writeInstancesTable(w, snapshot) },
		drawPicture: func() *draw.Picture { return instancesPicture(snapshot, doc, finishOrder) },
		inputTable:  func() *problemInputTable { return deadlockInputTable(lines) },
		addScenes:   func(anim *solutionAnimation) { addInstancesScenes(anim, lines, snapshot) },
		stepCount:   len(lines),
		writeStep: func(w io.Writer, i int) {
			fmt.Fprintln(w, lines[i])
			if s, err := snapshotAfter(lines, i); err == nil {
				doc, finish := newInstancesResult(s)
				writeInstancesTable(w, s)
				writeInstancesResult(w, doc, finish)
			}
		},
		question:       deadlockQuestion,
		expectedAnswer: cmp.Or(strings.Join(doc.Deadlocked, ","), "none"),
		checkAnswer:    expectNames(doc.Deadlocked),
	}, nil
}

// snapshotAfter returns the state after line i. Totals are known from the start. It fails while there is no process.
func snapshotAfter(lines []trace.Line, i int) (banker.Snapshot, error) {
	var part strings.Builder
	for k, l := range lines {
		if k <= i || l.Words[1] == "has" {
			fmt.Fprintln(&part, l)
		}
	}
	return banker.ReadSnapshot(strings.NewReader(part.String()))
}

// newInstancesResult analyses s. It also returns the order in which processes can finish.
func newInstancesResult(s banker.Snapshot) (deadlockResult, []string) {
	deadlocked, behind, finishOrder := s.Analyse()
	d := deadlockResult{
		Schema:        1,
		Deadlocked:    nonNil(deadlocked),
		BlockedBehind: nonNil(behind),
		Cycles:        [][]string{},
		Waits:         []waitEdge{},
		Victims:       nonNil(banker.Recover(s.Available, s.Holders)),
	}
	for _, h := range s.Holders {
		for k, want := range h.Request {
			if want <= s.Available[k] {
				continue
			}
			for _, other := range s.Holders {
				if other.Allocated[k] > 0 && other.ID != h.ID {
					d.Waits = append(d.Waits, waitEdge{h.ID, other.ID, s.Resources[k]})
				}
			}
		}
	}
	return d, finishOrder
}

func writeInstancesResult(w io.Writer, d deadlockResult, finishOrder []string) {
	if len(d.Deadlocked) == 0 {
		fmt.Fprintln(w, "no deadlock")
	} else {
		fmt.Fprintf(w, "deadlocked: %s\n", strings.Join(d.Deadlocked, ", "))
	}
	if len(d.BlockedBehind) > 0 {
		fmt.Fprintf(w, "hold nothing and wait for ever: %s\n", strings.Join(d.BlockedBehind, ", "))
	}
	if len(finishOrder) > 0 {
		fmt.Fprintf(w, "can finish: %s\n", strings.Join(finishOrder, ", "))
	}
	if len(d.Victims) > 0 {
		fmt.Fprintf(w, "to break it, end %s\n", strings.Join(d.Victims, ", "))
	}
}

// writeInstancesTable prints the matrices of the textbooks.
func writeInstancesTable(w io.Writer, s banker.Snapshot) {
	rows := [][]string{{"PROCESS", "ALLOCATED", "REQUEST"}}
	for _, h := range s.Holders {
		rows = append(rows, []string{h.ID, formatVector(h.Allocated), formatVector(h.Request)})
	}
	writeColumns(w, rows)
	fmt.Fprintf(w, "available: %s of %s (%s)\n", formatVector(s.Available), formatVector(s.Total),
		strings.Join(s.Resources, " "))
}

// instancesPicture draws the matrices and the order in which processes finish.
func instancesPicture(s banker.Snapshot, d deadlockResult, finishOrder []string) *draw.Picture {
	rows := [][]string{}
	var fills []string
	for _, h := range s.Holders[:min(len(s.Holders), 100)] {
		rows = append(rows, []string{h.ID, formatVector(h.Allocated), formatVector(h.Request)})
		fill := draw.Good
		if slices.Contains(d.Deadlocked, h.ID) {
			fill = draw.Alarm
		} else if slices.Contains(d.BlockedBehind, h.ID) {
			fill = draw.Behind
		}
		fills = append(fills, fill)
	}

	p, y := tablePicture(fmt.Sprintf("%s: total %s, available %s", strings.Join(s.Resources, " "),
		formatVector(s.Total), formatVector(s.Available)),
		[]string{"process", "allocated", "request"}, rows, fills)
	caption := fmt.Sprintf("%d deadlocked (red), %d wait behind them (orange), %d can finish (green)",
		len(d.Deadlocked), len(d.BlockedBehind), len(finishOrder))
	p.Text(40, y, "start", 12, draw.Ink, caption)
	p.Width = max(p.Width, 520)
	p.Height = y + 24
	return p
}
