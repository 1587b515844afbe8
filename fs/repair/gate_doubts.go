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
	blocks uint32
	since  time.Time
}

// suspectedLosses remembers findings until they are repeated. A walk over a large loss repeats them only in its next
// pass, so the first ones stay until then. Other work repeats its findings soon, and needs only the latest ones.
type suspectedLosses struct {
	first, latest map[blockstore.Span]suspectedLoss
	admitted      time.Time // of the newest loss in first
}

func (l *suspectedLosses) forget(s blockstore.Span) {
	delete(l.first, s)
	delete(l.latest, s)
}

// confirm records a finding, and reports whether the same one was made at least minAge ago.
func (l *suspectedLosses) confirm(s blockstore.Span, blocks uint32, minAge time.Duration) bool {
	found, known := l.first[s]
	if !known {
		found = l.latest[s]
	}
	if found.blocks != blocks {
		found = suspectedLoss{blocks, time.Now()}
	}

	l.forget(s)
	if l.first == nil || (time.Since(l.admitted) > lossStaleAfter && suspectedLossesMax.Full(len(l.first))) {
		l.first = map[blockstore.Span]suspectedLoss{}
	}
	confirmed := time.Since(found.since) >= minAge
	if !confirmed && !suspectedLossesMax.Full(len(l.first)) {
		l.first[s] = found
		l.admitted = time.Now()
		return false
	}

	if l.latest == nil || suspectedLossesMax.Full(len(l.latest)) {
		l.latest = map[blockstore.Span]suspectedLoss{}
	}
	l.latest[s] = found
	return confirmed
}
