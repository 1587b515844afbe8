package repair

var (
	RecordSnapshotArrival = (*Jobs).recordSnapshotArrival
	RestoreUnlessFull     = (*Jobs).restoreUnlessFull
)

// ReapTimeout is the time limit of a pass over orphans.
const ReapTimeout = reapTimeout
