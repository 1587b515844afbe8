package coherence

import (
	"testing"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

// writeAndCreateChange changes the bytes of fileF, and the name "a" in dirD.
func writeAndCreateChange(index, session uint64) meta.Change {
	c := createChange(index, session, "a")
	c.Attrs = append(c.Attrs, fileF)
	c.Data = []meta.DataChange{{Ino: fileF}}
	return c
}

// The entry of the holder's change is not acknowledged, because it also has another mount's change of a name.
func TestHolderNeverReadsStateOlderThanItsChange(t *testing.T) {
	for name, tc := range map[string]struct{ local, batched, earlier, acquires bool }{
		"a direct commit":               {local: true},
		"a commit behind an Acquire":    {local: true, acquires: true},
		"a batch":                       {local: true, batched: true},
		"a batch behind another change": {local: true, batched: true, earlier: true},
		"a batch after a lost lease":    {batched: true},
	} {
		m := newLeasedCore(ownSession, 0)
		if tc.earlier {
			m.Apply(writeAndCreateChange(1, otherSession))
		}
		if tc.acquires { // of an unrelated directory, in one entry with the holder's previous change
			first := writeAndCreateChange(1, ownSession)
			first.Local = true
			m.Apply(first,
				meta.Change{Index: 1, Session: otherSession, Acquired: []meta.AcquiredInode{{Ino: 99, Dir: true}}})
		}

		own := writeAndCreateChange(2, ownSession)
		own.Local = tc.local
		own.Batched = tc.batched
		m.Apply(own, meta.Change{
			Index:   2,
			Session: otherSession,
			Attrs:   []meta.Ino{dirE},
			Names:   []meta.NameChange{{Dir: dirE, Name: "b"}},
		})

		objects := []CachedObject{Attr(fileF), Bytes(fileF), Entry(dirD, "a"), List(dirD), ListRest(dirD, 0)}
		for _, obj := range objects {
			if d := m.Read(obj); d.At != 2 && (!d.Wait || obj == Bytes(fileF)) {
				t.Errorf("%s: %v: %+v", name, obj, d)
			}
		}
		if d := m.Read(Entry(dirE, "b")); d != (ReadDecision{At: 1}) {
			t.Errorf("%s: the other mount's name: %+v, want the old state", name, d)
		}

		completeAllNotifies(m)
		m.Release(lease.NewLogIndexSet(2, nil))
		for _, obj := range objects {
			if d := m.Read(obj); d != (ReadDecision{At: 2, Cache: true}) {
				t.Errorf("%s: %v after the release: %+v", name, obj, d)
			}
		}
	}
}

func TestBatchStaysHiddenIfItIsForeignOrOnlyPrepared(t *testing.T) {
	for session, record := range map[uint64]func(
		*Core, ...meta.Change,
	){otherSession: (*Core).Apply, ownSession: (*Core).Prepare} {
		m := newLeasedCore(ownSession, 0)
		c := writeAndCreateChange(1, session)
		c.Batched = true
		record(m, c)
		for _, obj := range []CachedObject{Attr(fileF), Bytes(fileF), Entry(dirD, "a")} {
			if d := m.Read(obj); d != (ReadDecision{At: 0}) {
				t.Errorf("session %d, %v: %+v, want the old state", session, obj, d)
			}
		}
	}
}
