package raft

import (
	"dfs/cluster/raft/wal"
)

// compactionJob tells the writer how far it may cut the log.
type compactionJob struct {
	cutIndex    uint64   // normally the log is cut up to here, which leaves entries for followers
	cutIndexMax uint64   // it is never cut further, because this peer needs the later entries itself
	conf        wal.Conf // as of the newest applied entry
}

// compact asks the writer to delete the entries that neither this machine nor a reasonably slow follower needs. It also
// asks for a flush of the state if one is due. It runs in a turn.
func (g *Group) compact() {
	g.applyQueue.push(applyJob{measureState: true}) // for the next compaction
	g.core.SetStateSize(g.stateSize.Load())

	durable := g.durableIndex.Load()
	applied := g.core.appliedIndex
	cutIndexMax := min(durable, applied)
	g.writeQueue.push(writeJob{compact: &compactionJob{min(cutIndexMax, g.compactLimit(applied)), cutIndexMax,
		g.core.Conf()}})

	unflushed := g.log.Weight(durable, entryWeight) - g.log.Weight(max(durable, applied), entryWeight)
	if g.flusher != nil && isFlushDue(unflushed, g.stateSize.Load(), g.options.Keep) {
		g.flusher.request()
	}
}

// compactLimit returns the index up to which the log may be cut. Later entries are kept for followers that are catching
// up or were away for a while.
func (g *Group) compactLimit(applied uint64) uint64 {
	indexBack := func(n uint64) uint64 { return applied - min(applied, n) }
	followerLimit := max(g.core.followerCutLimit(), indexBack(holdEntriesMax))
	if g.options.Keep > 0 {
		return min(indexBack(g.options.Keep), followerLimit)
	}
	return min(max(g.core.breakEvenIndex(), indexBack(keepEntriesMax)), indexBack(keepEntriesMin),
		followerLimit)
}

// runCompaction marks the log as synced and cuts it. It cuts beyond job.cutIndex if the log has plaintext, is larger
// than Options.KeepBytes, or is on a nearly full disk. It runs on the writer.
func (g *Group) runCompaction(job *compactionJob) error {
	if err := g.log.MarkSynced(); err != nil {
		return err
	}

	encrypts := g.options.Cipher.Enabled()
	hasPlaintext, err := g.log.HasPlaintext()
	if err != nil {
		return err
	}
	g.encrypted.Store(encrypts && !hasPlaintext)
	if hasPlaintext && g.flusher != nil {
		g.flusher.request() // unencrypted entries can be deleted only after the state is flushed
	}

	g.holdForCheckpoint(job, hasPlaintext)
	if job.cutIndexMax == 0 {
		return nil
	}

	if err := g.log.Compact(job.cutIndex, job.conf); err != nil {
		return err
	}

	// Plaintext must go, and a full disk has no room for entries that only followers need.
	if hasPlaintext || (g.options.DiskNearlyFull != nil && g.options.DiskNearlyFull()) {
		return g.log.Compact(job.cutIndexMax, job.conf)
	}
	if g.log.Size() > g.options.KeepBytes {
		return g.log.Compact(min(job.cutIndexMax, g.log.OldestWithin(g.options.KeepBytes/2, 0)), job.conf)
	}
	return nil
}

// Encrypted reports whether all proposals in the log on disk are known to be encrypted.
func (g *Group) Encrypted() bool { return g.encrypted.Load() }
