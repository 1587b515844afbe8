package simcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"dfs/osmodel/banker"
	"dfs/osmodel/trace"
)

// addInstancesScenes draws the graph and the matrices as they grow by each line. Then the detection algorithm lets one
// process finish at a time.
func addInstancesScenes(anim *solutionAnimation, lines []trace.Line, finalState banker.Snapshot) {
	layout := newAllocationGraphLayout(lines)
	if anim.exceedsItemLimit(len(layout), "processes and resources") {
		return
	}

	for i, l := range lines {
		snapshot, err := snapshotAfter(lines, i)
		if err != nil || l.Words[1] == "has" {
			continue
		}
		s := snapshotScene(anim, layout, snapshot, deadlockResult{}, nil, l)
		s.Text = strings.Join(l.Words, " ")
		s.Row = i + 1
		if !anim.add(s) {
			return
		}
	}

	d, finishOrder := newInstancesResult(finalState)
	sequence := []safeSequenceStep{}
	work := finalState.Available
	for _, id := range finishOrder {
		h := finalState.Holders[slices.IndexFunc(finalState.Holders, func(h banker.Holder) bool { return h.ID == id })]
		after := slices.Clone(work)
		for k, n := range h.Allocated {
			after[k] += n
		}
		sequence = append(sequence, safeSequenceStep{id, after})
		s := snapshotScene(anim, layout, finalState, deadlockResult{}, sequence, trace.Line{})
		s.Text = fmt.Sprintf("%s can finish: its request %s fits into work %s, and it gives back %s", id,
			formatVector(h.Request), formatVector(work), formatVector(h.Allocated))
		anim.add(s)
		work = after
	}

	s := snapshotScene(anim, layout, finalState, d, sequence, trace.Line{})
	s.Text = asOneLine(func(w io.Writer) { writeInstancesResult(w, d, finishOrder) })
	s.Tone = toneGood
	if len(d.Deadlocked) > 0 {
		s.Tone = toneBad
	}
	anim.add(s)
}

// snapshotScene draws a state. A process that has had its turn loses its edges, as in the reduction of a graph.
func snapshotScene(
	anim *solutionAnimation, layout allocationGraphLayout, snapshot banker.Snapshot, d deadlockResult,
	sequence []safeSequenceStep,
	line trace.Line,
) animationScene {
	g := layout.graph("resource allocation graph", func(v allocationGraphVertex) bool {
		if v.isResource {
			return slices.Contains(snapshot.Resources, v.name)
		}
		return slices.ContainsFunc(snapshot.Holders, func(h banker.Holder) bool { return h.ID == v.name })
	}, d)
	for k, r := range snapshot.Resources {
		g.Nodes[slices.Index(layout, allocationGraphVertex{r, true})].Note = fmt.Sprint(snapshot.Total[k])
	}

	types := " (" + strings.Join(snapshot.Resources, " ") + ")"
	matrices := &sceneGrid{Heads: []string{"process", "allocation" + types, "request" + types, "work after it"}}
	for _, h := range snapshot.Holders {
		row := []sceneLabel{anim.colouredLabel(h.ID), {Text: formatVector(h.Allocated)},
			{Text: formatVector(h.Request), Tone: toneIf(slices.Contains(d.Deadlocked, h.ID), toneBad)},
			workAfterLabel(sequence, h.ID)}
		matrices.Rows = append(matrices.Rows, row)
		if row[3].Text != "" {
			g.Nodes[slices.Index(layout, allocationGraphVertex{h.ID, false})].Tone = toneGood
			continue
		}

		for v, units := range [][]int64{h.Allocated, h.Request} {
			verb := []string{"holds", "wants"}[v]
			isChanged := h.ID == line.Word(0) && verb == line.Word(1)
			if isChanged {
				row[1+v].Tone = toneChanged
			}
			for k, n := range units {
				if r := snapshot.Resources[k]; n > 0 {
					m := sceneLabel{Text: fmt.Sprint(n), Tone: toneIf(isChanged && r == line.Word(2), toneChanged)}
					g.Edges = append(g.Edges, layout.factEdge(h.ID, verb, r, m))
				}
			}
		}
	}
	return animationScene{
		Graphs: []sceneGraph{g},
		Grid:   matrices,
		Queues: workQueues(anim, snapshot.Available, sequence),
	}
}
