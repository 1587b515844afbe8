package node

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/fs/drive"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
)

// surplusAfter is how long everything must have been well before surplus copies are deleted, because a member that has
// returned may leave again.
const surplusAfter = time.Hour

const thinEvery = 2 * time.Second // a drained peer is emptied while its data is copied

// thinner deletes surplus copies. It runs on the leader.
type thinner struct {
	log      *slog.Logger
	store    *drive.Store
	roster   *roster.Roster
	levels   level.Source
	rewriter *rewrite.Rewriter
	calm     time.Duration
	leading  *atomic.Bool
}

func (t *thinner) run(ctx context.Context) error {
	tick := clock.NewTicker(min(max(t.calm/4, stage.CheckEvery), thinEvery))
	defer tick.Stop()
	var since time.Time // since when everything has been well; zero: it is not
	names := aligner{
		log: t.log, align: t.rewriter.Align, known: t.balancing, calm: t.calm,
		well: func() bool { // a drained peer must not wait for a long walk
			view := t.roster.View()
			return t.leading.Load() && t.well(view) && len(repair.Drained(view)) == 0
		},
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		view := t.roster.View()
		if !t.leading.Load() || t.levels.Level() < level.Absences || !t.well(view) {
			since = time.Time{}
			if !t.leading.Load() {
				names.reset()
			} else if t.levels.Level() >= level.Absences {
				t.empty(ctx, view)
			}
			continue
		}
		if since.IsZero() {
			since = time.Now()
		}
		drained := repair.Drained(view)
		if time.Since(since) < t.calm && len(drained) == 0 {
			continue
		}
		v := t.store.Image(0)
		surplus, err := v.Surplus(drained)
		v.Close()
		if err == nil && surplus.Extents == 0 && time.Since(since) >= t.calm {
			names.pass(ctx, time.Now())
		}
		if err != nil || surplus.Extents == 0 {
			continue
		}
		names.reset() // the files of a shared extent may keep different copies
		n, err := t.rewriter.Thin(ctx)
		if n > 0 || err != nil && ctx.Err() == nil {
			t.log.Info("deleted surplus copies", "extents", n, "err", err)
		}
	}
}

// empty deletes the replicas of drained members while not all is well. Otherwise a dead member would hold up the
// drain for ever, and so would the full or failing disk that is the reason for it.
func (t *thinner) empty(ctx context.Context, view cluster.View) {
	drained := repair.Drained(view)
	if len(drained) == 0 || t.doubtful(view) {
		return
	}
	v := t.store.Image(0)
	held, err := v.Without(drained, nil)
	v.Close()
	if err != nil || held.Held.Extents == 0 {
		return
	}
	began := time.Now()
	n, err := t.rewriter.Empty(ctx)
	if n > 0 || err != nil && ctx.Err() == nil {
		t.log.Info("deleted the copies of drained peers", "extents", n, "err", err)
	}
	if n == 0 {
		clock.Sleep(ctx, 9*time.Since(began)) // useless walks take a tenth of a core
	}
}

func (t *thinner) balancing() (known state.Balancing, err error) {
	err = t.store.Facts(func(v state.View) (err error) {
		known, err = v.Balancing()
		return err
	})
	return known, err
}

// well reports whether all named copies are reliable.
func (t *thinner) well(v cluster.View) bool {
	if t.doubtful(v) || slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool {
		return p.Seen != cluster.Alive || p.State == cluster.Dead || p.Trouble != ""
	}) {
		return false
	}
	s := t.store.Safety()
	return s.Below == s.Crowded // crowded data may wait for the room that surplus copies take
}

// doubtful reports whether the maps may name replicas that do not exist.
func (t *thinner) doubtful(v cluster.View) bool {
	bad, _ := t.roster.Replicas()
	return bad > 0 || len(surveying(v, t.roster.AllHints())) > 0
}
