package node

import (
	"context"
	"time"

	"dfs/cluster/clock"
	"dfs/cluster/stage"
)

// followMoves makes the data of moved files want the copies of their new directories, until ctx ends.
func (s *striper) followMoves(ctx context.Context) error {
	return s.whileLeading(ctx, stage.CheckEvery, s.rewriter.FollowMoves)
}

// convertMoved does the same for stripes with too little parity. That may take long, so it runs beside followMoves.
func (s *striper) convertMoved(ctx context.Context) error {
	return s.whileLeading(ctx, convertAgain, func(ctx context.Context) error {
		return s.rewriter.ConvertMoved(ctx, stripeRate)
	})
}

// whileLeading calls step at intervals while this peer leads. The pause grows while step fails.
func (s *striper) whileLeading(ctx context.Context, every time.Duration, step func(context.Context) error) error {
	tick := clock.NewTicker(every)
	defer tick.Stop()
	for pause := every; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if !s.leading.Load() || !s.started.Load() {
			continue
		}
		if err := step(ctx); err == nil || ctx.Err() != nil {
			pause = every
		} else {
			s.log.Warn("moved files are not stored as their new directories ask yet", "err", err)
			clock.Sleep(ctx, pause)
			pause = min(2*pause, raiseSeldom)
		}
	}
}
