// Package waitfor finds deadlocks among processes that wait for each other.
//
// A process waits for all processes that hold what it wants (the AND model), and each resource has one instance. Then a
// process is deadlocked if and only if it is on a cycle of the wait-for graph. Processes that only wait for a cycle,
// directly or not, are reported apart: they go on when the cycle is broken. A process does not wait for a free
// resource. Analyse takes time in proportion to the number of processes and edges.
package waitfor

import (
	"fmt"
	"slices"
)

// Edge is a wait of From for To, for the reason Over.
type Edge struct{ From, To, Over string }

// Report is the result of Analyse. Processes are in the order in which they were given.
type Report struct {
	Deadlocked    []string   // on a cycle
	BlockedBehind []string   // they wait for deadlocked processes, and are on no cycle
	Cycles        [][]string // a shortest cycle of each group of deadlocked processes
}

// Analyse finds the deadlocked processes. It ignores edges from or to unknown processes.
func Analyse(processes []string, edges []Edge) (r Report) {
	g := newDigraph(processes, edges)
	group, size := g.components()
	cyclic := make([]bool, len(processes)) // on a cycle
	for i := range processes {
		cyclic[i] = size[group[i]] > 1 || slices.Contains(g.out[i], i)
	}

	behind := g.nodesReaching(cyclic)
	shown := map[int]bool{}
	for i, id := range processes {
		switch {
		case cyclic[i]:
			r.Deadlocked = append(r.Deadlocked, id)
			if !shown[group[i]] {
				shown[group[i]] = true
				r.Cycles = append(r.Cycles, g.shortestCycle(processes, i))
			}
		case behind[i]:
			r.BlockedBehind = append(r.BlockedBehind, id)
		}
	}
	return r
}

// AnalyseAny finds the deadlocked processes if a process goes on as soon as any one of those it waits for does (the OR
// model). They are the processes that cannot reach a process that does not wait. Each such set contains a knot of the
// graph.
func AnalyseAny(processes []string, edges []Edge) (deadlocked []string) {
	g := newDigraph(processes, edges)
	active := make([]bool, len(processes))
	for i := range processes {
		active[i] = len(g.out[i]) == 0
	}
	reachesActive := g.nodesReaching(active)
	for i, id := range processes {
		if !reachesActive[i] {
			deadlocked = append(deadlocked, id)
		}
	}
	return deadlocked
}

// digraph is a graph whose nodes are numbers.
type digraph struct{ out, in [][]int }

func newDigraph(processes []string, edges []Edge) digraph {
	index := make(map[string]int, len(processes))
	for i, id := range processes {
		index[id] = i
	}
	g := digraph{make([][]int, len(processes)), make([][]int, len(processes))}
	for _, e := range edges {
		a, okA := index[e.From]
		b, okB := index[e.To]
		if okA && okB {
			g.out[a] = append(g.out[a], b)
			g.in[b] = append(g.in[b], a)
		}
	}
	return g
}

// components numbers the strongly connected components and counts their members, by the two depth-first searches of
// Kosaraju.
func (g digraph) components() (group []int, size []int) {
	const white, grey, black = 0, 1, 2
	n := len(g.out)
	colour := make([]byte, n)
	nextEdge := make([]int, n)
	finished := make([]int, 0, n)

	// The first search lists the nodes in the order in which they finish.
	for root := range n {
		stack := []int{root}
		for len(stack) > 0 {
			v := stack[len(stack)-1]
			if colour[v] == white {
				colour[v] = grey
			}
			if colour[v] == grey && nextEdge[v] < len(g.out[v]) {
				w := g.out[v][nextEdge[v]]
				nextEdge[v]++
				if colour[w] == white {
					stack = append(stack, w)
				}
				continue
			}
			if colour[v] == grey {
				colour[v] = black
				finished = append(finished, v)
			}
			stack = stack[:len(stack)-1]
		}
	}

	// The second search follows the edges backwards, starting from the node that finished last.
	group = make([]int, n)
	for i := range group {
		group[i] = -1
	}
	for k := n - 1; k >= 0; k-- {
		if group[finished[k]] >= 0 {
			continue
		}

		number := len(size)
		size = append(size, 0)
		stack := []int{finished[k]}
		group[finished[k]] = number
		for len(stack) > 0 {
			v := stack[len(stack)-1]
			stack = stack[:len(stack)-1]
			size[number]++
			for _, w := range g.in[v] {
				if group[w] < 0 {
					group[w] = number
					stack = append(stack, w)
				}
			}
		}
	}
	return group, size
}

