package paging

import "fmt"

// WorkingSetStep is the result of a reference under the working set policy (Denning 1968).
type WorkingSetStep struct {
	Page    int64
	Fault   bool
	Dropped []int64 // pages that left the window, in the order of their last use
	Size    int     // pages in the set after this reference
}

// WorkingSet keeps exactly the pages of the last window references, the current one included, in as many frames as that
// takes.
func WorkingSet(refs []Ref, window int) ([]WorkingSetStep, error) {
	if window < 1 {
		return nil, fmt.Errorf("paging: a window of %d references, want at least 1", window)
	}
	lastUse := map[int64]int{} // last use of each page in the set
	steps := make([]WorkingSetStep, len(refs))
	for i, r := range refs {
		s := WorkingSetStep{Page: r.Page}
		_, present := lastUse[r.Page]
		s.Fault = !present
		lastUse[r.Page] = i
		if old := i - window; old >= 0 && lastUse[refs[old].Page] == old {
			delete(lastUse, refs[old].Page)
			s.Dropped = append(s.Dropped, refs[old].Page)
		}
		s.Size = len(lastUse)
		steps[i] = s
	}
	return steps, nil
}
