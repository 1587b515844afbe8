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
	weight   int64 // its bytes, or 1 if the number of entries matters
	newest   bool  // of its document
	rest     int64 // the weight of its document's versions just before it goes
}

// readVersions returns the versions in the order of their index, and without the fallbacks.
func (o *order) readVersions(ctx context.Context) (list []version, err error) {
	err = o.v.EachVersion(func(v meta.Version) (bool, error) {
		if _, fallback := o.fallbacks[v.Key]; !fallback {
			list = append(list, version{entry: entry{v.Key, v.Ino}, document: v.Document, weight: v.Bytes})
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
// index, and its newest last.
func rank(list []version) {
	rests, newest := map[meta.Ino]int64{}, map[meta.Ino]*version{}
	for i, v := range list {
		rests[v.document] += v.weight
		if last := newest[v.document]; last == nil || last.key.Compare(v.key) < 0 {
			newest[v.document] = &list[i]
		}
	}
	for _, v := range newest {
		v.newest, v.rest = true, v.weight
	}
	for i := range list {
		if v := &list[i]; !v.newest {
			v.rest = rests[v.document]
			rests[v.document] -= v.weight
		}
	}
	slices.SortFunc(list, func(a, b version) int {
		return cmp.Or(cmp.Compare(b.rest, a.rest), cmp.Compare(a.key.Keep, b.key.Keep), a.key.Compare(b.key))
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
