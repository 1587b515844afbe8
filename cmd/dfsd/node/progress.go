package node

import (
	"context"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/clock"
)

const (
	progressEvery  = time.Second
	progressWindow = 30 // measurements for the speed
)

// progress measures how much data lacks copies. Every peer sees that in its own state, so each can report the progress
// of the repair, whoever leads.
type progress struct {
	usage func() (below int64) // bytes

	mu   sync.Mutex
	most int64 // since copies were last complete
	seen []progressSample
}

type progressSample struct {
	at    time.Time
	below int64
}

func (p *progress) run(ctx context.Context) error {
	tick := clock.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		p.look(time.Now(), p.usage())
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (p *progress) look(now time.Time, below int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if below == 0 {
		p.most, p.seen = 0, nil
		return
	}
	if n := len(p.seen); n > 0 && below > p.seen[n-1].below { // other data was lost too: measure the speed again
		p.most, p.seen = p.most+below-p.seen[n-1].below, nil
	}
	p.most = max(p.most, below)
	if p.seen = append(p.seen, progressSample{now, below}); len(p.seen) > progressWindow {
		p.seen = p.seen[1:]
	}
}

// fill says how far repair is.
func (p *progress) fill(s *admin.RepairStatus) { s.DoneBytes, s.SecondsLeft = p.estimate() }

// estimate returns how much is done, and how long the rest will take if it goes on like that; nil: unknown.
func (p *progress) estimate() (done int64, secondsLeft *float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.seen) == 0 {
		return 0, nil
	}
	first, last := p.seen[0], p.seen[len(p.seen)-1]
	if copied := first.below - last.below; copied > 0 {
		left := last.at.Sub(first.at).Seconds() / float64(copied) * float64(last.below)
		secondsLeft = &left
	}
	return p.most - last.below, secondsLeft
}
