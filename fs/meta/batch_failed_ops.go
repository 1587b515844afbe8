package meta

import (
	"dfs/blockstore/kv"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// FailedOp is an op of a Batch that was refused, or a commit that went into a file without a name. Its mount must
// rescue the bytes, but may die first or miss the answer. So from level.Programs on, the record of a journal ends with
// the failed ops of its last batch. The next batch replaces them, and an empty one with the same Upto removes them.
type FailedOp struct {
	Op      uint64 // its number in the journal
	Refused bool
	Why     fault.Kind
}

// failedOpsOffset is the length of the record of a marked journal without failed ops.
const failedOpsOffset = uptoBytes + len(cluster.PeerID{}) + 8 + 1

// Err returns the error of a refused op.
func (o FailedOp) Err() error { return fault.New("batch", o.Why, "op %d was refused earlier", o.Op) }

// FailedOpsOf returns the failed ops that the state r has for the journal of session, in order.
func FailedOpsOf(r kv.Reader, session uint64) ([]FailedOp, error) {
	b, _, err := r.Get(journalKey(session))
	_, failedOps := splitFailedOps(b)
	return failedOps, err
}

// splitFailedOps divides the record of a journal.
func splitFailedOps(record []byte) (head []byte, failedOps []FailedOp) {
	if len(record) <= failedOpsOffset {
		return record, nil
	}
	d := wire.NewReader(record[failedOpsOffset:])
	for range d.Count(BatchMax) {
		failedOps = append(failedOps, FailedOp{d.Uint(), d.Bool(), fault.Kind(d.Uint())})
	}
	return record[:failedOpsOffset:failedOpsOffset], failedOps
}

func appendFailedOps(head []byte, failedOps []FailedOp) []byte {
	b := wire.AppendUint(head, uint64(len(failedOps)))
	for _, op := range failedOps {
		b = wire.AppendUint(wire.AppendBool(wire.AppendUint(b, op.Op), op.Refused), uint64(op.Why))
	}
	return b
}

// repeatedFailures returns the earlier failed ops that b repeats, and the refusals among them.
func (b Batch) repeatedFailures(earlier []FailedOp) (repeated []FailedOp, failed []BatchFailure) {
	first := b.Upto - uint64(len(b.Ops)) + 1
	for _, op := range earlier {
		if op.Op < first || op.Op > b.Upto {
			continue
		}
		repeated = append(repeated, op)
		if op.Refused {
			failed = append(failed, BatchFailure{int(op.Op - first), op.Err()})
		}
	}
	return repeated, failed
}
