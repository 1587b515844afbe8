package raft

import (
	"encoding/binary"
	"slices"
	"time"
)

// quorumRound is one ReadIndex request to the library. A quorum confirms that the leader still leads, and the answer
// has the commit index. A round serves reads, or the renewals of leases, or only sends heartbeats.
type quorumRound struct {
	ctx        string // identifies the round in the library's answer
	startedAt  time.Duration
	tokens     []uint64 // of the reads that it answers
	leaseRound uint64   // number of the lease table's round; 0: none
	term       uint64   // in which it began
}

// ReadIndex asks for a log index whose state contains everything that happened before the call. The answer is a
// ReadIndexResult with the returned token. It may arrive only after a leader is elected.
func (c *Core) ReadIndex(now time.Duration) (token uint64) {
	c.now = now
	c.lastToken++
	c.pendingReads = append(c.pendingReads, c.lastToken)
	return c.lastToken
}

// CancelRead reports that the caller no longer waits for a ReadIndexResult.
func (c *Core) CancelRead(token uint64) {
	drop := func(t uint64) bool { return t == token }
	c.pendingReads = slices.DeleteFunc(c.pendingReads, drop)
	for _, r := range c.rounds {
		r.tokens = slices.DeleteFunc(r.tokens, drop)
	}
}

// startReadRound begins one round for all waiting reads, if a leader can answer it and fewer than readRoundsMax are in
// progress.
func (c *Core) startReadRound() {
	// A leader's commit index may be too old until an entry of its own term is committed.
	if len(c.pendingReads) == 0 || c.leader.IsZero() || (c.leading && c.lead.termIndex == 0) {
		return
	}

	readRoundCount := 0 // rounds for leases do not count: over slow links there are many
	for _, r := range c.rounds {
		if r.tokens != nil {
			readRoundCount++
		}
	}
	if readRoundCount >= readRoundsMax {
		return
	}

	c.beginRound(&quorumRound{tokens: c.pendingReads})
	c.pendingReads = nil
}

// beginRound gives r its identity and passes it to the library. The identity includes the session, so that it differs
// from those of other peers and of earlier runs.
func (c *Core) beginRound(r *quorumRound) {
	c.roundSeq++
	ctx := binary.BigEndian.AppendUint64(nil, c.opts.Session)
	ctx = binary.BigEndian.AppendUint64(ctx, c.roundSeq)
	r.ctx = string(ctx)
	r.startedAt = c.now
	r.term = c.term
	c.rounds = append(c.rounds, r)
	c.node.ReadIndex(ctx)
}

// roundConfirmed answers the reads or renewals of the round ctx with the commit index. It ignores a round that was
// given up.
func (c *Core) roundConfirmed(ctx string, index uint64) {
	n := slices.IndexFunc(c.rounds, func(r *quorumRound) bool { return r.ctx == ctx })
	if n < 0 {
		return
	}

	r := c.rounds[n]
	c.rounds = slices.Delete(c.rounds, n, n+1)

	// A round of an earlier term belongs to a table that no longer exists.
	if r.leaseRound > 0 && c.leading && r.term == c.term {
		c.lead.leaseTable.RoundConfirmed(c.now, r.leaseRound, index)
	}

	// A read must also include an entry that a distant proposer may already have applied (shortcut.go).
	for _, token := range r.tokens {
		c.out.Reads = append(c.out.Reads, ReadIndexResult{token, max(index, c.shortcut.promisedIndex)})
	}
}

// retryRounds gives up rounds that got no answer in time, or that began in an earlier term. Their readers wait for the
// next round. A round for leases is not repeated, because the next renewal begins another one.
func (c *Core) retryRounds() {
	c.rounds = slices.DeleteFunc(c.rounds, func(r *quorumRound) bool {
		if r.term == c.term && c.now-r.startedAt < roundRetry+3*c.timing.delay { // a follower needs two round trips
			return false
		}
		c.pendingReads = append(c.pendingReads, r.tokens...)
		return true
	})
}
