package meta

import (
	"dfs/blockstore/kv"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// FailedOp is an op of a Batch that was refused, or a commit that went into a file without a name. Its mount must
// rescue the bytes, but may die first or miss the answer. So from level.Programs on, the record of a journal ends with
// the setbacks of its last batch. The next batch replaces them, and an empty one with the same Upto removes them.
type FailedOp struct {
	Op      uint64 // its number in the journal
	Refused bool
	Why     fault.Kind
}

// setbacksAt is the length of the record of a marked journal without setbacks.
const setbacksAt = uptoLen + len(cluster.PeerID{}) + 8 + 1

// Err returns the error of a refused op.
func (o FailedOp) Err() error { return fault.New("batch", o.Why, "op %d was refused earlier", o.Op) }

// FailedOpsOf returns the setbacks that the state r has for the journal of session, in order.
func FailedOpsOf(r kv.Reader, session uint64) ([]FailedOp, error) {
	b, _, err := r.Get(journalKey(session))
	_, all := splitFailedOps(b)
	return all, err
}

// splitFailedOps divides the record of a journal.
func splitFailedOps(record []byte) (head []byte, all []FailedOp) {
	if len(record) <= setbacksAt {
		return record, nil
	}
	d := wire.NewReader(record[setbacksAt:])
	for range d.Count(BatchMax) {
		all = append(all, FailedOp{d.Uint(), d.Bool(), fault.Kind(d.Uint())})
	}
	return record[:setbacksAt:setbacksAt], all
}

func appendFailedOps(head []byte, all []FailedOp) []byte {
	b := wire.AppendUint(head, uint64(len(all)))
	for _, s := range all {
		b = wire.AppendUint(wire.AppendBool(wire.AppendUint(b, s.Op), s.Refused), uint64(s.Why))
	}
	return b
}

// repeatedFailures returns the setbacks of ops that b repeats, and the failures among them.
func (b Batch) repeatedFailures(all []FailedOp) (some []FailedOp, failed []BatchFailure) {
	first := b.Upto - uint64(len(b.Ops)) + 1
	for _, s := range all {
		if s.Op < first || s.Op > b.Upto {
			continue
		}
		some = append(some, s)
		if s.Refused {
			failed = append(failed, BatchFailure{int(s.Op - first), s.Err()})
		}
	}
	return some, failed
}
