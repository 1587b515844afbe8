package trash

import (
	"cmp"
	"context"
	"slices"

	"dfs/fs/meta"
)

const (
	versionShare = 20      // versions are as good as removed files while they take at most this part of the drive
	measuredMax  = 1 << 12 // at most measuredMax of the largest versions are measured; the others count in full
)

// rankedVersion is a version that may be thinned.
type rankedVersion struct {
	entryRef
	document        meta.Ino
	lifetime        meta.Time
	weight          int64 // its bytes, or 1 if the number of entries matters
	rank            versionRank
	remainingWeight int64 // the weight of its document's versions just before it goes
}

// versionRank says when a version goes, among those of its document.
type versionRank int

const (
	rankOrdinary versionRank = iota
	rankNewest
	rankLongestLived // its contents have lasted longest; it may be the newest too
)

// preferredVersions are the two versions of a document that people most likely want back. They may be the same.
type preferredVersions struct{ newest, longest *rankedVersion }

// findFavourites returns them by document. They point into list.
func findFavourites(list []rankedVersion) map[meta.Ino]preferredVersions {
	favourites := map[meta.Ino]preferredVersions{}
	for i := range list {
		v := &list[i]
		f, known := favourites[v.document]
		if !known || v.key.Compare(f.newest.key) > 0 {
			f.newest = v
		}
		if !known || cmp.Or(cmp.Compare(v.lifetime, f.longest.lifetime), v.key.Compare(f.longest.key)) > 0 {
			f.longest = v
		}
		favourites[v.document] = f
	}
	return favourites
}

// findLongest fills o.longest and o.deferredKeys.
func (o *evictionOrder) findLongest(ctx context.Context) error {
	list, err := o.readVersions(ctx)
	o.longestLived = map[meta.TrashKey]entryRef{}
	o.deferredKeys = map[meta.TrashKey]bool{}
	for _, f := range findFavourites(list) {
		if f.longest != f.newest {
			o.longestLived[f.newest.key] = f.longest.entryRef
			o.deferredKeys[f.longest.key] = true
		}
	}
	return err
}

// readVersions returns the versions in the order of their index, and without the fallbacks.
func (o *evictionOrder) readVersions(ctx context.Context) (list []rankedVersion, err error) {
	err = o.view.EachVersion(func(v meta.TrashVersion) (bool, error) {
		if _, fallback := o.fallbacks[v.Key]; !fallback {
			list = append(list,
				rankedVersion{
					entryRef: entryRef{v.Key, v.Ino},
					document: v.Document,
					lifetime: v.Lasted,
					weight:   v.Bytes,
				})
		}
		return true, ctx.Err()
	})
	return list, err
}

func weightOf(list []rankedVersion) (sum int64) {
	for i := range list {
		sum += list[i].weight
	}
	return sum
}

// forecastFunc begins a prediction of freed room. It decides whether deleted files and snapshots still keep
// their bytes.
type forecastFunc func(without []meta.Snapshot) (*meta.FreeingForecast, error)

// measureFreeableBytes takes the bytes that files and snapshots need anyway out of the weights.
func (o *evictionOrder) measureFreeableBytes(list []rankedVersion, startForecast forecastFunc) error {
	largest := make([]*rankedVersion, len(list))
	for i := range list {
		largest[i] = &list[i]
	}
	slices.SortFunc(largest, func(a, b *rankedVersion) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), a.key.Compare(b.key))
	})

	f, err := startForecast(nil)
	if err != nil {
		return err
	}

	for _, v := range largest[:min(len(largest), measuredMax)] {
		before := f.Size
		st, kept, err := statKept(o.view, v.ino)
		if kept {
			err = f.DeleteFile(st)
		}
		if err != nil {
			return err
		}
		v.weight = f.Size - before
	}
	return nil
}

// rankVersions sorts versions for thinning. Each is from the document whose versions then weigh most: its first one in
// the index, and its favourites last.
func rankVersions(list []rankedVersion) {
	for _, f := range findFavourites(list) {
		f.newest.rank = rankNewest
		f.longest.rank = rankLongestLived
	}

	remaining := map[meta.Ino]int64{}
	for _, v := range list {
		remaining[v.document] += v.weight
	}
	for _, rank := range []versionRank{rankOrdinary, rankNewest, rankLongestLived} {
		for i := range list {
			if v := &list[i]; v.rank == rank {
				v.remainingWeight = remaining[v.document]
				remaining[v.document] -= v.weight
			}
		}
	}

	slices.SortFunc(list, func(a, b rankedVersion) int {
		return cmp.Or(cmp.Compare(b.remainingWeight, a.remainingWeight), cmp.Compare(a.rank, b.rank),
			cmp.Compare(a.key.Keep, b.key.Keep), a.key.Compare(b.key))
	})
}

// excessVersions returns as many of the ranked versions as must go, so that the others weigh no more than limit.
func excessVersions(ranked []rankedVersion, limit int64) (due []entryRef) {
	for total := weightOf(ranked); total > limit; ranked = ranked[1:] {
		due = append(due, ranked[0].entryRef)
		total -= ranked[0].weight
	}
	return due
}

// rankedByBytes returns all versions. It may return none if they take at most limit bytes.
func (o *evictionOrder) rankedByBytes(
	ctx context.Context, limit int64, startForecast forecastFunc,
) ([]rankedVersion, error) {
	list, err := o.readVersions(ctx)
	if err != nil || weightOf(list) <= limit {
		return nil, err
	}
	if err := o.measureFreeableBytes(list, startForecast); err != nil {
		return nil, err
	}
	rankVersions(list)
	return list, nil
}

// versionsOverEntryShare returns the versions that exceed their share of the trash's entries.
func (o *evictionOrder) versionsOverEntryShare(ctx context.Context) ([]entryRef, error) {
	t, trashErr := o.view.Trash()
	list, err := o.readVersions(ctx)
	for i := range list {
		list[i].weight = 1
	}
	rankVersions(list)
	return excessVersions(list, int64(t.Entries/versionShare)), cmp.Or(err, trashErr)
}
