package repair

var (
	NoteArrival     = (*Jobs).noteArrival
	RaiseUnlessFull = (*Jobs).restoreUnlessFull
)