// nodesReaching reports for each node whether it is marked or has a path to a marked one.
func (g digraph) nodesReaching(marked []bool) []bool {
	seen := slices.Clone(marked)
	var stack []int
	for i, m := range marked {
		if m {
			stack = append(stack, i)
		}
	}

	for len(stack) > 0 {
		v := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		for _, w := range g.in[v] {
			if !seen[w] {
				seen[w] = true
				stack = append(stack, w)
			}
		}
	}
	return seen
}

// shortestCycle returns a shortest cycle through start, which must be on one. It begins with start.
func (g digraph) shortestCycle(names []string, start int) []string {
	predecessor := map[int]int{}
	queue := []int{start}
	for len(queue) > 0 {
		v := queue[0]
		queue = queue[1:]
		for _, w := range g.out[v] {
			if w == start {
				path := []string{names[v]}
				for v != start {
					v = predecessor[v]
					path = append(path, names[v])
				}
				slices.Reverse(path)
				return path
			}
			if _, seen := predecessor[w]; !seen {
				predecessor[w] = v
				queue = append(queue, w)
			}
		}
	}
	return nil
}

// Graph has the resources that processes hold and want.
type Graph struct {
	processes []string
	known     map[string]bool
	holder    map[string]string   // by resource
	holds     map[string][]string // resources of each process, in order
	wants     map[string][]string
}

// NewGraph makes an empty graph.
func NewGraph() *Graph {
	return &Graph{
		known:  map[string]bool{},
		holder: map[string]string{},
		holds:  map[string][]string{},
		wants:  map[string][]string{},
	}
}

func (g *Graph) addProcess(process string) {
	if !g.known[process] {
		g.known[process] = true
		g.processes = append(g.processes, process)
	}
}

// Holds notes that process holds resource. It returns an error if another process does.
func (g *Graph) Holds(process, resource string) error {
	if h, held := g.holder[resource]; held && h != process {
		return fmt.Errorf("waitfor: %s is held by %s already", resource, h)
	} else if !held {
		g.addProcess(process)
		g.holder[resource] = process
		g.holds[process] = append(g.holds[process], resource)
	}
	return nil
}

// Wants records that process waits for resource. A process that wants a resource that it holds is deadlocked alone.
func (g *Graph) Wants(process, resource string) {
	g.addProcess(process)
	if !slices.Contains(g.wants[process], resource) {
		g.wants[process] = append(g.wants[process], resource)
	}
}

// Processes returns the processes in the order of their first mention.
func (g *Graph) Processes() []string { return slices.Clone(g.processes) }

// Held returns the resources that a process holds.
func (g *Graph) Held(process string) []string { return slices.Clone(g.holds[process]) }

// Wanted returns the resources that a process wants.
func (g *Graph) Wanted(process string) []string { return slices.Clone(g.wants[process]) }

// Edges returns the waits.
func (g *Graph) Edges() (edges []Edge) {
	for _, p := range g.processes {
		for _, r := range g.wants[p] {
			if h, held := g.holder[r]; held {
				edges = append(edges, Edge{p, h, r})
			}
		}
	}
	return edges
}

// Analyse finds the deadlocks.
func (g *Graph) Analyse() Report { return Analyse(g.processes, g.Edges()) }

// Victims returns the processes to end so that no cycle is left. It repeatedly takes a shortest cycle and the member
// that Victim chooses: all are equally important, and later named ones are younger.
func (g *Graph) Victims() (victims []string) {
	edges := g.Edges()
	for {
		cycles := Analyse(g.processes, edges).Cycles
		if len(cycles) == 0 {
			return victims
		}
		var members []Member
		for _, id := range cycles[0] {
			members = append(members, Member{
				ID:      id,
				Started: int64(slices.Index(g.processes, id)),
				Held:    len(g.holds[id]),
			})
		}
		v := Victim(members)
		victims = append(victims, v)
		edges = slices.DeleteFunc(edges, func(e Edge) bool { return e.From == v || e.To == v })
	}
}

// WouldDeadlock reports whether process would be on a cycle if it waited for resource.
func (g *Graph) WouldDeadlock(process, resource string) bool {
	h, held := g.holder[resource]
	if !held {
		return false
	}
	processes := g.Processes()
	if !g.known[process] {
		processes = append(processes, process)
	}
	r := Analyse(processes, append(g.Edges(), Edge{process, h, resource}))
	return slices.Contains(r.Deadlocked, process)
}
