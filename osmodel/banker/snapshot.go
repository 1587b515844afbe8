package banker

import (
	"io"
	"slices"

	"dfs/osmodel/trace"
)

// Snapshot is the state of resources with several instances: the processes that hold and want them.
type Snapshot struct {
	Resources []string // in the order of their first mention
	Total     []int64
	Available []int64
	Holders   []Holder // in the order of their first mention; later ones count as younger
}

// ReadSnapshot reads a snapshot, one fact a line. Without N it means one instance:
//
//	RESOURCE has N
//	PROCESS holds RESOURCE [N]
//	PROCESS wants RESOURCE [N]
//
// A resource without a line of its own has one instance. Mistakes in the trace are errors of type *trace.Error; holding
// more than there is counts as one.
func ReadSnapshot(r io.Reader) (Snapshot, error) {
	lines, err := trace.Facts(r, "holds", "wants", "has")
	if err != nil {
		return Snapshot{}, err
	}
	return parseSnapshot(lines)
}

func parseSnapshot(lines []trace.Line) (Snapshot, error) {
	var s Snapshot
	for _, l := range lines { // all totals first, because the lines may have any order
		if err := s.addResource(l); err != nil {
			return s, err
		}
	}

	s.Available = slices.Clone(s.Total)
	for _, l := range lines {
		if l.Words[1] == "has" {
			continue
		}
		if err := s.addFact(l); err != nil {
			return s, err
		}
	}

	if len(s.Holders) == 0 {
		return s, trace.Errorf("no process in it: a line is PROCESS holds RESOURCE or PROCESS wants RESOURCE")
	}
	return s, nil
}

// addResource adds the resource of a line, and sets its total if the line has it.
func (s *Snapshot) addResource(l trace.Line) error {
	if len(l.Words) < 3 || len(l.Words) > 4 || !slices.Contains([]string{"has", "holds", "wants"}, l.Words[1]) ||
		(l.Words[1] == "has" && len(l.Words) != 3) {
		return l.Errorf("want RESOURCE has N, PROCESS holds RESOURCE [N] or PROCESS wants RESOURCE [N]")
	}

	isTotalLine := l.Words[1] == "has"
	name := l.Words[2]
	if isTotalLine {
		name = l.Words[0]
	}
	if _, err := l.Name(name, "RESOURCE"); err != nil {
		return err
	}

	k := slices.Index(s.Resources, name)
	if k < 0 {
		if len(s.Resources) == MaxTypes {
			return l.Errorf("more than %d resources", MaxTypes)
		}
		k = len(s.Resources)
		s.Resources = append(s.Resources, name)
		s.Total = append(s.Total, 1)
	}

	if !isTotalLine {
		return nil
	}
	n, err := l.Number64(l.Words[2], "N", 0)
	s.Total[k] = n
	return err
}

// addFact adds a line that says that a process holds or wants something.
func (s *Snapshot) addFact(l trace.Line) error {
	if _, err := l.Name(l.Words[0], "PROCESS"); err != nil {
		return err
	}
	n := int64(1)
	if len(l.Words) == 4 {
		var err error
		if n, err = l.Number64(l.Words[3], "N", 0); err != nil {
			return err
		}
	}
	i := slices.IndexFunc(s.Holders, func(h Holder) bool { return h.ID == l.Words[0] })
	if i < 0 {
		if len(s.Holders) == MaxProcesses {
			return l.Errorf("more than %d processes", MaxProcesses)
		}
		i = len(s.Holders)
		zeros := make([]int64, len(s.Resources))
		s.Holders = append(s.Holders, Holder{
			ID:        l.Words[0],
			Allocated: zeros,
			Request:   slices.Clone(zeros),
			Started:   int64(i),
		})
	}

	k := slices.Index(s.Resources, l.Words[2])
	if l.Words[1] == "wants" {
		if s.Holders[i].Request[k] > trace.MaxNumber-n {
			return l.Errorf("%s wants more than %d", l.Words[0], int64(trace.MaxNumber))
		}
		s.Holders[i].Request[k] += n
		return nil
	}

	if n > s.Available[k] {
		return l.Errorf("of %s there is %d, and %d free", l.Words[2], s.Total[k], s.Available[k])
	}
	s.Available[k] -= n
	s.Holders[i].Allocated[k] += n
	return nil
}

// Analyse returns the deadlocked processes; the processes that hold nothing and wait for them, or for more than there
// is; and an order in which the others finish.
func (s Snapshot) Analyse() (deadlocked, blockedBehind, finishOrder []string) {
	deadlocked, finished := Detect(s.Available, s.Holders)
	work := slices.Clone(s.Available)
	var emptyHanded []Holder // they hold nothing: they block no other process, but may wait for ever
	for _, h := range s.Holders {
		if isZero(h.Allocated) {
			emptyHanded = append(emptyHanded, h)
		}
	}

	for _, id := range finished {
		i := slices.IndexFunc(s.Holders, func(h Holder) bool { return h.ID == id })
		if !isZero(s.Holders[i].Allocated) {
			addInto(work, s.Holders[i].Allocated)
			finishOrder = append(finishOrder, id)
		}
	}

	for _, h := range emptyHanded {
		if allAtMost(h.Request, work) {
			finishOrder = append(finishOrder, h.ID)
		} else {
			blockedBehind = append(blockedBehind, h.ID)
		}
	}
	return deadlocked, blockedBehind, finishOrder
}
