package plane

// A task that names a batch in Spec.AfterAny waits until all tasks of that batch have ended, in whatever state. The
// keys resemble those for Spec.AfterBatches. But the count rises again when a task of the batch is retried.
//
//	03 'f' batch follower           the follower waits for the end of the batch
//	03 'g' batch                    type batchRemainder; only from the first follower until all tasks have ended
const (
	keyAnyFollower = 'f'
	keyUnended     = 'g'
)

// awaitEnds records that t must wait for the batches in t.AfterAny. A forgotten task has ended.
func (m *stateMutator) awaitEnds(t *Task) {
	for _, batch := range t.AfterAny {
		if m.hasUnendedTasks(batch) {
			m.putRaw(key(keyAnyFollower, batch, t.ID), nil)
			t.Waits = ForDependency
		}
	}
}

// hasUnendedTasks reports whether a batch has pending or running tasks. If so, their number is stored from now on.
func (m *stateMutator) hasUnendedTasks(batch uint64) bool {
	var unended batchRemainder
	if m.load(key(keyUnended, batch), &unended) {
		return true
	}

	for _, id := range m.batchIDs(batch) {
		var t Task
		if m.load(key(keyTask, id), &t) && t.Batch == batch && !t.State.Ended() {
			unended.Tasks++
		}
	}
	if unended.Tasks > 0 {
		m.save(key(keyUnended, batch), &unended)
	}
	return unended.Tasks > 0
}

// countEndForFollowers counts the end of t. It reports whether followers have waited for only this end.
func (m *stateMutator) countEndForFollowers(t *Task) bool {
	var unended batchRemainder
	if !m.load(key(keyUnended, t.Batch), &unended) {
		return false
	}

	unended.Tasks--
	if unended.Tasks > 0 {
		m.save(key(keyUnended, t.Batch), &unended)
		return false
	}
	m.delete(key(keyUnended, t.Batch))
	return true
}

// countRetryForFollowers lets the followers that still wait for the batch of t wait for its new end, too.
func (m *stateMutator) countRetryForFollowers(t *Task) {
	var unended batchRemainder
	if m.load(key(keyUnended, t.Batch), &unended) || len(m.anyFollowerKeys(t, 1)) > 0 {
		unended.Tasks++
		m.save(key(keyUnended, t.Batch), &unended)
	}
}

// anyFollowerKeys returns up to limit keys of the followers of t's batch, if all its tasks have ended.
func (m *stateMutator) anyFollowerKeys(t *Task, limit int) [][]byte {
	if m.load(key(keyUnended, t.Batch), &batchRemainder{}) {
		return nil
	}
	keys, _ := m.scanKeys(key(keyAnyFollower, t.Batch), nil, limit)
	return keys
}
