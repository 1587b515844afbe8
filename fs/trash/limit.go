package trash

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"dfs/fs/meta"
)

// A search for intruders reads all entries, so the next one waits for searchPause for each searchEntries of them.
const (
	searchPause   = 50 * time.Millisecond
	searchEntries = 1000
)

// overLimit returns the entries to drop if the trash has too many bytes. The oldest go only for an excess that a search
// has found no intruder for.
func (k *Keeper) overLimit(ctx context.Context, v *meta.Image, t meta.Trash, now time.Time) ([]meta.Trashed, error) {
	excess := t.Bytes() + int64(t.Entries)*entryBytes - k.limit
	if k.limit == 0 || excess <= 0 {
		k.excess = 0
		return nil, nil
	}
	if k.excess <= 0 {
		if now.Sub(k.searched).Abs() < time.Duration(t.Entries/searchEntries)*searchPause {
			return nil, nil
		}
		k.searched = now
		due, err := intruders(ctx, v, excess, k.limit)
		if err != nil || len(due) > 0 {
			return due, err
		}
		k.excess = excess
	}
	due, freed, err := oldest(ctx, v, min(excess, k.excess))
	k.excess -= freed
	return due, err
}

// intruder is a file that must not push older ones out of the trash: it alone is larger than the limit, or it was
// written after its last name was removed, and so may go on growing.
type intruder struct {
	bytes   int64
	entries []meta.Trashed
}

// intruders returns the entries of the largest intruders, until these cover the excess.
func intruders(ctx context.Context, v *meta.Image, excess, limit int64) (due []meta.Trashed, err error) {
	found := map[meta.Ino]intruder{}
	err = oldestFirst(ctx, v, func(e meta.Trashed) (bool, error) {
		if e.Type != meta.File {
			return true, nil
		}
		st, err := v.Stat(e.Ino)
		if err != nil || !st.InTrash() || st.Blocks == 0 {
			return true, err
		}
		if bytesOf(st)+entryBytes > limit || st.DataGen > e.Key.Index {
			found[e.Ino] = intruder{bytesOf(st), append(found[e.Ino].entries, e)}
		} else {
			delete(found, e.Ino) // it was written under a name that it still had
		}
		return true, nil
	})
	largestFirst := func(a, b intruder) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), a.entries[0].Key.Compare(b.entries[0].Key))
	}
	for _, file := range slices.SortedFunc(maps.Values(found), largestFirst) {
		if excess <= 0 || len(due) >= stepMax {
			break
		}
		due = append(due, file.entries...)
		excess -= file.bytes
	}
	return due, err
}
