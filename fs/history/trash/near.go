package trash

import (
	"context"
	"slices"

	"dfs/fs/meta"
)

// FarCopyVersionExcluder finds the bytes that only versions hold, so that these are not sent to far peers. It reads
// each entry of the trash once. The zero value is ready.
type FarCopyVersionExcluder struct {
	nextIndex        uint64            // the first log index that was not read
	deferredVersions []meta.TrashEntry // versions that count as removed files for now
}

// Mark marks the records of the versions that are new since the last call.
func (excluder *FarCopyVersionExcluder) Mark(
	ctx context.Context, view func() (*meta.StateView, error), propose ProposeFunc,
) error {
	v, err := view()
	if err != nil {
		return err
	}
	records, updated, err := excluder.findNewRecords(ctx, v)
	v.Close()
	if err != nil {
		return err
	}
	for some := range slices.Chunk(records, meta.KeepNearMax) {
		if _, err := propose(ctx, meta.KeepVersionsNear{Records: some}); err != nil {
			return err
		}
	}
	*excluder = updated
	return nil
}

func (excluder *FarCopyVersionExcluder) findNewRecords(
	ctx context.Context, v *meta.StateView,
) (records []meta.VersionRecord, updated FarCopyVersionExcluder, err error) {
	if v.Index() < excluder.nextIndex {
		return nil, *excluder, nil
	}

	recordsOf, err := v.VersionRecordLister()
	if err != nil {
		return nil, *excluder, err
	}

	updated.nextIndex = v.Index() + 1
	collectRecords := func(e meta.TrashEntry) (bool, error) {
		if !e.IsVersion() {
			return true, nil
		}
		f, err := v.FallbackOf(e.Holder())
		if err != nil {
			return false, err
		}
		if f != nil && mayBeOnlyWhole(f, e.Key) {
			updated.deferredVersions = append(updated.deferredVersions, e)
			return true, nil
		}
		found, err := recordsOf(e)
		records = append(records, found...)
		return true, err
	}

	for _, e := range excluder.deferredVersions {
		if _, err := collectRecords(e); err != nil {
			return nil, *excluder, err
		}
	}
	err = forEachOldestFirst(ctx, v, excluder.nextIndex, collectRecords)
	return records, updated, err
}

// mayBeOnlyWhole reports whether a version may have the only whole contents of f's file. Its Keep may have changed.
func mayBeOnlyWhole(f *meta.Fallback, version meta.TrashKey) bool {
	is := func(key meta.TrashKey) bool { return key.Compare(version) == 0 }
	return (is(f.Key) && f.State != meta.SaveDoubtful) || slices.ContainsFunc(f.Held, is)
}
