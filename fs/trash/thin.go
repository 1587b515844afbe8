package trash

import (
	"cmp"
	"context"
	"slices"

	"dfs/fs/meta"
)

const (
	versionShare = 20      // versions are as good as removed files while they take at most this part of the drive
	measuredMax  = 1 << 12 // so many of the largest versions are measured; the others count in full
)

// version is a version that may be thinned.
type version struct {
	entry
	document meta.Ino
	lasted   meta.Time
	weight   int64 // its bytes, or 1 if the number of entries matters
	place    place
	rest     int64 // the weight of its document's versions just before it goes
}

// place says when a version goes, among those of its document.
type place int

const (
	ordinary place = iota
	newest
	longest // its contents have lasted longest; it may be the newest too
)

// favourites are the two versions of a document that people most likely want back. They may be the same.
type favourites struct{ newest, longest *version }

// findFavourites returns them by document. They point into list.
func findFavourites(list []version) map[meta.Ino]favourites {
	all := map[meta.Ino]favourites{}
	for i := range list {
		v := &list[i]
		f, known := all[v.document]
		if !known || v.key.Compare(f.newest.key) > 0 {
			f.newest = v
		}
		if !known || cmp.Or(cmp.Compare(v.lasted, f.longest.lasted), v.key.Compare(f.longest.key)) > 0 {
			f.longest = v
		}
		all[v.document] = f
	}
	return all
}

// findLongest fills o.longest and o.deferred.
func (o *order) findLongest(ctx context.Context) error {
	list, err := o.readVersions(ctx)
	o.longest = map[meta.TrashKey]entry{}
	o.deferred = map[meta.TrashKey]bool{}
	for _, f := range findFavourites(list) {
		if f.longest != f.newest {
			o.longest[f.newest.key] = f.longest.entry
			o.deferred[f.longest.key] = true
		}
	}
	return err
}

// readVersions returns the versions in the order of their index, and without the fallbacks.
func (o *order) readVersions(ctx context.Context) (list []version, err error) {
	err = o.v.EachVersion(func(v meta.Version) (bool, error) {
		if _, fallback := o.fallbacks[v.Key]; !fallback {
			list = append(list,
				version{entry: entry{v.Key, v.Ino}, document: v.Document, lasted: v.Lasted, weight: v.Bytes})
		}
		return true, ctx.Err()
	})
	return list, err
}

func weightOf(list []version) (sum int64) {
	for i := range list {
		sum += list[i].weight
	}
	return sum
}

// baseline begins a prediction of freed room. It decides whether deleted files and snapshots still keep their bytes.
type baseline func(without []meta.Snapshot) (*meta.Freeing, error)

// measure takes the bytes that files and snapshots need anyway out of the weights.
func (o *order) measure(list []version, base baseline) error {
	largest := make([]*version, len(list))
	for i := range list {
		largest[i] = &list[i]
	}
	slices.SortFunc(largest, func(a, b *version) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), a.key.Compare(b.key))
	})

	f, err := base(nil)
	if err != nil {
		return err
	}

	for _, v := range largest[:min(len(largest), measuredMax)] {
		before := f.Size
		st, kept, err := statKept(o.v, v.ino)
		if kept {
			err = f.File(st)
		}
		if err != nil {
			return err
		}
		v.weight = f.Size - before
	}
	return nil
}

// rank sorts versions for thinning. Each is from the document whose versions then weigh most: its first one in the
// index, and its favourites last.
func rank(list []version) {
	for _, f := range findFavourites(list) {
		f.newest.place = newest
		f.longest.place = longest
	}

	rests := map[meta.Ino]int64{}
	for _, v := range list {
		rests[v.document] += v.weight
	}
	for _, turn := range []place{ordinary, newest, longest} {
		for i := range list {
			if v := &list[i]; v.place == turn {
				v.rest = rests[v.document]
				rests[v.document] -= v.weight
			}
		}
	}

	slices.SortFunc(list, func(a, b version) int {
		return cmp.Or(cmp.Compare(b.rest, a.rest), cmp.Compare(a.place, b.place), cmp.Compare(a.key.Keep, b.key.Keep),
			a.key.Compare(b.key))
	})
}

// thin returns as many of the ranked versions as must go, so that the others weigh no more than most.
func thin(ranked []version, most int64) (due []entry) {
	for total := weightOf(ranked); total > most; ranked = ranked[1:] {
		due = append(due, ranked[0].entry)
		total -= ranked[0].weight
	}
	return due
}

// rankedByBytes returns all versions. It may return none if they take at most so many bytes.
func (o *order) rankedByBytes(ctx context.Context, most int64, base baseline) ([]version, error) {
	list, err := o.readVersions(ctx)
	if err != nil || weightOf(list) <= most {
		return nil, err
	}
	if err := o.measure(list, base); err != nil {
		return nil, err
	}
	rank(list)
	return list, nil
}

// beyondEntries returns the versions that exceed their share of the trash's entries.
func (o *order) beyondEntries(ctx context.Context) ([]entry, error) {
	t, trashErr := o.v.Trash()
	list, err := o.readVersions(ctx)
	for i := range list {
		list[i].weight = 1
	}
	rank(list)
	return thin(list, int64(t.Entries/versionShare)), cmp.Or(err, trashErr)
}
