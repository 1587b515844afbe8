package coherence

import (
	"testing"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

// writeAndCreateChange changes the bytes of fileF, and the name "a" in dirD.
func writeAndCreateChange(index, session uint64) meta.Change {
	change := createChange(index, session, "a")
	change.Attrs = append(change.Attrs, fileF)
	change.Data = []meta.DataChange{{Ino: fileF}}
	return change
}

// The entry of the holder's change is not acknowledged, because it also has another mount's change of a name.
func TestHolderNeverReadsStateOlderThanItsChange(t *testing.T) {
	for name, tc := range map[string]struct{ local, batched, afterOtherChange, acquires bool }{
		"a direct commit":               {local: true},
		"a commit behind an Acquire":    {local: true, acquires: true},
		"a batch":                       {local: true, batched: true},
		"a batch behind another change": {local: true, batched: true, afterOtherChange: true},
		"a batch after a lost lease":    {batched: true},
	} {
		core := newLeasedCore(ownSession, 0)
		if tc.afterOtherChange {
			core.Apply(writeAndCreateChange(1, otherSession))
		}
		if tc.acquires { // of an unrelated directory, in one entry with the holder's previous change
			first := writeAndCreateChange(1, ownSession)
			first.Local = true
			core.Apply(first,
				meta.Change{Index: 1, Session: otherSession, Acquired: []meta.AcquiredInode{{Ino: 99, Dir: true}}})
		}

		own := writeAndCreateChange(2, ownSession)
		own.Local = tc.local
		own.Batched = tc.batched
		core.Apply(own, meta.Change{
			Index:   2,
			Session: otherSession,
			Attrs:   []meta.Ino{dirE},
			Names:   []meta.NameChange{{Dir: dirE, Name: "b"}},
		})

		objects := []CachedObject{Attr(fileF), Bytes(fileF), Entry(dirD, "a"), List(dirD), ListRest(dirD, 0)}
		for _, obj := range objects {
			if decision := core.Read(obj); decision.At != 2 && (!decision.Wait || obj == Bytes(fileF)) {
				t.Errorf("%s: %v: %+v", name, obj, decision)
			}
		}
		if decision := core.Read(Entry(dirE, "b")); decision != (ReadDecision{At: 1}) {
			t.Errorf("%s: the other mount's name: %+v, want the old state", name, decision)
		}

		completeAllNotifies(core)
		core.Release(lease.NewLogIndexSet(2, nil))
		for _, obj := range objects {
			if decision := core.Read(obj); decision != (ReadDecision{At: 2, Cache: true}) {
				t.Errorf("%s: %v after the release: %+v", name, obj, decision)
			}
		}
	}
}

func TestBatchStaysHiddenIfItIsForeignOrOnlyPrepared(t *testing.T) {
	for session, record := range map[uint64]func(
		*Core, ...meta.Change,
	){otherSession: (*Core).Apply, ownSession: (*Core).Prepare} {
		core := newLeasedCore(ownSession, 0)
		change := writeAndCreateChange(1, session)
		change.Batched = true
		record(core, change)
		for _, obj := range []CachedObject{Attr(fileF), Bytes(fileF), Entry(dirD, "a")} {
			if decision := core.Read(obj); decision != (ReadDecision{At: 0}) {
				t.Errorf("session %d, %v: %+v, want the old state", session, obj, decision)
			}
		}
	}
}
