package repair

var (
	NoteArrival     = (*Jobs).recordFarStateArrival
	RaiseUnlessFull = (*Jobs).restoreUnlessFull
)

// ReapTimeout is the time limit of a pass over orphans.
const ReapTimeout = reapTimeout
