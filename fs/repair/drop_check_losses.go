package repair

import (
	"time"

	"dfs/blockstore"
	"dfs/net/caps"
)

var suspectedLossesMax = caps.New("unconfirmed losses", 1<<16, 2) // in each of two tables

// lossStaleAfter is the time after which nobody is expected to ask again for the spans of a full table.
const lossStaleAfter = 24 * time.Hour

// suspectedLoss is the finding that some blocks of a span are bad everywhere.
type suspectedLoss struct {
	blocks    uint32
	firstSeen time.Time
}

// suspectedLosses remembers findings until they are repeated. A walk over a large loss repeats them only in its next
// pass, so the first ones stay until then. Other work repeats its findings soon, and needs only the latest ones.
type suspectedLosses struct {
	earliestFindings, latestFindings map[blockstore.Span]suspectedLoss
	lastAdmittedAt                   time.Time // of the newest loss in earliestFindings
}

func (l *suspectedLosses) forget(s blockstore.Span) {
	delete(l.earliestFindings, s)
	delete(l.latestFindings, s)
}

// confirm records a finding, and reports whether the same one was made at least minAge ago.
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
