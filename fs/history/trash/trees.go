package trash

import (
	"context"
	"maps"
	"slices"
	"time"

	"dfs/fs/meta"
)

// A tree without its newest files may be useless, like a repository without the objects of its last commit. So young
// entries get the full time if their removal also took an old directory above them.

// youngInOldTrees returns those entries, for the old directories that were removed after a log index. The list also
// has the directories on their way, each before its entries, as meta.ProlongTrash needs them.
func youngInOldTrees(ctx context.Context, v *meta.StateView, after uint64) ([]meta.TrashEntry, error) {
	first, err := v.TrashAfter(meta.TrashKey{Keep: meta.BriefRetention}, 1)
	if err != nil || len(first) == 0 {
		return nil, err
	}

	oldDirs, err := oldDirectories(ctx, v, max(after+1, first[0].Key.Index))
	if err != nil || len(oldDirs) == 0 {
		return nil, err
	}

	var youngEntries []meta.TrashEntry
	dirs := map[meta.Ino]meta.TrashEntry{}
	err = forEachOldestFirst(ctx, v, first[0].Key.Index, func(e meta.TrashEntry) (bool, error) {
		if e.Type == meta.Dir {
			dirs[e.Ino] = e
		}
		if e.Key.Keep == meta.BriefRetention && partOfRemoval(e) && oldDirs[e.Origin.Removal] != nil {
			youngEntries = append(youngEntries, e)
		}
		return true, nil
	})

	found := map[meta.TrashKey]meta.TrashEntry{}
	for _, e := range youngEntries {
		for _, step := range pathUpTo(e, dirs, oldDirs[e.Origin.Removal]) {
			found[step.Key] = step
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b meta.TrashEntry) int { return b.Key.Compare(a.Key) }), err
}

// partOfRemoval is false for replaced files and journals, which would otherwise count for the removal 0.
func partOfRemoval(e meta.TrashEntry) bool {
	return !e.Origin.Replaced() && e.Origin.Kind != meta.SideFile
}

// oldDirectories returns, by removal, the directories from a log index on that had lasted for meta.BriefLife.
func oldDirectories(
	ctx context.Context, v *meta.StateView, from uint64,
) (map[uint32]map[meta.Ino]bool, error) {
	oldDirs := map[uint32]map[meta.Ino]bool{}
	return oldDirs, forEachOldestFirst(ctx, v, from, func(e meta.TrashEntry) (bool, error) {
		if e.Type != meta.Dir || e.Key.Keep <= meta.BriefRetention || !partOfRemoval(e) {
			return true, nil
		}
		st, err := v.Stat(e.Ino)
		if err != nil || time.Duration(e.Time-st.Btime).Abs() < time.Duration(meta.BriefLife) {
			return true, err
		}
		if oldDirs[e.Origin.Removal] == nil {
			oldDirs[e.Origin.Removal] = map[meta.Ino]bool{}
		}
		oldDirs[e.Origin.Removal][e.Ino] = true
		return true, nil
	})
}

// pathUpTo returns e and the removed directories above it, up to the nearest of tops. It returns nil if there is none.
func pathUpTo(e meta.TrashEntry, dirs map[meta.Ino]meta.TrashEntry, tops map[meta.Ino]bool) []meta.TrashEntry {
	chain := []meta.TrashEntry{e}
	for dir, removed := dirs[e.Dir]; removed; dir, removed = dirs[dir.Dir] {
		chain = append(chain, dir)
		if tops[dir.Ino] {
			return chain
		}
	}
	return nil
}
