package repair

import (
	"time"

	"dfs/blockstore"
	"dfs/net/caps"
)

var doubtsMax = caps.New("unconfirmed losses", 1<<16, 2) // in each of two tables

// doubtsStale is the time after which nobody is expected to ask again for the spans of a full table.
const doubtsStale = 24 * time.Hour

// doubt is the finding that some blocks of a span are bad everywhere.
type doubt struct {
	blocks uint32
	since  time.Time
}

// doubts remembers findings until they are repeated. A walk over a large loss repeats them only in its next pass, so
// the first ones stay until then. Other work repeats its findings soon, and needs only the latest ones.
type doubts struct {
	first, latest map[blockstore.Span]doubt
	admitted      time.Time // of the newest doubt in first
}

func (d *doubts) forget(s blockstore.Span) {
	delete(d.first, s)
	delete(d.latest, s)
}

// repeat records a finding, and reports whether the same one was made at least so long ago.
func (d *doubts) repeat(s blockstore.Span, blocks uint32, ago time.Duration) bool {
	found, known := d.first[s]
	if !known {
		found = d.latest[s]
	}
	if found.blocks != blocks {
		found = doubt{blocks, time.Now()}
	}

	d.forget(s)
	if d.first == nil || (time.Since(d.admitted) > doubtsStale && doubtsMax.Full(len(d.first))) {
		d.first = map[blockstore.Span]doubt{}
	}
	confirmed := time.Since(found.since) >= ago
	if !confirmed && !doubtsMax.Full(len(d.first)) {
		d.first[s] = found
		d.admitted = time.Now()
		return false
	}

	if d.latest == nil || doubtsMax.Full(len(d.latest)) {
		d.latest = map[blockstore.Span]doubt{}
	}
	d.latest[s] = found
	return confirmed
}
