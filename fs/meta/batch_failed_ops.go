package meta

import (
	"dfs/blockstore/kv"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// FailedOp is an op of a Batch that was refused, or a commit that went into a file without a name. The op's mount must
// rescue the bytes, but it may die first or miss the answer. So from level.Programs on, the journal record ends with
// the failed ops of the last batch. The next batch replaces them, and an empty one with the same Upto removes them.
type FailedOp struct {
	Op      uint64     // the op's number in the journal
	Refused bool       // false for a commit into a file without a name
	Why     fault.Kind // the kind of the refusal
}

// failedOpsOffset is where the failed ops begin in a journal record: after Upto, the peer, In and the mark.
const failedOpsOffset = uptoBytes + len(cluster.PeerID{}) + 8 + 1

// Err returns the error of a refused op.
func (o FailedOp) Err() error { return fault.New("batch", o.Why, "op %d was refused earlier", o.Op) }

// FailedOpsOf returns the failed ops that the state r has for the journal of session, in order.
func FailedOpsOf(r kv.Reader, session uint64) ([]FailedOp, error) {
	b, _, err := r.Get(journalKey(session))
	_, failedOps := splitFailedOps(b)
	return failedOps, err
}

// splitFailedOps returns a journal record without its failed ops, and those ops.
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

// appendFailedOps is the inverse of splitFailedOps. head must have failedOpsOffset bytes.
func appendFailedOps(head []byte, failedOps []FailedOp) []byte {
	b := wire.AppendUint(head, uint64(len(failedOps)))
	for _, op := range failedOps {
		b = wire.AppendUint(wire.AppendBool(wire.AppendUint(b, op.Op), op.Refused), uint64(op.Why))
	}
	return b
}

// repeatedFailures returns those of the earlier failed ops that b contains again, and a BatchFailure for each one that
// was refused. So a repeated batch gets the same answer as the first time.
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
