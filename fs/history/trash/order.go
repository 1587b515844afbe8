package trash

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// entryRef is the part of a meta.TrashEntry that long lists need.
type entryRef struct {
	key meta.TrashKey
	ino meta.Ino
}

// evictionOrder is the order in which entries go early: the versions beyond their share, then files that were written
// after their removal, then those beyond a quota, then the oldest. The version that has lasted longest waits for the
// other versions of its file. A fallback counts as a removed file. It is left out while its save runs, or if it is
// held.
type evictionOrder struct {
	view            *meta.StateView
	excessEntries   []entryRef // the versions beyond their share of the bytes
	priorityEntries []entryRef
	priorityKeys    map[meta.TrashKey]bool // the keys in priorityEntries; nil until those beyond quotas were added

	longestLived map[meta.TrashKey]entryRef // by the key of its file's newest version, if that is another one
	deferredKeys map[meta.TrashKey]bool     // the keys of those entries

	fallbacks            map[meta.TrashKey]bool // true: it must stay
	heldVersions         map[meta.TrashKey]meta.HeldVersion
	hasTransientFallback bool // some fallback stays only until a write asks again
}

// killedSaveGrace is the time for which a fallback stays after its save has ended in doubt, unless a later write asks
// for room. It would otherwise give way to the write of the very program that was killed.
const killedSaveGrace = evictionRequestTTL + evictionRequestInterval

// findFallbacks fills o.fallbacks and o.heldVersions. wantedAt is the time at which a write last asked for room.
func (o *evictionOrder) findFallbacks(now time.Time, wantedAt meta.Time) (err error) {
	o.heldVersions, err = readHeldVersions(o.view)
	if err != nil {
		return err
	}

	o.fallbacks = map[meta.TrashKey]bool{}
	var statErr error
	err = o.view.EachFallback(func(f *meta.Fallback) {
		recent := now.Sub(time.Unix(0, int64(f.Time))).Abs() < killedSaveGrace
		isTransient := f.State == meta.SaveDoubtful && wantedAt < f.Time && recent
		o.hasTransientFallback = o.hasTransientFallback || isTransient
		stays := f.State == meta.SaveRuns || isTransient
		if f.State == meta.SaveFailed && len(f.Held) == 0 {
			held, err := o.holdUnmarked(f)
			statErr = cmp.Or(statErr, err)
			stays = held
		}
		o.fallbacks[f.Key] = stays
		if f.EarlierBytes > 0 {
			o.fallbacks[f.Earlier] = stays
		}
		for _, key := range f.Held {
			_, held := o.heldVersions[key]
			o.fallbacks[key] = stays || held
			if f.State == meta.SaveRuns {
				delete(o.heldVersions, key)
			}
		}
	})
	return cmp.Or(err, statErr)
}

// holdUnmarked adds to o.heldVersions the old version of a save that has failed below level.WayBack, and reports
// whether it did.
func (o *evictionOrder) holdUnmarked(f *meta.Fallback) (bool, error) {
	file, err := ignoreMissing(o.view.Stat(f.File))
	if err != nil || file.Nlink == 0 {
		return false, err
	}

	version, found, err := o.view.HeldVersion(f.Key)
	if found {
		o.heldVersions[f.Key] = version
	}
	return found, err
}

// findPriorityEntries completes o.first, unless that was done.
func (o *evictionOrder) findPriorityEntries(ctx context.Context) error {
	if o.priorityKeys != nil {
		return nil
	}
	o.priorityKeys = map[meta.TrashKey]bool{}
	for _, e := range o.priorityEntries {
		o.priorityKeys[e.key] = true
	}
	if err := o.findLongest(ctx); err != nil {
		return err
	}
	return o.addBeyondQuotas(ctx)
}

// forEach calls fn for the excess and up to depth further entries, until it returns false. It returns the number of
// those further calls.
func (o *evictionOrder) forEach(
	ctx context.Context, depth int, fn func(entryRef) (more bool, err error),
) (further int, err error) {
	for _, e := range o.excessEntries {
		if more, err := fn(e); err != nil || !more || ctx.Err() != nil {
			return 0, cmp.Or(err, ctx.Err())
		}
	}
	if depth == depthExcessOnly {
		return 0, nil
	}

	continuing := true
	count := func(e entryRef) (bool, error) {
		further++
		more, err := fn(e)
		continuing = more && further < depth
		return continuing, err
	}
	err = o.forEachAfter(ctx, o.excessEntries, count)
	if err == nil && continuing && depth == depthWithHeld {
		err = o.eachHeld(count)
	}
	return further, err
}

