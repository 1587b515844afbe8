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
func invalidStateSolution(p banker.Problem, resources []string, traceText string, b *banker.Bank) *simulationOutput {
	doc := bankerResult{Schema: 1, Sequence: []string{}, Waiting: []string{}}
	var errorScene animationScene
	for i := 0; i < len(p.Ops) && p.Ops[i].Verb == "process"; i++ {
		if s := b.Do(p.Ops[i]); s.Err != nil {
			doc.Steps = append(doc.Steps, newBankerStep(s))
			if errorScene.Row == 0 {
				errorScene = animationScene{
					Row:  i + 2,
					Tone: toneBad,
					Text: fmt.Sprintf("no verdict: correct the row of %s: %s", s.Op.ID, doc.Steps[0].Reason),
				}
			}
		}
	}

	if doc.Steps == nil {
		return nil
	}

	doc.Available = b.Available()
	text := func(w io.Writer) {
		fmt.Fprintln(w, errorScene.Text)
		for _, s := range doc.Steps[1:] {
			writeBankerStep(w, s)
		}
		fmt.Fprintf(w, "total %s\n", formatVector(p.Total))
	}

	return &simulationOutput{
		jsonDoc:    doc,
		writeText:  text,
		writeChart: func(io.Writer) {},
		drawPicture: func() *draw.Picture {
			picture, _ := tablePicture(errorScene.Text, nil, nil, nil)
			return picture
		},
		inputTable:     func() *problemInputTable { return bankerInputTable(p, resources, traceText) },
		addScenes:      func(anim *solutionAnimation) { anim.add(errorScene) },
		stepCount:      1,
		writeStep:      func(w io.Writer, _ int) { text(w) },
		question:       "Is the state safe, unsafe, or an error?",
		expectedAnswer: "error",
		checkAnswer:    expectWords([]string{"error"}),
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
