package banker

import "slices"

// Restore makes the bank with this total, these processes in order of registration and these waiting requests in order
// of arrival, as Total, Processes and Waiting return them. It has the errors of New and Register, and ErrNeed and
// ErrUnknown for a request.
func Restore(total []int64, processes []Process, waiting []Request) (*Bank, error) {
	b, err := New(total)
	if err != nil {
		return nil, err
	}

	for _, p := range processes {
		if err := b.Register(p.ID, p.Max, p.Allocated); err != nil {
			return nil, err
		}
	}

	for _, r := range waiting {
		i := b.processIndex(r.ID)
		switch {
		case i < 0:
			return nil, ErrUnknown
		case !b.isValidVector(r.Want):
			return nil, ErrShape
		case b.waitingIndex(r.ID) >= 0:
			return nil, ErrWaiting
		case !allAtMost(r.Want, b.processes[i].Need()):
			return nil, ErrNeed
		}
		b.waitingRequests = append(b.waitingRequests, Request{r.ID, slices.Clone(r.Want), r.Overtaken})
	}
	return b, nil
}
