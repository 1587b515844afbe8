package plane

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// A task that names a batch in Spec.AfterBatches is a follower of that batch. It has one key for the whole batch, and
// the batch has a count, so the cost of neither grows with the size of the other.
//
//	03 'F' batch follower           the follower waits for the batch
//	03 'O' batch                    type batchRemainder; only from the first follower until all tasks have succeeded
const (
	keyFollower  = 'F'
	keyRemainder = 'O'
)

// batchRemainder counts the tasks of a batch that have not succeeded. A failed task counts, because it may be retried.
type batchRemainder struct{ Tasks uint64 }

func (r *batchRemainder) fields(f *wire.FieldCodec) { wire.Uints(f, &r.Tasks) }

// awaitBatches records that t must wait for the unfinished batches in t.AfterBatches. remainders caches the results of
// countRemainder for one op.
func (m *stateMutator) awaitBatches(op string, t *Task, remainders map[uint64]uint64) (err error) {
	for _, batch := range t.AfterBatches {
		if _, counted := remainders[batch]; !counted {
			remainders[batch], err = m.countRemainder(op, batch)
			if err != nil {
				return err
			}
		}
		if remainders[batch] > 0 {
			m.putRaw(key(keyFollower, batch, t.ID), nil)
			t.Waits = ForDependency
		}
	}
	return nil
}

// countRemainder stores and returns the batchRemainder of a batch. The error is fault.Refused if one of its tasks has
// failed, was cancelled or is forgotten.
func (m *stateMutator) countRemainder(op string, first uint64) (uint64, error) {
	var batch Batch
	if !m.load(key(keyBatch, first), &batch) || batch.Stored < batch.Size {
		return 0, fault.New(op, fault.Refused,
			"tasks of the batch of task %d, which it follows, have left the history", first)
	}

	var remainder batchRemainder
	for id := first; id < first+batch.Size; id++ {
		t, err := m.loadTask(id)
		switch {
		case err != nil:
			return 0, err
		case !t.State.Ended():
			remainder.Tasks++
		case t.State != TaskDone:
			return 0, fault.New(op, fault.Refused, "task %d, which it follows, has %s", id, t.State)
		}
	}

	if remainder.Tasks > 0 {
		m.save(key(keyRemainder, first), &remainder)
	}
	return remainder.Tasks, nil
}

// countEndInBatch counts the end of t. It reports whether that end decides the fate of the followers of its batch.
func (m *stateMutator) countEndInBatch(t *Task) bool {
	var remainder batchRemainder
	if !m.load(key(keyRemainder, t.Batch), &remainder) {
		return false
	}
	if t.State != TaskDone {
		return len(m.followerKeys(t, 1)) > 0
	}

	remainder.Tasks--
	if remainder.Tasks > 0 {
		m.save(key(keyRemainder, t.Batch), &remainder)
		return false
	}
	m.delete(key(keyRemainder, t.Batch))
	return true
}

// followerKeys returns up to limit keys of the followers whose fate the ended task t has decided.
func (m *stateMutator) followerKeys(t *Task, limit int) [][]byte {
	if t.State == TaskDone && m.load(key(keyRemainder, t.Batch), &batchRemainder{}) {
		return nil
	}
	keys, _ := m.scanKeys(key(keyFollower, t.Batch), nil, limit)
	return keys
}

// dependencyKeys returns the keys that t has while it waits for all tasks that it follows.
func (t *Task) dependencyKeys() (keys [][]byte) {
	for _, id := range t.After {
		keys = append(keys, key(keyDependent, id, t.ID))
	}
	for _, batch := range t.AfterBatches {
		keys = append(keys, key(keyFollower, batch, t.ID))
	}
	for _, batch := range t.AfterAny {
		keys = append(keys, key(keyAnyFollower, batch, t.ID))
	}
	return keys
}
