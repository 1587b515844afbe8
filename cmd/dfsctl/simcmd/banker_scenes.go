package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"dfs/osmodel/banker"
)

// bankerInputTable returns p as a table. Its header has the names of the resources, so that they outlast an edit.
// Its first row has the total, or the available units if the problem's text gives those.
func bankerInputTable(p banker.Problem, resources []string, text string) *problemInputTable {
	allocation := "allocation"
	if resources != nil {
		allocation += " (" + strings.Join(resources, " ") + ")"
	}

	s := &problemInputTable{
		Columns: []problemInputColumn{
			{Name: "op", Choices: []string{"total", "available", "process", "request", "release", "exit"}},
			{Name: "process", For: []string{"process", "request", "release", "exit"}, Unique: true},
			{Name: allocation, For: []string{"process"}}, {Name: "max", For: []string{"process"}},
			{Name: "amount", For: []string{"total", "available", "request", "release"}},
		},
		Rows: [][]string{{"total", "", "", "", formatSupply(p.Total)}},
	}
	if available := banker.GivenAvailable(text, p); available != nil {
		s.Rows[0] = []string{"available", "", "", "", formatSupply(available)}
	}
	for _, op := range p.Ops {
		s.Rows = append(s.Rows, []string{op.Verb, op.ID, formatVector(op.Allocated), formatVector(op.Max),
			formatVector(op.Amount)})
	}
	return s
}

// formatSupply writes the total or available units. The word after a single number says that it is no packed vector.
func formatSupply(v []int64) string {
	switch {
	case len(v) > 1:
		return formatVector(v)
	case v[0] == 1:
		return "1 unit"
	}
	return formatVector(v) + " units"
}

// addBankerScenes draws the first state and each operation. The first state, and the state that a request would make,
// go through the safety algorithm one process at a time.
func addBankerScenes(anim *solutionAnimation, p banker.Problem, resources []string) {
	anim.resourceNames = resources
	bank, err := banker.New(p.Total)
	if err != nil || anim.exceedsItemLimit(len(p.Total), "types of resources") {
		return
	}

	initialOps := 0
	for initialOps < len(p.Ops) && p.Ops[initialOps].Verb == "process" && bank.Do(p.Ops[initialOps]).Err == nil {
		initialOps++
		if anim.exceedsItemLimit(initialOps, "processes") {
			return
		}
	}

	verdict := addSafetyScenes(anim, bank, "the state at the start: is it safe?", 0)
	anim.add(verdict)

	for i := initialOps; i < len(p.Ops) && !anim.full &&
		!anim.exceedsItemLimit(len(bank.Processes()), "processes"); i++ {
		op := p.Ops[i]
		row := i + 2

		// The copy is made before the operation, because a denied request leaves no trace in the bank.
		tentativeBank := bank.Pretend(op.ID, op.Amount)
		step := bank.Do(op)
		if op.Verb == "request" && (step.Outcome == banker.Granted || step.Outcome == banker.Denied) {
			text := fmt.Sprintf("%s requests %s: pretend to grant it, and check the state", op.ID,
				formatVector(op.Amount))
			if verdict := addSafetyScenes(anim, tentativeBank, text, row); step.Outcome == banker.Denied {
				anim.add(verdict)
			}
		}

		s := bankScene(anim, bank, nil)
		s.Text = asOneLine(func(w io.Writer) { writeBankerStep(w, newBankerStep(step)) })
		s.Row = row
		s.Tone = cmp.Or(toneIf(step.Outcome == banker.Granted, toneGood),
			toneIf(step.Outcome == banker.Waits, toneWarn), toneBad)
		anim.add(s)
	}
}

// safeSequenceStep is a process that can finish, and the free units after it.
type safeSequenceStep struct {
	id   string
	work []int64
}

