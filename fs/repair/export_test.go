package repair

var (
	RecordFarStateArrival = (*Jobs).recordFarStateArrival
	RestoreUnlessFull     = (*Jobs).restoreUnlessFull
)

// ReapTimeout is the time limit of a pass over orphans.
const ReapTimeout = reapTimeout
