package waitfor

import "slices"

// Probe is a message of edge chasing. Initiator asks whether it waits for itself; From, which waits for To, passes the
// question on.
type Probe struct {
	Initiator, From, To string
	epoch               uint64 // identifies the wait From -> To, to recognize phantoms later
}

// Sites models processes on several sites that detect deadlocks by edge chasing (Chandy, Misra, Haas 1983, AND model).
// Messages arrive in order. No site sees the whole graph; the initiator learns of a deadlock when its own probe comes
// back. Waits may have ended meanwhile, so confirm a declared deadlock before ending a process for it.
type Sites struct {
	waits             map[string][]waitEdge
	lastEpoch         uint64
	receivedProbes    map[string]map[string]Probe // by initiator and process: the probe that told the process
	queue             []Probe                     // sent and not yet delivered
	declaredDeadlocks []string
}

type waitEdge struct {
	target string
	epoch  uint64
}

// NewSites makes a model without waits.
func NewSites() *Sites {
	return &Sites{waits: map[string][]waitEdge{}, receivedProbes: map[string]map[string]Probe{}}
}

// Wait adds waits of process for others.
func (s *Sites) Wait(process string, on ...string) {
	for _, o := range on {
		s.lastEpoch++
		s.waits[process] = append(s.waits[process], waitEdge{o, s.lastEpoch})
	}
}

// Stop ends all waits of process: it got what it wanted, or gave up.
func (s *Sites) Stop(process string) { delete(s.waits, process) }

// Chase starts a new question of initiator, and returns the probes that it sends: none if it does not wait.
func (s *Sites) Chase(initiator string) []Probe {
	s.receivedProbes[initiator] = map[string]Probe{}
	return s.sendProbes(initiator, initiator)
}

func (s *Sites) sendProbes(initiator, from string) []Probe {
	var probes []Probe
	for _, w := range s.waits[from] {
		probes = append(probes, Probe{initiator, from, w.target, w.epoch})
	}
	s.queue = append(s.queue, probes...)
	return probes
}

// Deliver delivers the oldest probe. A receiver that waits passes it on along its own waits, once for each initiator.
// Other receivers drop it. ok is false if there is no probe.
func (s *Sites) Deliver() (p Probe, ok bool) {
	if len(s.queue) == 0 {
		return Probe{}, false
	}

	p = s.queue[0]
	s.queue = s.queue[1:]
	probes := s.receivedProbes[p.Initiator]
	if _, seen := probes[p.To]; seen || len(s.waits[p.To]) == 0 {
		return p, true
	}

	probes[p.To] = p
	if p.To == p.Initiator {
		s.declaredDeadlocks = append(s.declaredDeadlocks, p.Initiator)
		return p, true
	}
	s.sendProbes(p.Initiator, p.To)
	return p, true
}

// Run delivers all probes and returns them in order.
func (s *Sites) Run() (delivered []Probe) {
	for p, ok := s.Deliver(); ok; p, ok = s.Deliver() {
		delivered = append(delivered, p)
	}
	return delivered
}

// Declared returns the initiators whose probes came back, in order.
func (s *Sites) Declared() []string { return slices.Clone(s.declaredDeadlocks) }

// Confirm checks that every wait on the way of the returned probe is still the same. It returns the cycle if all are;
// otherwise the deadlock was a phantom.
func (s *Sites) Confirm(initiator string) (cycle []string, real bool) {
	probes := s.receivedProbes[initiator]
	current := initiator
	for {
		p, ok := probes[current]
		if !ok || !slices.Contains(s.waits[p.From], waitEdge{p.To, p.epoch}) {
			return nil, false
		}
		cycle = append(cycle, p.From)
		if current = p.From; current == initiator {
			slices.Reverse(cycle)
			return cycle, true
		}
	}
}