// addSafetyScenes adds a scene with text, and one for each process that can finish. It returns the scene of the
// verdict. row is that of the request which is checked, or 0.
func addSafetyScenes(anim *solutionAnimation, b *banker.Bank, text string, row int) animationScene {
	sequence := []safeSequenceStep{}
	currentScene := func(text string) animationScene {
		s := bankScene(anim, b, sequence)
		s.Text = text
		s.Row = row
		if row > 0 {
			s.Figures = "This is the state as if the request were granted."
		}
		return s
	}
	add := func(text string) { anim.add(currentScene(text)) }
	add(text)

	processes := b.Processes()
	work := b.Available()
	var order []string
	safe := b.Check(func(id string, after []int64) {
		p := processes[slices.IndexFunc(processes, func(p banker.Process) bool { return p.ID == id })]
		sequence = append(sequence, safeSequenceStep{id, slices.Clone(after)})
		order = append(order, id)
		add(fmt.Sprintf("%s can finish: its need %s fits into work %s, and it gives back %s", id,
			formatVector(p.Need()),
			formatVector(work), formatVector(p.Allocated)))
		work = slices.Clone(after)
	})

	s := currentScene("safe: all can finish, in the order " + joinWithCommas(order))
	s.Tone = toneGood
	switch {
	case len(processes) == 0:
		s.Text = "safe: nobody is registered"
	case !safe:
		s.Text = "unsafe: no other need fits into work " + formatVector(work)
		s.Tone = toneBad
		for i, p := range processes {
			s.Grid.Rows[i][3].Tone = toneIf(!slices.Contains(order, p.ID), toneBad)
		}
	}
	return s
}

// bankScene draws the matrices, and who has the units of each type. sequence is nil outside of the safety algorithm.
func bankScene(anim *solutionAnimation, b *banker.Bank, sequence []safeSequenceStep) animationScene {
	s := animationScene{Grid: &sceneGrid{
		Heads: []string{"process", "allocation", "max", "need", "work after it"},
		Rows:  [][]sceneLabel{},
	}}
	var ids []string
	var held [][]int64
	for _, p := range b.Processes() {
		ids = append(ids, p.ID)
		held = append(held, p.Allocated)
		s.Grid.Rows = append(s.Grid.Rows, []sceneLabel{anim.colouredLabel(p.ID), {Text: formatVector(p.Allocated)},
			{Text: formatVector(p.Max)}, {Text: formatVector(p.Need())}, workAfterLabel(sequence, p.ID)})
	}

	types := slices.Clone(anim.resourceNames)
	for k := len(types); k < len(b.Total()); k++ {
		types = append(types, fmt.Sprintf("R%d", k+1))
	}
	s.Lanes = unitLanes(anim, types, b.Total(), ids, held, sequence)

	waiting := anim.newQueue("waiting")
	for _, r := range b.Waiting() {
		m := anim.colouredLabel(r.ID)
		m.Note = "for " + formatVector(r.Want)
		waiting.Items = append(waiting.Items, m)
	}
	s.Queues = append(workQueues(anim, b.Available(), sequence), waiting)
	return s
}

// workAfterLabel returns the work after the turn of a process, if it has had one.
func workAfterLabel(sequence []safeSequenceStep, id string) sceneLabel {
	i := slices.IndexFunc(sequence, func(t safeSequenceStep) bool { return t.id == id })
	switch {
	case i < 0:
		return sceneLabel{}
	case i == len(sequence)-1:
		return sceneLabel{Text: formatVector(sequence[i].work), Tone: toneChanged}
	}
	return sceneLabel{Text: formatVector(sequence[i].work), Tone: toneGood}
}

// workQueues shows what is available, and the processes that have had their turn.
func workQueues(anim *solutionAnimation, available []int64, sequence []safeSequenceStep) []sceneQueue {
	work := anim.newQueue("work")
	finished := anim.newQueue("can finish")
	if sequence != nil {
		work.Items = []sceneLabel{{Text: formatVector(available)}}
	}
	for _, t := range sequence {
		work.Items[0] = sceneLabel{Text: formatVector(t.work), Tone: toneChanged}
		finished.Items = append(finished.Items, anim.colouredLabel(t.id))
	}
	return []sceneQueue{{"available", []sceneLabel{{Text: formatVector(available)}}}, work, finished}
}

// unitLanes draws the units of each type of resource. Those of a process that has had its turn are faint.
func unitLanes(
	anim *solutionAnimation, types []string, total []int64, ids []string, held [][]int64, sequence []safeSequenceStep,
) (lanes []sceneLane) {
	for k, name := range types {
		l := sceneLane{Name: name, Pieces: []chartLaneSegment{}}
		var offset int64
		for i, id := range ids {
			if n := held[i][k]; n > 0 {
				m := anim.colouredLabel(id)
				m.Note = fmt.Sprint(n)
				m.Tone = toneIf(workAfterLabel(sequence, id).Text != "", toneFaint)
				l.Pieces = append(l.Pieces, chartLaneSegment{m, offset, offset + n})
				offset += n
			}
		}
		if offset < total[k] {
			l.Pieces = append(l.Pieces,
				chartLaneSegment{sceneLabel{"free", fmt.Sprint(total[k] - offset), toneFaint, 0},
					offset,
					total[k]})
		}
		lanes = append(lanes, l)
	}
	return lanes
}
