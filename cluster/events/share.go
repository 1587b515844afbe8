package events

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/clock"
	"dfs/net/cluster"
)

const (
	shareTimeout = 5 * time.Second // limit for logging one event
	queueMax     = 64              // events waiting to be logged; further ones stay on this peer
	countPeriod  = time.Minute     // period for which the shared events of each kind are counted
	perPeriodMax = 32              // shared events of a kind in that period: a rack of peers may die at once
)

// ClusterBroadcaster shares this peer's events with all others through the log, and receives theirs. Events in the log
// survive restarts.
type ClusterBroadcaster struct {
	Self   cluster.PeerID
	Log    *slog.Logger
	State  *statelog.Client
	Roster *roster.Roster
	Events *RecentRing
	Paths  PrivateDetailStore
}

// outbox has the events that are not shared yet.
type outbox struct {
	queue chan admin.Event

	mu      sync.Mutex
	windows map[string]rateLimitWindow // by kind
}

// rateLimitWindow counts the shared events of one kind.
type rateLimitWindow struct {
	start time.Time
	count int
}

// enqueue queues an event, unless too many of its kind were shared lately. It never blocks.
func (b *outbox) enqueue(e admin.Event) {
	limit := perPeriodMax
	if strings.HasPrefix(e.Kind, "replica ") { // rot causes thousands, and one is enough to alarm people
		limit = 1
	}

	b.mu.Lock()
	p := b.windows[e.Kind]
	if e.Time.Sub(p.start).Abs() >= countPeriod {
		p = rateLimitWindow{start: e.Time}
	}
	p.count++
	b.windows[e.Kind] = p
	b.mu.Unlock()

	if p.count > limit {
		return
	}
	select {
	case b.queue <- e:
	default:
	}
}

// Run logs this peer's events and reads those of the others, until ctx ends.
func (b *ClusterBroadcaster) Run(ctx context.Context) error {
	tick := clock.NewAlignedTicker(ctx, stage.CheckInterval)
	defer tick.Stop()

	if err := b.Paths.load(); err != nil {
		b.Log.Warn("cannot read the names of files in earlier events", "err", err)
	}

	lastSeq := uint64(0)
	startTime := time.Now()
	var pendingEvents []admin.Event
	for {
		select {
		case <-ctx.Done():
			return nil
		case e := <-b.Events.outbox.queue:
			if len(pendingEvents) < queueMax {
				pendingEvents = append(pendingEvents, e)
			}
			if err := b.Paths.save(e); err != nil {
				b.Log.Warn("cannot keep the names of files in an event", "err", err)
			}
		case <-tick.C:
			lastSeq = b.readShared(lastSeq, startTime)
		}

		// An event that cannot be logged stays first in the queue, so the order is kept.
		for len(pendingEvents) > 0 && b.proposeEvent(ctx, pendingEvents[0]) {
			pendingEvents = pendingEvents[1:]
		}
	}
}

func (b *ClusterBroadcaster) proposeEvent(ctx context.Context, e admin.Event) bool {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	_, err := b.State.Propose(ctx,
		state.AddNotice{ClusterEventNotice: state.ClusterEventNotice{
			Time: e.Time.UnixNano(),
			Peer: b.Self,
			Kind: e.Kind,
			Text: e.Text,
		}})
	return err == nil
}

// readShared adds the logged events whose numbers are above afterSeq, and returns the number of the last one. It also
// prints the events of other peers that are newer than startTime.
func (b *ClusterBroadcaster) readShared(afterSeq uint64, startTime time.Time) uint64 {
	var notices []state.ClusterEventNotice
	err := b.State.ReadFacts(func(v state.View) (err error) {
		notices, err = v.Notices(afterSeq)
		return err
	})
	if err != nil {
		return afterSeq // the state is being fetched
	}

	for _, e := range notices {
		afterSeq = e.Seq
		if e.Kind == state.Audit {
			continue
		}

		peerName := e.Peer.Short()
		if m, ok := b.Roster.Member(e.Peer); ok {
			peerName = m.Name
		}
		if e.Peer != b.Self && e.Time >= startTime.UnixNano() {
			b.Log.Info("event", "peer", peerName, "kind", e.Kind, "text", e.Text)
		}

		event := admin.Event{
			Time:   time.Unix(0, e.Time).UTC(),
			Kind:   e.Kind,
			Text:   e.Text,
			Number: e.Seq,
			Peer:   peerName,
		}
		if e.Peer == b.Self {
			event.With = b.Paths.take(event)
		}
		b.Events.addShared(event)
	}
	return afterSeq
}
