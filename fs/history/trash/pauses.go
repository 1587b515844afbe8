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
	judgedIndex      uint64        // log index
	checkpointIndex  uint64        // the log index at checkpointAt
	checkpointAt     time.Duration // by the clock Running
	treesJudgedIndex uint64        // the log index up to which removed directories were judged (trees.go)
}

// prolongEntries judges the entries that are old enough. That includes all in due, which are about to expire.
func (pg *Purger) prolongEntries(ctx context.Context, due []meta.TrashEntry) error {
	next := pg.prolongCursor
	checkpointDue := pg.stepStart-next.checkpointAt >= savePause
	for _, e := range due {
		if e.Key.Keep == meta.BriefRetention {
			next.judgedIndex = max(next.judgedIndex, e.Key.Index)
		}
	}

	if !checkpointDue && next == pg.prolongCursor {
		return nil
	}

	v, err := pg.View()
	if err != nil {
		return err
	}
	if checkpointDue {
		next = retentionExtendCursor{
			judgedIndex:     max(next.judgedIndex, next.checkpointIndex),
			checkpointIndex: v.Index(),
			checkpointAt:    pg.stepStart,
		}
	}

	last, err := lastBeforePauses(ctx, v, pg.prolongCursor.judgedIndex, next.judgedIndex)
	young, treesErr := youngInOldTrees(ctx, v, pg.prolongCursor.treesJudgedIndex)
	next.treesJudgedIndex = v.Index()
	v.Close()
	if err = cmp.Or(err, treesErr); err != nil {
		return err
	}

	for some := range slices.Chunk(append(young, last...), meta.ProlongMax) {
		var op meta.ProlongTrash
		for _, e := range some {
			op.Keys = append(op.Keys, e.Key)
			pg.Changes.changedFiles.Add(e.Ino) // the written files remember their keys
		}
		if _, err := pg.Propose(ctx, op); err != nil {
			return err
		}
	}

	pg.prolongCursor = next
	return nil
}

// lastBeforePauses returns the briefly kept versions from the log indexes in (after, upto] that no other version of
// their document has followed within a minute.
func lastBeforePauses(
	ctx context.Context, v *meta.StateView, after, upto uint64,
) (last []meta.TrashEntry, err error) {
	first, err := v.TrashAfter(meta.TrashKey{Keep: meta.BriefRetention, Index: after, Op: math.MaxUint32}, 1)
	if err != nil || len(first) == 0 {
		return nil, err
	}

	pendingVersions := map[meta.Ino]meta.TrashEntry{} // by document
	err = forEachOldestFirst(ctx, v, first[0].Key.Index, func(e meta.TrashEntry) (bool, error) {
		if before, follows := pendingVersions[e.Document]; follows && e.IsVersion() {
			delete(pendingVersions, e.Document)
			if time.Duration(e.Time-before.Time).Abs() >= savePause {
				last = append(last, before)
			}
		}
		if e.Key.Index <= upto && e.Key.Keep == meta.BriefRetention && e.IsVersion() {
			pendingVersions[e.Document] = e
		}
		return e.Key.Index <= upto || len(pendingVersions) > 0, nil
	})

	last = slices.AppendSeq(last, maps.Values(pendingVersions))
	slices.SortFunc(last, func(a, b meta.TrashEntry) int { return a.Key.Compare(b.Key) })
	return last, err
}
