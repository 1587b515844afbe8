package repair_test

import (
	"slices"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/repair"
)

func (r *repairRig) startTrash() {
	r.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: 60})
}

func (r *repairRig) trashEntries() []meta.TrashEntry {
	v := r.metaView()
	defer v.Close()
	list, err := v.TrashAfter(meta.TrashKey{Keep: 60}, 1000)
	if err != nil {
		r.t.Fatal(err)
	}
	return list
}

func (r *repairRig) emptyTrash() {
	for _, e := range r.trashEntries() {
		r.mustApply(meta.DropTrash{Keys: []meta.TrashKey{e.Key}})
	}
}

// An offline mount does not block the deletion of files that it has already reported as closed.
func TestAbsentMountDoesNotKeepOldTrash(t *testing.T) {
	r := newRig(t, 2)
	r.startTrash()
	createAndRemove := func() meta.Ino {
		ino := r.createFile("f", twoCopies)
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "f"})
		return ino
	}

	_, open, later := createAndRemove(), createAndRemove(), r.createFile("later", twoCopies)
	lastReport := repair.PeerSyncWatermarks{Session: 2, Acked: r.logIndex(), OpenOrphans: []meta.Ino{open}}
	r.mustApply(meta.Unlink{Dir: meta.Root, Name: "later"})
	r.emptyTrash()

	for range 2 {
		reports := []repair.PeerSyncWatermarks{{Session: 1, Acked: r.logIndex()}, lastReport}
		absent := repair.AbsentSession{Session: 2, FirstUnseen: lastReport.Acked + 1}
		if err := r.ReapOrphans(ctx, reports, []uint64{1, 2}, absent); err != nil {
			t.Fatal(err)
		}
	}
	if got := r.orphans(); !slices.Equal(got, []meta.Ino{open, later}) {
		t.Errorf("the orphans are %v", got)
	}
}
