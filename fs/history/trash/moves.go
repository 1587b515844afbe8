package trash

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
)

// The leader drops move records when they expire, when there are too many, and when metadata is short.

const (
	// MovesMax bounds the move records of a drive. Beyond it, one part in movesSlack goes.
	MovesMax   = 1_000_000
	movesSlack = 16

	// A search reads all records, so the pause after it grows with its duration.
	moveExpiryInterval   = time.Minute
	moveExpiryPauseRatio = 1000
)

// purgeMoves drops the move records that are due. It comes before all eviction of entries and snapshots.
func (pg *Purger) purgeMoves(ctx context.Context) error {
	began := pg.Running()
	if began < pg.nextMoveEviction {
		return nil
	}
	due, err := pg.dueMoves(ctx, began)

	for dirs := range slices.Chunk(due, meta.DropMovesMax) {
		if err == nil {
			err = pg.Propose.Repeat(ctx, meta.DropMoves{Dirs: dirs, Time: meta.Time(pg.Now().UnixNano())})
		}
	}
	return err
}

// dueMoves returns the records to drop, or none if it is too early for a search.
func (pg *Purger) dueMoves(ctx context.Context, began time.Duration) ([]meta.OldestMoves, error) {
	v, err := pg.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()

	trash, err := v.Trash()
	if err != nil || trash.Moves == 0 {
		return nil, err
	}

	// share is the number of records that each directory may keep.
	share := math.MaxInt
	limit := cmp.Or(pg.movesMax, MovesMax)
	isShort := pg.Cramped()
	if !isShort && trash.Moves <= limit && began < pg.nextMoveExpiry {
		return nil, nil
	}

	counts, err := countMoves(ctx, v)
	if err != nil {
		return nil, err
	}
	if isShort {
		share = 0
	} else if trash.Moves > limit {
		share = fairShare(counts, int(limit-limit/movesSlack))
	}
	due, err := oldestMoves(ctx, v, counts, share, pg.Now())

	pg.nextMoveEviction = began + expireInterval
	pg.nextMoveExpiry = began + max(moveExpiryInterval, moveExpiryPauseRatio*(pg.Running()-began))
	return due, err
}

func countMoves(ctx context.Context, v *meta.StateView) (map[meta.Ino]int, error) {
	counts := map[meta.Ino]int{}
	err := v.EachMove(func(r meta.MoveRecord) (bool, error) {
		counts[r.Dir]++
		return true, contextError(ctx)
	})
	return counts, err
}

// fairShare returns the largest number of records that each directory may keep, so that at most total remain. So the
// directories with the most records lose theirs first.
func fairShare(counts map[meta.Ino]int, total int) int {
	return sort.Search(total, func(share int) bool {
		kept := 0
		for _, n := range counts {
			kept += min(n, share+1)
		}
		return kept > total
	})
}

// oldestMoves returns the first records of each directory that have expired, or exceed its share. An expired record
// waits for those before it, which would be of no use without it, unless a wrong clock has put them into the future.
func oldestMoves(
	ctx context.Context, v *meta.StateView, counts map[meta.Ino]int, share int, now time.Time,
) (due []meta.OldestMoves, err error) {
	var dir meta.Ino
	var left int     // records of dir, from the present one on
	var stopped bool // an earlier record of dir stays
	err = v.EachMove(func(r meta.MoveRecord) (bool, error) {
		if r.Dir != dir {
			dir = r.Dir
			left = counts[dir]
			stopped = false
		}

		isDue := left > share || (!stopped && r.Expires() <= meta.Time(now.UnixNano()))
		left--
		switch last := len(due) - 1; {
		case !isDue:
			stopped = stopped || !clock.IsFarAhead(time.Unix(0, int64(r.Time)), now)
		case last >= 0 && due[last].Dir == dir:
			due[last].Through = r.Position
		default:
			due = append(due, meta.OldestMoves{Dir: dir, Through: r.Position})
		}
		return true, contextError(ctx)
	})
	return due, err
}