// forEachAfter calls fn for the entries that follow an excess of versions, until it returns false.
func (o *evictionOrder) forEachAfter(
	ctx context.Context, excess []entryRef, fn func(entryRef) (more bool, err error),
) error {
	if err := o.findPriorityEntries(ctx); err != nil {
		return err
	}

	excessKeys := make(map[meta.TrashKey]bool, len(excess))
	for _, e := range excess {
		excessKeys[e.key] = true
	}

	for _, e := range o.priorityEntries {
		if excessKeys[e.key] {
			continue
		}
		if more, err := fn(e); err != nil || !more {
			return err
		}
	}

	offer := func(e entryRef) (bool, error) {
		if o.fallbacks[e.key] || o.priorityKeys[e.key] || excessKeys[e.key] {
			return true, nil
		}
		return fn(e)
	}
	return forEachOldestFirst(ctx, o.view, 0, func(e meta.TrashEntry) (bool, error) {
		if o.deferredKeys[e.Key] {
			return true, nil
		}
		more, err := offer(entryRef{e.Key, e.Ino})
		if longest, follows := o.longestLived[e.Key]; follows && more && err == nil {
			return offer(longest)
		}
		return more, err
	})
}

// takeFirst returns the first n entries for a shortage of metadata, except those of some files. It stops after the
// versions beyond their share if it has the needed number by then.
func (o *evictionOrder) takeFirst(
	ctx context.Context, needed, n int, except map[meta.Ino]bool,
) (due []meta.TrashEntry, err error) {
	add := func(e entryRef) (bool, error) {
		if !except[e.ino] {
			due = append(due, meta.TrashEntry{Key: e.key})
		}
		return len(due) < n, nil
	}

	excess, err := o.versionsOverEntryShare(ctx)
	for i := 0; err == nil && i < len(excess) && len(due) < n; i++ {
		_, err = add(excess[i])
	}
	if err == nil && len(due) < min(needed, n) {
		err = o.forEachAfter(ctx, excess, add)
	}
	return due, err
}

func fitsQuota(q meta.Quota, bytes, files int64) bool {
	return (q.MaxBytes == meta.NoLimit || q.Bytes+bytes <= q.MaxBytes) &&
		(q.MaxFiles == meta.NoLimit || q.Files+files <= q.MaxFiles)
}

// addBeyondQuotas adds the files for which their quota would have no room, if all were restored, the newest first. It
// reads all entries, unless each quota has room for the whole trash.
func (o *evictionOrder) addBeyondQuotas(ctx context.Context) error {
	t, err := o.view.Trash()
	all, quotasErr := o.view.Quotas()
	if err = errors.Join(err, quotasErr); err != nil || !slices.ContainsFunc(all, func(q meta.Quota) bool {
		return !fitsQuota(q, t.Bytes(), int64(t.Entries))
	}) {
		return err
	}

	type file struct {
		entryRef
		tree  meta.Ino
		bytes int64 // this entry's part
	}
	var files []file
	quotasByTree := map[meta.Ino][]meta.Quota{}
	err = forEachOldestFirst(ctx, o.view, 0, func(e meta.TrashEntry) (bool, error) {
		if e.Type == meta.Dir || o.priorityKeys[e.Key] { // a directory must outlive its entries
			return true, nil
		}
		st, err := o.view.Stat(e.Ino)
		if err != nil || st.Tree == 0 || !st.InTrash() {
			return true, err
		}
		if _, known := quotasByTree[st.Tree]; !known {
			quotasByTree[st.Tree], err = o.view.QuotasOf(st)
		}
		files = append(files, file{entryRef{e.Key, e.Ino}, st.Tree, bytesOf(st) / int64(st.TrashEntries())})
		return true, err
	})

	// of the files that fit, by the quota
	bytes := map[meta.Ino]int64{}
	count := map[meta.Ino]int64{}
	for _, f := range slices.Backward(files) {
		if slices.ContainsFunc(quotasByTree[f.tree], func(q meta.Quota) bool {
			return !fitsQuota(q, bytes[q.Dir]+f.bytes, count[q.Dir]+1)
		}) {
			o.priorityKeys[f.key] = true
			continue
		}
		for _, q := range quotasByTree[f.tree] {
			bytes[q.Dir] += f.bytes
			count[q.Dir]++
		}
	}

	for _, f := range files {
		if o.priorityKeys[f.key] {
			o.priorityEntries = append(o.priorityEntries, f.entryRef)
		}
	}
	return err
}

func bytesOf(st meta.Inode) int64 { return int64(st.Blocks) * blockstore.Size }

// statKept returns a file, and whether it has blocks that only the trash keeps.
func statKept(v *meta.StateView, ino meta.Ino) (st meta.Inode, kept bool, err error) {
	if st, err = v.Stat(ino); errors.Is(err, fault.NotExist) {
		return st, false, nil
	}
	return st, err == nil && st.Type == meta.File && st.InTrash() && st.Blocks > 0, err
}
