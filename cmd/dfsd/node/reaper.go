package node

import (
	"context"
	"errors"

	"dfs/cluster/clock"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

// newFiles tells the leader's keeper of each change, so that it learns which files an absent mount cannot know.
type newFiles struct{ lead *leadership }

var _ state.Subscriber = newFiles{}

// Applied implements state.Subscriber.
func (f newFiles) Applied(e state.Applied) {
	if !f.lead.leading.Load() {
		return
	}
	for _, c := range e.Changes {
		if what, ok := c.What.(*meta.Change); ok {
			f.lead.keeper.Applied(what)
		}
	}
}

// Reset implements state.Subscriber.
func (newFiles) Reset(uint64) {}

// reap deletes files without a name while this peer leads, until ctx ends. It has its own goroutine, because a large
// tree takes long.
func (l *leadership) reap(ctx context.Context) error {
	tick := clock.NewTicker(stage.CheckEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if !l.leading.Load() {
			continue
		}
		if err := l.reapOnce(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, statelog.ErrFetching) {
			l.log.Warn("orphans are not reaped", "err", err)
		}
	}
}

func (l *leadership) reapOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reapWithin)
	defer cancel()
	words := l.mounts.AllReports()
	sessions, err := l.store.Sessions()
	if err != nil {
		return err
	}
	members := l.store.Group.Status().Match
	var absent []repair.Absent
	for _, s := range sessions {
		if unseen := members[s.Peer].Unseen; unseen > 0 {
			absent = append(absent, repair.Absent{Session: s.ID, Unseen: unseen})
		}
	}
	return l.keeper.ReapOrphans(ctx, words, sessionIDs(sessions), absent...)
}
