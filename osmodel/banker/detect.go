package banker

import (
	"cmp"
	"slices"
)

// Holder is a process in deadlock detection: the units that it holds and waits for now. There are no claims.
type Holder struct {
	ID        string
	Allocated []int64
	Request   []int64
	Priority  int   // higher is more important
	Started   int64 // start time; later is younger
}

// Detect returns the deadlocked holders, and an order in which the others finish. A process that holds nothing blocks
// no other and counts as finished. Every process whose request can be met is assumed to finish and give back its units.
func Detect(available []int64, holders []Holder) (deadlocked, finished []string) {
	work := slices.Clone(available)
	done := make([]bool, len(holders))
	for i, h := range holders {
		if isZero(h.Allocated) {
			done[i] = true
			finished = append(finished, h.ID)
		}
	}

	for progress := true; progress; {
		progress = false
		for i, h := range holders {
			if !done[i] && allAtMost(h.Request, work) {
				addInto(work, h.Allocated)
				done[i] = true
				progress = true
				finished = append(finished, h.ID)
			}
		}
	}

	for i, h := range holders {
		if !done[i] {
			deadlocked = append(deadlocked, h.ID)
		}
	}
	return deadlocked, finished
}

// Recover returns the processes to end, one after the other, until no deadlock is left. Each victim is the least
// important deadlocked process, then the youngest, then the one that holds least, then the first in order.
func Recover(available []int64, holders []Holder) (victims []string) {
	work := slices.Clone(available)
	survivors := slices.Clone(holders)
	for {
		deadlocked, _ := Detect(work, survivors)
		if len(deadlocked) == 0 {
			return victims
		}

		victim := -1
		for i, holder := range survivors {
			if slices.Contains(deadlocked, holder.ID) && (victim < 0 || isBetterVictim(holder, survivors[victim])) {
				victim = i
			}
		}

		victims = append(victims, survivors[victim].ID)
		addInto(work, survivors[victim].Allocated)
		survivors = slices.Delete(survivors, victim, victim+1)
	}
}

// isBetterVictim reports whether a is a better victim than b.
func isBetterVictim(a, b Holder) bool {
	return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(b.Started, a.Started),
		cmp.Compare(sum(a.Allocated), sum(b.Allocated))) < 0
}

func sum(v []int64) (n int64) {
	for _, k := range v {
		n += k
	}
	return n
}
