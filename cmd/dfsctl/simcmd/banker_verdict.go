package simcmd

import (
	"fmt"
	"io"
	"strings"

	"dfs/osmodel/banker"
	"dfs/osmodel/draw"
)

// invalidStateSolution returns the solution of a problem whose first state cannot exist, or nil if it can. Any verdict,
// also on a request, would be that of another problem. b is an empty bank, and is changed.
func invalidStateSolution(p banker.Problem, b *banker.Bank) *simulationOutput {
	doc := bankerResult{Schema: 1, Sequence: []string{}, Waiting: []string{}}
	var first animationScene
	for i := 0; i < len(p.Ops) && p.Ops[i].Verb == "process"; i++ {
		if s := b.Do(p.Ops[i]); s.Err != nil {
			doc.Steps = append(doc.Steps, newBankerStep(s))
			if first.Row == 0 {
				first = animationScene{Row: i + 2, Tone: toneBad,
					Text: fmt.Sprintf("no verdict: correct the row of %s: %s", s.Op.ID, doc.Steps[0].Reason)}
			}
		}
	}

	if doc.Steps == nil {
		return nil
	}

	doc.Available = b.Available()
	text := func(w io.Writer) {
		fmt.Fprintln(w, first.Text)
		for _, s := range doc.Steps[1:] {
			writeBankerStep(w, s)
		}
		fmt.Fprintf(w, "total %s\n", formatVector(p.Total))
	}

	return &simulationOutput{
		doc:   doc,
		text:  text,
		chart: func(io.Writer) {},
		picture: func() *draw.Picture {
			picture, _ := tablePicture(first.Text, nil, nil, nil)
			return picture
		},
		sheet:    func() *problemInputTable { return bankerInputTable(p) },
		scenes:   func(anim *solutionAnimation) { anim.add(first) },
		steps:    1,
		step:     func(w io.Writer, _ int) { text(w) },
		question: "Is the state safe, unsafe, or an error?",
		expected: "error",
		check:    expectWords([]string{"error"}),
	}
}

// refusedSuffix names the later processes that the bank has refused, since the verdict leaves them out.
func (r bankerResult) refusedSuffix() string {
	var refused []string
	for _, s := range r.Steps {
		if s.Op == "process" {
			refused = append(refused, s.Process)
		}
	}
	if refused == nil {
		return ""
	}
	return " (not admitted: " + strings.Join(refused, ", ") + ")"
}
