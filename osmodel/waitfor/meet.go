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

// WatchPrevention is like Prevent. It also calls observe with each meeting and the graph after it, until observe
// returns false.
func (g *Graph) WatchPrevention(
	rule func(requester, holder Stamp) Verdict, observe func(Meeting, *Graph) bool,
) Prevention {
	sim := &deadlockPreventionSim{
		rule:      rule,
		observe:   observe,
		processes: g.processes,
		age:       map[string]Stamp{},
		holder:    map[string]string{},
	}
	for i, p := range g.processes {
		sim.age[p] = Stamp{Time: uint64(i), Node: p}
		for _, r := range g.holds[p] {
			sim.holder[r] = p
			sim.heldResources = append(sim.heldResources, r)
		}
	}

	for _, p := range g.processes {
		for _, r := range g.wants[p] {
			if !slices.Contains(sim.RolledBack, p) && sim.holder[r] != p {
				sim.decideRequest(p, r)
			}
		}
	}

	for _, w := range sim.waits {
		sim.Waiting = append(sim.Waiting, Edge{w.From, sim.holder[w.Over], w.Over})
	}
	return sim.Prevention
}

// deadlockPreventionSim computes a Prevention.
type deadlockPreventionSim struct {
	Prevention
	rule          func(requester, holder Stamp) Verdict
	age           map[string]Stamp
	holder        map[string]string // by resource
	heldResources []string          // resources in the order in which they were first held
	waits         []Edge            // From and Over, in the order in which the waits began

	observe      func(Meeting, *Graph) bool
	processes    []string
	waitsToRetry []Edge // waits for a released resource that have yet to meet its new holder
}

// notifyObserver calls observe with the last meeting. A process that was rolled back holds and wants nothing.
func (pr *deadlockPreventionSim) notifyObserver() {
	if pr.observe == nil {
		return
	}

	g := NewGraph()
	for _, p := range pr.processes {
		g.addProcess(p)
	}
	for _, r := range pr.heldResources {
		if h, held := pr.holder[r]; held && !slices.Contains(pr.RolledBack, h) {
			_ = g.Holds(h, r) // each resource is listed once
		}
	}
	for _, w := range slices.Concat(pr.waits, pr.waitsToRetry) {
		if !slices.Contains(pr.RolledBack, w.From) {
			g.Wants(w.From, w.Over)
		}
	}

	if !pr.observe(pr.Meetings[len(pr.Meetings)-1], g) {
		pr.observe = nil
	}
}

// decideRequest decides the request of process for resource.
func (pr *deadlockPreventionSim) decideRequest(process, resource string) {
	h, held := pr.holder[resource]
	if !held {
		pr.Meetings = append(pr.Meetings, Meeting{Process: process, Resource: resource})
		pr.acquire(process, resource)
		pr.notifyObserver()
		return
	}

	v := pr.rule(pr.age[process], pr.age[h])
	pr.Meetings = append(pr.Meetings, Meeting{process, resource, h, v})
	switch v {
	case Wait:
		pr.waits = append(pr.waits, Edge{From: process, Over: resource})
		pr.notifyObserver()
	case Die:
		pr.rollback(process)
	case Wound:
		// the first to get what the holder releases
		pr.waits = slices.Insert(pr.waits, 0, Edge{From: process, Over: resource})
		pr.rollback(h)
	}
}

func (pr *deadlockPreventionSim) acquire(process, resource string) {
	pr.holder[resource] = process
	if !slices.Contains(pr.heldResources, resource) {
		pr.heldResources = append(pr.heldResources, resource)
	}
}

// rollback rolls process back and releases its resources.
func (pr *deadlockPreventionSim) rollback(process string) {
	pr.RolledBack = append(pr.RolledBack, process)
	pr.waits = slices.DeleteFunc(pr.waits, func(w Edge) bool { return w.From == process })
	pr.notifyObserver()
	for _, r := range slices.Clone(pr.heldResources) {
		if pr.holder[r] == process {
			delete(pr.holder, r)
			pr.handOver(r)
		}
	}
}

// handOver gives a free resource to the first process that waits for it. The others meet the new holder.
func (pr *deadlockPreventionSim) handOver(resource string) {
	var waiters []Edge
	pr.waits = slices.DeleteFunc(pr.waits, func(w Edge) bool {
		if w.Over == resource {
			waiters = append(waiters, w)
		}
		return w.Over == resource
	})

	pr.waitsToRetry = append(pr.waitsToRetry, waiters...)
	for _, w := range waiters {
		pr.waitsToRetry = slices.DeleteFunc(pr.waitsToRetry, func(o Edge) bool { return o == w })
		if !slices.Contains(pr.RolledBack, w.From) {
			pr.decideRequest(w.From, resource)
		}
	}
}
