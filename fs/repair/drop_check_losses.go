package repair

import (
	"time"

	"dfs/blockstore"
	"dfs/net/caps"
)

var suspectedLossesMax = caps.New("unconfirmed losses", 1<<16, 2) // per table of suspectedLosses

// lossStaleAfter is the time without a new entry after which a full earliestFindings table is discarded.
const lossStaleAfter = 24 * time.Hour

// suspectedLoss records that some blocks of a span were bad on all holders.
type suspectedLoss struct {
	blocks    uint32
	firstSeen time.Time
}

// suspectedLosses keeps suspected losses until a second check confirms them. It has two bounded tables. A scan over a
// large loss revisits a span only in its next pass, so earliestFindings keeps the first entries and admits no more when
// full. Other callers retry soon, so latestFindings is simply cleared when full.
type suspectedLosses struct {
	earliestFindings, latestFindings map[blockstore.Span]suspectedLoss
	lastAdmittedAt                   time.Time // last insertion into earliestFindings
}

func (l *suspectedLosses) forget(s blockstore.Span) {
	delete(l.earliestFindings, s)
	delete(l.latestFindings, s)
}

// confirm records a suspected loss, and reports whether the same loss was first seen at least minAge ago.
func (l *suspectedLosses) confirm(s blockstore.Span, blocks uint32, minAge time.Duration) bool {
	finding, known := l.earliestFindings[s]
	if !known {
		finding = l.latestFindings[s]
	}
	if finding.blocks != blocks {
		finding = suspectedLoss{blocks, time.Now()}
	}

	l.forget(s)
	if l.earliestFindings == nil ||
		(time.Since(l.lastAdmittedAt) > lossStaleAfter && suspectedLossesMax.Full(len(l.earliestFindings))) {
		l.earliestFindings = map[blockstore.Span]suspectedLoss{}
	}
	confirmed := time.Since(finding.firstSeen) >= minAge
	if !confirmed && !suspectedLossesMax.Full(len(l.earliestFindings)) {
		l.earliestFindings[s] = finding
		l.lastAdmittedAt = time.Now()
		return false
	}

	if l.latestFindings == nil || suspectedLossesMax.Full(len(l.latestFindings)) {
		l.latestFindings = map[blockstore.Span]suspectedLoss{}
	}
	l.latestFindings[s] = finding
	return confirmed
}
