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
func addInstancesScenes(anim *solutionAnimation, lines []trace.Line, last banker.Snapshot) {
	places := newAllocationGraphLayout(lines)
	if anim.exceedsItemLimit(len(places), "processes and resources") {
		return
	}

	for i, l := range lines {
		snapshot, err := snapshotAfter(lines, i)
		if err != nil || l.Words[1] == "has" {
			continue
		}
		s := snapshotScene(anim, places, snapshot, deadlockResult{}, nil, l)
		s.Text = strings.Join(l.Words, " ")
		s.Row = i + 1
		if !anim.add(s) {
			return
		}
	}

	d, finish := newInstancesResult(last)
	turns := []safeSequenceStep{}
	work := last.Available
	for _, id := range finish {
		h := last.Holders[slices.IndexFunc(last.Holders, func(h banker.Holder) bool { return h.ID == id })]
		after := slices.Clone(work)
		for k, n := range h.Allocated {
			after[k] += n
		}
		turns = append(turns, safeSequenceStep{id, after})
		s := snapshotScene(anim, places, last, deadlockResult{}, turns, trace.Line{})
		s.Text = fmt.Sprintf("%s can finish: its request %s fits into work %s, and it gives back %s", id,
			formatVector(h.Request), formatVector(work), formatVector(h.Allocated))
		anim.add(s)
		work = after
	}

	s := snapshotScene(anim, places, last, d, turns, trace.Line{})
	s.Text = asOneLine(func(w io.Writer) { writeInstancesResult(w, d, finish) })
	s.Tone = toneGood
	if len(d.Deadlocked) > 0 {
		s.Tone = toneBad
	}
	anim.add(s)
}

// snapshotScene draws a state. A process that has had its turn loses its edges, as in the reduction of a graph.
func snapshotScene(
	anim *solutionAnimation, places allocationGraphLayout, snapshot banker.Snapshot, d deadlockResult,
	turns []safeSequenceStep,
	line trace.Line,
) animationScene {
	g := places.graph("resource allocation graph", func(v allocationGraphVertex) bool {
		if v.resource {
			return slices.Contains(snapshot.Resources, v.name)
		}
		return slices.ContainsFunc(snapshot.Holders, func(h banker.Holder) bool { return h.ID == v.name })
	}, d)
	for k, r := range snapshot.Resources {
		g.Nodes[slices.Index(places, allocationGraphVertex{r, true})].Note = fmt.Sprint(snapshot.Total[k])
	}

	types := " (" + strings.Join(snapshot.Resources, " ") + ")"
	matrices := &sceneGrid{Heads: []string{"process", "allocation" + types, "request" + types, "work after it"}}
	for _, h := range snapshot.Holders {
		row := []sceneLabel{anim.colouredLabel(h.ID), {Text: formatVector(h.Allocated)},
			{Text: formatVector(h.Request), Tone: toneIf(slices.Contains(d.Deadlocked, h.ID), toneBad)},
			workAfterLabel(turns, h.ID)}
		matrices.Rows = append(matrices.Rows, row)
		if row[3].Text != "" {
			g.Nodes[slices.Index(places, allocationGraphVertex{h.ID, false})].Tone = toneGood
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
					g.Edges = append(g.Edges, places.factEdge(h.ID, verb, r, m))
				}
			}
		}
	}
	return animationScene{Graphs: []sceneGraph{g}, Grid: matrices, Queues: workQueues(anim, snapshot.Available, turns)}
}
