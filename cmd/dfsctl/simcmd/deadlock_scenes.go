package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"dfs/osmodel/trace"
	"dfs/osmodel/waitfor"
)

func deadlockInputTable(lines []trace.Line) *problemInputTable {
	facts := []string{"holds", "wants"}
	s := &problemInputTable{Columns: []problemInputColumn{
		{Name: "process", For: facts},
		{Name: "relation", Choices: []string{"holds", "wants", "has"}},
		{Name: "resource"},
		{Name: "instances"},
	}}
	for _, l := range lines {
		row := []string{l.Word(0), l.Word(1), l.Word(2), l.Word(3)}
		if l.Word(1) == "has" {
			row = []string{"", "has", l.Word(0), l.Word(2)}
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

// allocationGraphVertex is a process or a resource. The two may have the same name.
type allocationGraphVertex struct {
	name       string
	isResource bool
}

// allocationGraphLayout has the places of the vertices, which stay the same in all scenes.
type allocationGraphLayout []allocationGraphVertex

// newAllocationGraphLayout follows the edges of the last graph depth first, so that the members of a cycle are
// neighbours. It stops when there are too many vertices to draw.
func newAllocationGraphLayout(lines []trace.Line) (order allocationGraphLayout) {
	successors := map[allocationGraphVertex][]allocationGraphVertex{}
	var vertices []allocationGraphVertex
	for _, l := range lines {
		from := allocationGraphVertex{l.Words[0], false}
		to := allocationGraphVertex{l.Words[2], true}
		switch l.Words[1] {
		case "has":
			vertices = append(vertices, allocationGraphVertex{l.Words[0], true})
			continue
		case "holds":
			from, to = to, from
		}
		successors[from] = append(successors[from], to)
		vertices = append(vertices, from, to)
	}

	var visit func(v allocationGraphVertex)
	visit = func(v allocationGraphVertex) {
		if len(order) > drawnItemsMax || slices.Contains(order, v) {
			return
		}
		order = append(order, v)
		for _, w := range successors[v] {
			visit(w)
		}
	}

	for _, v := range vertices {
		visit(v)
	}
	return order
}

func (l allocationGraphLayout) processes() allocationGraphLayout {
	return slices.DeleteFunc(slices.Clone(l), func(v allocationGraphVertex) bool { return v.isResource })
}

// graph returns the vertices without edges. Those that are not known yet are faint.
func (l allocationGraphLayout) graph(name string, known func(allocationGraphVertex) bool, d deadlockResult) sceneGraph {
	g := sceneGraph{Name: name, Edges: []graphEdge{}}
	for _, v := range l {
		n := graphNode{sceneLabel{Text: v.name, Tone: toneIf(!known(v), toneFaint)}, v.isResource}
		if !v.isResource {
			n.Tone = cmp.Or(toneIf(slices.Contains(d.Deadlocked, v.name), toneBad),
				toneIf(slices.Contains(d.BlockedBehind, v.name), toneWarn), n.Tone)
		}
		g.Nodes = append(g.Nodes, n)
	}
	return g
}

// factEdge returns the edge of the allocation graph for "process verb resource".
func (l allocationGraphLayout) factEdge(process, verb, resource string, m sceneLabel) graphEdge {
	p := slices.Index(l, allocationGraphVertex{process, false})
	r := slices.Index(l, allocationGraphVertex{resource, true})
	if verb == "holds" {
		return graphEdge{m, r, p, false}
	}
	return graphEdge{m, p, r, true}
}

// addDeadlockScenes draws the graph as it grows by each line, and then the probes of --chase. With --prevent it draws
// the requests under that rule instead.
func addDeadlockScenes(anim *solutionAnimation, lines []trace.Line, finalGraph *waitfor.Graph, d deadlockResult) {
	layout := newAllocationGraphLayout(lines)
	if anim.exceedsItemLimit(len(layout), "processes and resources") {
		return
	}
	if d.Prevention != nil {
		addPreventionScenes(anim, layout, lines, finalGraph, d.Prevention)
		return
	}

	g := waitfor.NewGraph()
	for i, l := range lines {
		if l.Words[1] == "wants" {
			g.Wants(l.Words[0], l.Words[2])
		} else {
			_ = g.Holds(l.Words[0], l.Words[2]) // it had no error for finalGraph
		}
		s := graphScene(layout, g, l.Words[0], l.Words[2])
		s.Text = strings.Join(l.Words, " ")
		s.Row = i + 1
		if !anim.add(s) {
			return
		}
	}

	if d.Chase != nil {
		addChaseScenes(anim, layout, g, d.Chase)
	}
}

// graphScene draws the resource allocation graph and the wait-for graph. The edges between process and resource are
// changed, and those on a cycle are bad.
func graphScene(layout allocationGraphLayout, g *waitfor.Graph, process, resource string) animationScene {
	d := newDeadlockResult(g)
	known := map[allocationGraphVertex]bool{}
	cycleTones := map[[2]string]colourTone{} // by either process and the resource
	processLayout := layout.processes()
	var waitEdges, allocationEdges []graphEdge

	for _, e := range g.Edges() {
		t := toneIf(e.Over == resource && (e.From == process || e.To == process), toneChanged)
		if slices.Contains(d.Deadlocked, e.From) && reaches(g.Edges(), e.To, e.From) {
			t = toneBad
			cycleTones[[2]string{e.From, e.Over}], cycleTones[[2]string{e.To, e.Over}] = toneBad, toneBad
		}
		waitEdges = append(waitEdges, graphEdge{sceneLabel{Text: e.Over, Tone: t},
			slices.Index(processLayout, allocationGraphVertex{e.From, false}),
			slices.Index(processLayout, allocationGraphVertex{e.To, false}), false})
	}

	for _, p := range g.Processes() {
		known[allocationGraphVertex{p, false}] = true
		for k, resources := range [][]string{g.Held(p), g.Wanted(p)} {
			for _, r := range resources {
				known[allocationGraphVertex{r, true}] = true
				t := cmp.Or(cycleTones[[2]string{p, r}], toneIf(p == process && r == resource, toneChanged))
				allocationEdges = append(allocationEdges,
					layout.factEdge(p, []string{"holds", "wants"}[k], r, sceneLabel{Tone: t}))
			}
		}
	}
	isKnown := func(v allocationGraphVertex) bool { return known[v] }
	s := animationScene{
		Tone: toneIf(len(d.Deadlocked) > 0, toneBad),
		Figures: asOneLine(func(w io.Writer) {
			writeDeadlockResult(w, d)
		}),
		Graphs: []sceneGraph{layout.graph("resource allocation graph", isKnown, d),
			processLayout.graph("wait-for graph", isKnown, d)},
	}
	s.Graphs[0].Edges = append(s.Graphs[0].Edges, allocationEdges...)
	s.Graphs[1].Edges = append(s.Graphs[1].Edges, waitEdges...)
	return s
}

// reaches reports whether edges lead from one process to another, or whether the two are the same.
func reaches(edges []waitfor.Edge, from, to string) bool {
	seen := []string{from}
	for i := 0; i < len(seen); i++ {
		for _, e := range edges {
			if e.From == seen[i] {
				seen = appendUnique(seen, e.To)
			}
		}
	}
	return slices.Contains(seen, to)
}

func addChaseScenes(
	anim *solutionAnimation, layout allocationGraphLayout, g *waitfor.Graph, c *edgeChasingResult,
) {
	processLayout := layout.processes()
	sentProbes := anim.newQueue("probes")
	for _, p := range c.Probes {
		s := graphScene(layout, g, "", "")
		text := fmt.Sprintf("(%s, %s, %s)", p.Initiator, p.From, p.To)
		s.Text = fmt.Sprintf("%s sends the probe %s to %s", p.From, text, p.To)
		s.Tone = ""
		for i, e := range s.Graphs[1].Edges {
			s.Graphs[1].Edges[i].Tone = toneIf(processLayout[e.From].name == p.From && processLayout[e.To].name == p.To,
				toneChanged)
		}
		s.Queues = []sceneQueue{{sentProbes.Name, append(slices.Clone(sentProbes.Items),
			sceneLabel{Text: text, Tone: toneChanged})}}
		sentProbes.Items = append(sentProbes.Items, sceneLabel{Text: text})
		if !anim.add(s) {
			return
		}
	}

	s := graphScene(layout, g, "", "")
	s.Text = asOneLine(func(w io.Writer) {
		writeChaseResult(w, &edgeChasingResult{Initiator: c.Initiator, Declared: c.Declared})
	})
	s.Tone = toneIf(c.Declared, toneBad)
	s.Queues = []sceneQueue{sentProbes}
	anim.add(s)
}

func addPreventionScenes(
	anim *solutionAnimation, layout allocationGraphLayout, lines []trace.Line, finalGraph *waitfor.Graph,
	d *deadlockPreventionResult,
) {
	start := waitfor.NewGraph()
	for _, p := range finalGraph.Processes() {
		for _, r := range finalGraph.Held(p) {
			_ = start.Holds(p, r) // it had no error for finalGraph
		}
	}

	ageQueue := anim.newQueue("oldest first")
	rolledBack := anim.newQueue("rolled back")
	for _, p := range finalGraph.Processes() {
		ageQueue.Items = append(ageQueue.Items, sceneLabel{Text: p})
	}

	s := graphScene(layout, start, "", "")
	s.Text = d.Rule + ": nobody has made a request yet"
	s.Queues = []sceneQueue{ageQueue, rolledBack}
	anim.add(s)

	i := 0
	finalGraph.WatchPrevention(preventionRules[d.Rule], func(m waitfor.Meeting, g *waitfor.Graph) bool {
		s := graphScene(layout, g, m.Process, m.Resource)
		victim := map[waitfor.Verdict]string{waitfor.Die: m.Process, waitfor.Wound: m.Holder}[m.Verdict]
		if victim != "" {
			rolledBack.Items = append(rolledBack.Items, sceneLabel{Text: victim, Tone: toneWarn})
			s.Tone = toneWarn
		}
		s.Text = d.Meetings[i].String()
		s.Queues = []sceneQueue{ageQueue, rolledBack}
		s.Row = 1 + slices.IndexFunc(lines, func(l trace.Line) bool {
			return slices.Equal(l.Words, []string{m.Process, "wants", m.Resource})
		})
		i++
		return anim.add(s)
	})
}
