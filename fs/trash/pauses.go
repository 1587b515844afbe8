package trash

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"dfs/fs/meta"
)

// The last of many rapid saves may be the mistake, so the contents that it has replaced get the full time. The log
// cannot know that a save is the last one. So the leader reads the briefly kept entries a minute later.

const savePause = time.Duration(meta.BriefLife)

// retentionExtendCursor is the leader's place in these entries.
type retentionExtendCursor struct {
	judged  uint64        // log index
	noted   uint64        // the log index at notedAt
	notedAt time.Duration // by the clock Running
	trees   uint64        // the log index up to which removed directories were judged (trees.go)
}

// prolongEntries judges the entries that are old enough. That includes all in due, which are about to expire.
func (pg *Purger) prolongEntries(ctx context.Context, due []meta.TrashEntry) error {
	next := pg.prolonged
	ripe := pg.running-next.notedAt >= savePause
	for _, e := range due {
		if e.Key.Keep == meta.BriefRetention {
			next.judged = max(next.judged, e.Key.Index)
		}
	}

	if !ripe && next == pg.prolonged {
		return nil
	}

	v, err := pg.View()
	if err != nil {
		return err
	}
	if ripe {
		next = retentionExtendCursor{judged: max(next.judged, next.noted), noted: v.Index(), notedAt: pg.running}
	}

	last, err := lastBeforePauses(ctx, v, pg.prolonged.judged, next.judged)
	young, treesErr := youngInOldTrees(ctx, v, pg.prolonged.trees)
	next.trees = v.Index()
	v.Close()
	if err = cmp.Or(err, treesErr); err != nil {
		return err
	}

	for some := range slices.Chunk(append(young, last...), meta.ProlongMax) {
		var op meta.ProlongTrash
		for _, e := range some {
			op.Keys = append(op.Keys, e.Key)
			pg.Changes.files.Add(e.Ino) // the written files remember their keys
		}
		if _, err := pg.Propose(ctx, op); err != nil {
			return err
		}
	}

	pg.prolonged = next
	return nil
}

// lastBeforePauses returns the briefly kept versions from the log indexes in (after, upto] that no other version of
// their document has followed within a minute.
func lastBeforePauses(
	ctx context.Context, v *meta.MaintenanceQueryView, after, upto uint64,
) (last []meta.TrashEntry, err error) {
	if can, err := v.ThinsVersions(); err != nil || !can {
		return nil, err
	}

	first, err := v.TrashAfter(meta.TrashKey{Keep: meta.BriefRetention, Index: after, Op: math.MaxUint32}, 1)
	if err != nil || len(first) == 0 {
		return nil, err
	}

	open := map[meta.Ino]meta.TrashEntry{} // by document
	err = forEachOldestFirst(ctx, v, first[0].Key.Index, func(e meta.TrashEntry) (bool, error) {
		if before, follows := open[e.Document]; follows && e.IsVersion() {
			delete(open, e.Document)
			if time.Duration(e.Time-before.Time).Abs() >= savePause {
				last = append(last, before)
			}
		}
		if e.Key.Index <= upto && e.Key.Keep == meta.BriefRetention && e.IsVersion() {
			open[e.Document] = e
		}
		return e.Key.Index <= upto || len(open) > 0, nil
	})

	last = slices.AppendSeq(last, maps.Values(open))
	slices.SortFunc(last, func(a, b meta.TrashEntry) int { return a.Key.Compare(b.Key) })
	return last, err
}
