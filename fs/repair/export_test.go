package repair

var (
	NoteArrival     = (*Jobs).recordFarStateArrival
	RaiseUnlessFull = (*Jobs).restoreUnlessFull
)
