package waitfor

import "slices"

// Meeting is a request under a rule of prevention.
type Meeting struct {
	Process, Resource string
	Holder            string  // "" if the resource was free: then the process holds it now
	Verdict           Verdict // only if there was a holder
}

// Prevention is the result of a rule for the requests of a graph.
type Prevention struct {
	Meetings   []Meeting
	RolledBack []string // in order; they would start again with their old stamps
	Waiting    []Edge   // the waits that are left
}

// Prevent lets the processes request what they want, one after the other in the order of the graph, under WaitDie or
// WoundWait. A process is older if it was named earlier. A process that is rolled back releases everything. A released
// resource goes to the first process that waits for it; the others that wait for it meet the new holder.
func (g *Graph) Prevent(rule func(requester, holder Stamp) Verdict) Prevention {
	return g.WatchPrevention(rule, nil)
}

// WatchPrevention is like Prevent. It also calls see with each meeting and the graph after it, until see returns false.
func (g *Graph) WatchPrevention(rule func(requester, holder Stamp) Verdict, see func(Meeting, *Graph) bool) Prevention {
	m := &meetings{rule: rule, see: see, processes: g.processes, age: map[string]Stamp{}, holder: map[string]string{}}
	for i, p := range g.processes {
		m.age[p] = Stamp{Time: uint64(i), Node: p}
		for _, r := range g.holds[p] {
			m.holder[r] = p
			m.held = append(m.held, r)
		}
	}

	for _, p := range g.processes {
		for _, r := range g.wants[p] {
			if !slices.Contains(m.RolledBack, p) && m.holder[r] != p {
				m.meet(p, r)
			}
		}
	}

	for _, w := range m.waits {
		m.Waiting = append(m.Waiting, Edge{w.From, m.holder[w.Over], w.Over})
	}
	return m.Prevention
}

// meetings computes a Prevention.
type meetings struct {
	Prevention
	rule   func(requester, holder Stamp) Verdict
	age    map[string]Stamp
	holder map[string]string // by resource
	held   []string          // resources in the order in which they were first held
	waits  []Edge            // From and Over, in the order in which the waits began

	see       func(Meeting, *Graph) bool
	processes []string
	again     []Edge // waits for a released resource that have yet to meet its new holder
}

// show calls see with the last meeting. A process that was rolled back holds and wants nothing.
func (m *meetings) show() {
	if m.see == nil {
		return
	}

	g := NewGraph()
	for _, p := range m.processes {
		g.meet(p)
	}
	for _, r := range m.held {
		if h, held := m.holder[r]; held && !slices.Contains(m.RolledBack, h) {
			_ = g.Holds(h, r) // each resource is listed once
		}
	}
	for _, w := range slices.Concat(m.waits, m.again) {
		if !slices.Contains(m.RolledBack, w.From) {
			g.Wants(w.From, w.Over)
		}
	}

	if !m.see(m.Meetings[len(m.Meetings)-1], g) {
		m.see = nil
	}
}

// meet decides the request of process for resource.
func (m *meetings) meet(process, resource string) {
	h, held := m.holder[resource]
	if !held {
		m.Meetings = append(m.Meetings, Meeting{Process: process, Resource: resource})
		m.take(process, resource)
		m.show()
		return
	}

	v := m.rule(m.age[process], m.age[h])
	m.Meetings = append(m.Meetings, Meeting{process, resource, h, v})
	switch v {
	case Wait:
		m.waits = append(m.waits, Edge{From: process, Over: resource})
		m.show()
	case Die:
		m.rollback(process)
	case Wound:
		// the first to get what the holder releases
		m.waits = slices.Insert(m.waits, 0, Edge{From: process, Over: resource})
		m.rollback(h)
	}
}

func (m *meetings) take(process, resource string) {
	m.holder[resource] = process
	if !slices.Contains(m.held, resource) {
		m.held = append(m.held, resource)
	}
}

// rollback rolls process back and releases its resources.
func (m *meetings) rollback(process string) {
	m.RolledBack = append(m.RolledBack, process)
	m.waits = slices.DeleteFunc(m.waits, func(w Edge) bool { return w.From == process })
	m.show()
	for _, r := range slices.Clone(m.held) {
		if m.holder[r] == process {
			delete(m.holder, r)
			m.pass(r)
		}
	}
}

// pass gives a free resource to the first process that waits for it. The others meet the new holder.
func (m *meetings) pass(resource string) {
	var line []Edge
	m.waits = slices.DeleteFunc(m.waits, func(w Edge) bool {
		if w.Over == resource {
			line = append(line, w)
		}
		return w.Over == resource
	})

	m.again = append(m.again, line...)
	for _, w := range line {
		m.again = slices.DeleteFunc(m.again, func(o Edge) bool { return o == w })
		if !slices.Contains(m.RolledBack, w.From) {
			m.meet(w.From, resource)
		}
	}
}
