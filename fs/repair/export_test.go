package repair

var NoteArrival = (*Jobs).noteArrival
