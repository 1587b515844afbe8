package node

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/level"
	"dfs/cluster/state"
)

const (
	bulletinWithin = 5 * time.Second // limit for logging one event
	bulletinMax    = 64              // events waiting to be logged; further ones stay on this peer
	bulletinRest   = time.Minute     // period for which the shared events of each kind are counted
	bulletinMost   = 32              // shared events of a kind in that period: a rack of peers may die at once
)

// bulletin shares this peer's events with all others through the log, and receives theirs. Events in the log survive
// restarts.
type bulletin struct {
	self   cluster.PeerID
	log    *slog.Logger
	store  *stateLog
	levels level.Source
	roster *roster
	events *events

	queue chan admin.Event

	mu   sync.Mutex
	last map[string]period // by kind
}

// period counts the shared events of one kind.
type period struct {
	began  time.Time
	shared int
}

func newBulletin() *bulletin {
	return &bulletin{queue: make(chan admin.Event, bulletinMax), last: map[string]period{}}
}

// offer shares an event, unless too many of its kind were shared lately. It never blocks.
func (b *bulletin) offer(e admin.Event) {
	most := bulletinMost
	if strings.HasPrefix(e.Kind, "replica ") { // rot causes thousands, and one is enough to alarm people
		most = 1
	}
	b.mu.Lock()
	p := b.last[e.Kind]
	if e.Time.Sub(p.began).Abs() >= bulletinRest {
		p = period{began: e.Time}
	}
	p.shared++
	b.last[e.Kind] = p
	b.mu.Unlock()
	if p.shared > most {
		return
	}
	select {
	case b.queue <- e:
	default:
	}
}

func (b *bulletin) run(ctx context.Context) error {
	tick := clock.NewTicker(choreEvery)
	defer tick.Stop()
	seen, began := uint64(0), time.Now()
	var waiting []admin.Event
	for {
		select {
		case <-ctx.Done():
			return nil
		case e := <-b.queue:
			if len(waiting) < bulletinMax {
				waiting = append(waiting, e)
			}
		case <-tick.C:
			seen = b.hear(seen, began)
		}
		for len(waiting) > 0 && b.levels.Level() >= level.Absences && b.tell(ctx, waiting[0]) {
			waiting = waiting[1:]
		}
	}
}

func (b *bulletin) tell(ctx context.Context, e admin.Event) bool {
	ctx, cancel := context.WithTimeout(ctx, bulletinWithin)
	defer cancel()
	_, err := b.store.propose(ctx,
		state.AddNotice{Notice: state.Notice{Time: e.Time.UnixNano(), Peer: b.self, Kind: e.Kind, Text: e.Text}})
	return err == nil
}

// hear adds the logged events after the given number, and returns the number of the last one. It also prints the
// events of other peers that are newer than the given time.
func (b *bulletin) hear(after uint64, began time.Time) uint64 {
	var all []state.Notice
	err := b.store.facts(func(v state.View) (err error) {
		all, err = v.Notices(after)
		return err
	})
	if err != nil {
		return after // the state is being fetched
	}
	for _, e := range all {
		if after = e.Seq; e.Kind == state.Audit {
			continue
		}
		who := e.Peer.Short()
		if m, ok := b.roster.member(e.Peer); ok {
			who = m.Name
		}
		if e.Peer != b.self && e.Time >= began.UnixNano() {
			b.log.Info("event", "peer", who, "kind", e.Kind, "text", e.Text)
		}
		b.events.heard(admin.Event{Time: time.Unix(0, e.Time).UTC(), Kind: e.Kind, Text: e.Text, Number: e.Seq,
			Peer: who})
	}
	return after
}
