package plane

import (
	"fmt"
	"slices"
	"strings"

	"dfs/net/fault"
	"dfs/osmodel/banker"
	"dfs/osmodel/waitfor"
)

// Graph shows which processes hold and want what, at one index of the log: semaphores, messages, the bank and anything
// else that is added. A process that wants one of several units that others hold waits for any one of them. A process
// that wants several things waits for all of them.
type Graph struct {
	resources     []string
	freeUnits     []int64
	processes     []graphProcess
	resourceIndex map[string]int // index by name
	processIndex  map[string]int
}

// graphProcess is a node. It holds and wants units of resources, which it names by their index.
type graphProcess struct {
	name                   string
	newestSession          uint64 // orders processes by age
	heldUnits, wantedUnits []resourceUnits
}

type resourceUnits struct {
	resource int
	count    int64
}

// NewGraph makes an empty graph.
func NewGraph() *Graph {
	return &Graph{resourceIndex: map[string]int{}, processIndex: map[string]int{}}
}

// Resource adds n free units of a resource, and returns its index.
func (g *Graph) Resource(name string, n int64) int {
	i, known := g.resourceIndex[name]
	if !known {
		i = len(g.resources)
		g.resourceIndex[name] = i
		g.resources = append(g.resources, name)
		g.freeUnits = append(g.freeUnits, 0)
	}
	g.freeUnits[i] += n
	return i
}

// Holds notes that process holds n units of a resource. session orders processes by age.
func (g *Graph) Holds(process, resource string, n int64, session uint64) {
	p := g.addProcess(process, session)
	p.heldUnits = append(p.heldUnits, resourceUnits{g.Resource(resource, 0), n})
}

// Wants notes that process waits for n units of a resource.
func (g *Graph) Wants(process, resource string, n int64, session uint64) {
	p := g.addProcess(process, session)
	p.wantedUnits = append(p.wantedUnits, resourceUnits{g.Resource(resource, 0), n})
}

func (g *Graph) addProcess(name string, session uint64) *graphProcess {
	i, known := g.processIndex[name]
	if !known {
		i = len(g.processes)
		g.processIndex[name] = i
		g.processes = append(g.processes, graphProcess{name: name})
	}
	p := &g.processes[i]
	p.newestSession = max(p.newestSession, session)
	return p
}

// Deadlock is the result of Check.
type Deadlock struct {
	Deadlocked    []string
	BlockedBehind []string
	Cycles        [][]string
	// end them one after the other until no deadlock is left: the youngest first, then the one that holds least
	Victims []string
}

// Check finds the deadlocked processes. Resources have several units, so a cycle alone proves nothing: every process
// that can go on is assumed to finish and give back what it holds (the matrix algorithm of osmodel/banker, on a sparse
// matrix). Cycles are searched among the others.
func (g *Graph) Check() (d Deadlock) {
	stuck, free := g.findStuck()
	d.Deadlocked, d.Cycles = g.findCycles(stuck)
	if len(d.Deadlocked) == 0 {
		return d
	}

	d.Victims = g.chooseVictims(stuck)
	for _, p := range g.processes {
		if p.wantsMoreThan(free) && !slices.Contains(d.Deadlocked, p.name) {
			d.BlockedBehind = append(d.BlockedBehind, p.name)
		}
	}
	return d
}

// wantsMoreThan reports whether a process wants more than is free.
func (p *graphProcess) wantsMoreThan(free []int64) bool {
	return slices.ContainsFunc(p.wantedUnits, func(w resourceUnits) bool { return w.count > free[w.resource] })
}

// findStuck returns the processes that hold something and can never go on, and the free units after all others have
// ended.
func (g *Graph) findStuck() (stuck []int, free []int64) {
	free = slices.Clone(g.freeUnits)
	for i, p := range g.processes {
		if len(p.heldUnits) > 0 {
			stuck = append(stuck, i)
		}
	}

	for {
		n := len(stuck)
		stuck = slices.DeleteFunc(stuck, func(i int) bool {
			p := &g.processes[i]
			if p.wantsMoreThan(free) {
				return false
			}
			for _, h := range p.heldUnits {
				free[h.resource] += h.count
			}
			return true
		})
		if len(stuck) == n {
			return stuck, free
		}
	}
}

// findCycles returns the stuck processes that are on a cycle, and the cycles.
func (g *Graph) findCycles(stuck []int) (deadlocked []string, cycles [][]string) {
	r := waitfor.Analyse(g.namesOf(stuck), g.edgesAmong(stuck))
	return r.Deadlocked, r.Cycles
}

// edgesAmong returns the waits among some processes. A process waits for all that hold a resource of which it wants too
// much.
func (g *Graph) edgesAmong(indexes []int) (edges []waitfor.Edge) {
	holders := map[int][]int{}
	for _, i := range indexes {
		for _, h := range g.processes[i].heldUnits {
			holders[h.resource] = append(holders[h.resource], i)
		}
	}

	for _, i := range indexes {
		p := &g.processes[i]
		for _, w := range p.wantedUnits {
			if w.count <= g.freeUnits[w.resource] {
				continue
			}
			for _, h := range holders[w.resource] {
				edges = append(edges, waitfor.Edge{
					From: p.name,
					To:   g.processes[h].name,
					Over: g.resources[w.resource],
				})
			}
		}
	}
	return edges
}

func (g *Graph) namesOf(indexes []int) (names []string) {
	for _, i := range indexes {
		names = append(names, g.processes[i].name)
	}
	return names
}

