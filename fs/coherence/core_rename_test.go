package coherence

import (
	"slices"
	"testing"
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
)

// renameChange moves dirE from "old" to "new" in dirD.
func renameChange(index uint64) meta.Change {
	return meta.Change{
		Index:   index,
		Session: otherSession,
		Attrs:   []meta.Ino{dirD, dirE},
		Names:   []meta.NameChange{{Dir: dirD, Name: "old", Child: dirE}, {Dir: dirD, Name: "new", Child: dirE}},
		Events: []meta.FileChangeEvent{{
			Kind: meta.EventRename,
			Type: meta.Dir,
			Ino:  dirE,
			From: meta.NameInDir{Dir: dirD, Name: "old"},
			To:   meta.NameInDir{Dir: dirD, Name: "new"},
		}},
	}
}

func TestRenameIsSettledOnlyIfNoLocalRenameCanHaveItsOldName(t *testing.T) {
	for _, tc := range []struct {
		name        string
		cachedName  string
		afterDrop   func(*Core)
		wantSettled bool
	}{
		{"the old name is dropped", "old", func(*Core) {}, true},
		{"only the new name is dropped", "new", func(*Core) {}, false},
		{"a look-up finds the old name again", "old", func(c *Core) { c.Read(Entry(dirD, "old")) }, false},
		{"the lease is lost", "old", (*Core).CachesDropped, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			core := newLeasedCore(ownSession, 4)
			core.Release(lease.NewLogIndexSet(4, nil))
			core.Prepare(renameChange(5))
			notifies := core.TakeNotifies()

			cached := slices.IndexFunc(notifies, func(n Notify) bool { return n.Name == tc.cachedName })
			core.NameDropped(notifies[cached].ID)
			tc.afterDrop(core)
			for _, n := range notifies {
				core.NotifyDone(n.ID)
			}
			if got := core.TakeSettledRenames(); got != nil {
				t.Errorf("got %v before the change is applied, want none", got)
			}
			core.Apply(renameChange(5))

			if got := core.TakeSettledRenames(); slices.Equal(got, []meta.Ino{dirE}) != tc.wantSettled {
				t.Errorf("got %v, want the rename settled: %v", got, tc.wantSettled)
			}
		})
	}
}

func TestIdleMountReportsNoRenames(t *testing.T) {
	runWithIdleDriver(t, Options{RestAfter: time.Minute}, func(fx *idleFixture) {
		fx.requireIdleAfter(2*time.Minute, true, "it is unused")

		fx.Applied(renameChange(5))

		if got := fx.fakeKernel.renamed; got != nil {
			t.Errorf("reported %v, want none", got)
		}
	})
}
