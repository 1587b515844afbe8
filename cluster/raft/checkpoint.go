package raft

// Checkpointer is a Machine that keeps a second copy of its state. That copy is useful only with the entries after it,
// so the log is never cut beyond it. The methods are safe for concurrent use with all others, and return at once.
type Checkpointer interface {
	// Checkpointed returns the index up to which the second copy allows the log to be cut.
	Checkpointed() uint64
	// RequestCheckpoint makes Checkpointed rise to Applied in the background.
	RequestCheckpoint()
}

// A checkpoint is due when the log since the last one weighs as much as the state, and at least checkpointWeightMin.
// That bounds both the log that a checkpoint holds back, and the bytes that checkpoints write for each entry.
const (
	checkpointEntryWeight = 2 << 10 // weight of an entry, beyond its bytes
	checkpointWeightMin   = 32 << 20
)

// isCheckpointDue reports whether a new checkpoint should be made. logWeight is the weight of the entries since the
// last one. keep is Options.Keep: a shorter log needs more frequent checkpoints.
func isCheckpointDue(logWeight, stateSize int64, keep uint64) bool {
	limit := max(stateSize, checkpointWeightMin)
	if keep > 0 {
		limit = min(limit, int64(min(keep, 1<<20))*10*checkpointEntryWeight)
	}
	return logWeight > limit
}

// holdForCheckpoint limits a compaction to the machine's checkpoint, and asks for a new one if that is due.
// hasPlaintext says that the log has entries which must go because they are not encrypted.
func (g *Group) holdForCheckpoint(job *compactionJob, hasPlaintext bool) {
	m, ok := g.options.Machine.(Checkpointer)
	if !ok {
		return
	}
	checkpointed := m.Checkpointed()
	applied := g.options.Machine.Applied()
	size := g.stateSize.Load()

	// With a size of 0 the checkpoint is due at the least weight, so the log stays short.
	if g.options.DiskNearlyFull != nil && g.options.DiskNearlyFull() {
		size = 0
	}

	weightSince := g.log.Weight(checkpointed, checkpointEntryWeight) - g.log.Weight(max(checkpointed, applied),
		checkpointEntryWeight)

	// Plaintext can be deleted only behind a new checkpoint. And a checkpoint is useless if the log no longer has the
	// entries that follow it.
	if hasPlaintext || checkpointed+1 < g.log.First() || isCheckpointDue(weightSince, size, g.options.Keep) {
		m.RequestCheckpoint()
	}
	job.cutIndex = min(job.cutIndex, checkpointed)
	job.cutIndexMax = min(job.cutIndexMax, checkpointed)
}
