package ledger

// Position is the kind of the record whose Count is the last log index that a daemon has applied.
const Position RecordKind = 60

// Unacknowledged is the kind of a record for writes of other mounts that cached pages may still lack. They lie within
// the bytes [ID, End) of Ino, and the newest has the log index Count.
const Unacknowledged RecordKind = 61

// TakePosition returns the record of the kind Position, which it adds if necessary, and the index that it has now.
func (l *Ledger) TakePosition() (_ *Record, index uint64) {
	for r, e := range l.All(Position) {
		return r, e.Count
	}
	return l.Add(RecordContent{Kind: Position}), 0
}
