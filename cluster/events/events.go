// Package events keeps the recent events of a peer for people, and shares them with the other peers through the log.
package events

import (
	"fmt"
	"sync"
	"time"

	"dfs/cluster/admin"
)

const eventsMax = 1024

// RecentRing is the list of recent events on this peer.
type RecentRing struct {
	mu      sync.Mutex
	lastSeq uint64 // number of the newest event
	ring    []admin.Event
	outbox  *outbox
}

// NewRecentRing returns an empty list. Its events wait for a ClusterBroadcaster, which may be created much later.
func NewRecentRing() *RecentRing {
	return &RecentRing{outbox: &outbox{queue: make(chan admin.Event, queueMax), windows: map[string]rateLimitWindow{}}}
}

// Add appends an event. pairs are names and values that describe its subject.
func (e *RecentRing) Add(kind, text string, pairs ...any) {
	ev := admin.Event{Time: time.Now().UTC(), Kind: kind, Text: text}
	for i := 0; i+1 < len(pairs); i += 2 {
		if ev.With == nil {
			ev.With = map[string]string{}
		}
		ev.With[fmt.Sprint(pairs[i])] = fmt.Sprint(pairs[i+1])
	}
	e.addToRing(ev)
	e.outbox.enqueue(ev)
}

// addShared adds a shared event. This peer's own events are already listed, unless they are from before its start.
func (e *RecentRing) addShared(ev admin.Event) {
	e.mu.Lock()
	for i, old := range e.ring {
		if old.Number == 0 && old.Kind == ev.Kind && old.Time.Equal(ev.Time) {
			e.ring[i].Number = ev.Number
			e.ring[i].Peer = ev.Peer
			e.mu.Unlock()
			return
		}
	}
	e.mu.Unlock()
	e.addToRing(ev)
}

func (e *RecentRing) addToRing(ev admin.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastSeq++
	ev.Seq = e.lastSeq
	ev.Severity = admin.SeverityOf(ev.Kind, ev.Text)
	e.ring = append(e.ring, ev)
	if len(e.ring) > eventsMax {
		e.ring = append(e.ring[:0], e.ring[len(e.ring)-eventsMax:]...)
	}
}

// Since returns the events after the given number.
func (e *RecentRing) Since(after uint64) admin.Events {
	e.mu.Lock()
	defer e.mu.Unlock()
	out := admin.Events{Next: e.lastSeq, Events: []admin.Event{}}
	for _, ev := range e.ring {
		if ev.Seq > after {
			out.Events = append(out.Events, ev)
		}
	}
	return out
}
