package raft

import (
	"encoding/binary"
	"slices"
	"time"
)

// quorumRound is one ReadIndex request. A quorum confirms the leader, and the answer has the commit index.
type quorumRound struct {
	ctx        string
	startedAt  time.Duration
	tokens     []uint64
	leaseRound uint64 // number of the lease table's round; 0: none
	term       uint64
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

// startReadRound begins one round for all waiting readers.
func (c *Core) startReadRound() {
	if len(c.pendingReads) == 0 || c.leader.IsZero() || (c.leading && c.lead.termIndex == 0) {
		return
	}

	readRoundCount := 0 // over slow links, many rounds for leases are in progress too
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

// roundConfirmed handles the answer to a round.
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