// chooseVictims asks the model which of the stuck processes to end.
func (g *Graph) chooseVictims(stuck []int) []string {
	columnOf := map[int]int{} // only resources that are wanted matter
	var free []int64
	for _, i := range stuck {
		for _, w := range g.processes[i].wantedUnits {
			if _, known := columnOf[w.resource]; !known {
				columnOf[w.resource] = len(free)
				free = append(free, g.freeUnits[w.resource])
			}
		}
	}

	for i, p := range g.processes {
		if slices.Contains(stuck, i) {
			continue
		}
		for _, h := range p.heldUnits { // a victim gives back what it holds
			if k, known := columnOf[h.resource]; known {
				free[k] += h.count
			}
		}
	}

	row := func(units []resourceUnits) []int64 {
		v := make([]int64, len(free))
		for _, u := range units {
			if k, known := columnOf[u.resource]; known {
				v[k] += u.count
			}
		}
		return v
	}

	var holders []banker.Holder
	for _, i := range stuck {
		p := &g.processes[i]
		holders = append(holders, banker.Holder{
			ID:        p.name,
			Allocated: row(p.heldUnits),
			Request:   row(p.wantedUnits),
			Started:   int64(p.newestSession),
		})
	}
	return banker.Recover(free, holders)
}

// Edges returns all waits.
func (g *Graph) Edges() []waitfor.Edge {
	indexes := make([]int, len(g.processes))
	for i := range indexes {
		indexes[i] = i
	}
	return g.edgesAmong(indexes)
}

// DOT writes the graph in the language of Graphviz. Processes are ellipses, resources are boxes. Deadlocked processes
// are red, those blocked behind them orange.
func (g *Graph) DOT() string {
	d := g.Check()
	var b strings.Builder
	b.WriteString("digraph deadlock {\n")

	for _, p := range g.processes {
		colour := "black"
		if slices.Contains(d.Deadlocked, p.name) {
			colour = "red"
		} else if slices.Contains(d.BlockedBehind, p.name) {
			colour = "orange"
		}
		fmt.Fprintf(&b, "  %s [label=%s, color=%s];\n", quoteDOT("p:"+p.name), quoteDOT(p.name), colour)
	}

	for _, r := range g.resources {
		fmt.Fprintf(&b, "  %s [label=%s, shape=box];\n", quoteDOT("r:"+r), quoteDOT(r))
	}

	for _, p := range g.processes {
		for _, h := range p.heldUnits {
			fmt.Fprintf(&b, "  %s -> %s [label=\"%d\"];\n", quoteDOT("r:"+g.resources[h.resource]),
				quoteDOT("p:"+p.name), h.count)
		}
		for _, w := range p.wantedUnits {
			fmt.Fprintf(&b, "  %s -> %s [label=\"%d\", style=dashed];\n", quoteDOT("p:"+p.name),
				quoteDOT("r:"+g.resources[w.resource]), w.count)
		}
	}

	b.WriteString("}\n")
	return b.String()
}

func quoteDOT(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"`
}

// addSemaphore adds a semaphore. Owner returns the process of a session.
func (g *Graph) addSemaphore(s Semaphore, owner func(uint64) string) {
	name := "semaphore " + s.Name
	g.Resource(name, int64(s.Free()))
	for _, c := range s.Holders {
		g.Holds(owner(c.Session), name, int64(c.Permits), c.Session)
	}
	for _, c := range s.Waiters {
		g.Wants(owner(c.Session), name, int64(c.Permits), c.Session)
	}
}

// addListener adds a process that waits for a message of named senders. Each sender holds one unit, and one is enough.
func (g *Graph) addListener(l Listener, process string) {
	message := fmt.Sprintf("message of queue %s for %s", l.Queue, process)
	if l.Open {
		g.Resource(message, 1)
	}
	for _, sender := range l.From {
		g.Holds(sender, message, 1, 0)
	}
	g.Wants(process, message, 1, l.Session)
}

func (g *Graph) addBank(b Bank, owner func(uint64) string) {
	nodeOf := func(p string) (string, uint64) {
		if s := b.sessionOf(p); s != 0 && owner(s) != "" {
			return owner(s), s
		}
		return p, 0
	}

	for i, r := range b.Types {
		free := b.Total[i]
		for _, p := range b.Processes {
			free -= p.Allocated[i]
			if p.Allocated[i] > 0 {
				name, session := nodeOf(p.Name)
				g.Holds(name, r, p.Allocated[i], session)
			}
		}
		for _, w := range b.Waiting {
			if w.Want[i] > 0 {
				name, session := nodeOf(w.Name)
				g.Wants(name, r, w.Want[i], session)
			}
		}
		g.Resource(r, free)
	}
}

// cycleOf returns the cycle on which the process of a session is, or nil.
func (m *stateMutator) cycleOf(session uint64) []string {
	r, err := View{reader: m.tx}.answerGraph()
	if err != nil {
		m.fail(err)
		return nil
	}

	s, err := m.loadSession(session)
	if err != nil {
		return nil
	}

	g := r.Graph()
	stuck, _ := g.findStuck()
	_, cycles := g.findCycles(stuck)
	for _, c := range cycles {
		if slices.Contains(c, s.Process()) {
			return c
		}
	}
	return nil
}

func deadlockError(cycle []string) error {
	err := fault.New("semaphore", fault.Refused, "waiting would be a deadlock: %s",
		strings.Join(append(cycle, cycle[0]), " waits for "))
	return fault.Advise(err, "give back what this process holds, or dfsctl deadlock check")
}

func sessionName(id uint64) string { return fmt.Sprintf("session-%d", id) }
