package meta

import (
	"slices"
	"testing"

	"dfs/cluster/state"
	"dfs/fs/extent"
)

func TestRestoreClearsKeepNearMarksBeforeNamingVersion(t *testing.T) {
	d := newTrashDrive(t)
	ino := d.createFile("f")
	var extents []extent.Extent
	for i := range int64(DropMax + 1) {
		extents = append(extents, d.newExtent(i, 1, 2))
	}
	d.write(ino, extents...)

	d.createFile("new")
	d.mustApply(Rename{OldDir: Root, OldName: "new", NewDir: Root, NewName: "f"})
	key := d.trashEntries()[0].Key

	markKeepNear := func() {
		for chunk := range slices.Chunk(extents, KeepNearMax) {
			var op KeepVersionsNear
			for _, e := range chunk {
				op.Records = append(op.Records, VersionRecord{key, e.End()})
			}
			d.mustApply(op)
		}
	}

	markKeepNear()
	restore := RestoreFromTrash{Names: []RestoreTarget{{key, NameInDir{Root, "old"}}}}
	if !d.mustApply(restore).More || d.stat(ino).Nlink > 0 || d.mustApply(restore).More || d.stat(ino).Nlink != 1 {
		t.Fatal("the restore has not taken two ops")
	}

	markKeepNear() // too late
	v := d.view()
	defer v.Close()
	for _, e := range extents {
		if must(v.StaysNear(ino, e.End())) {
			t.Fatalf("%+v gets no far copy", e)
		}
	}
}

func TestSnapshotsAndRemovedFilesStillGetFarCopies(t *testing.T) {
	d := newTrashDrive(t)
	d.applyFact(state.SetMember{ID: d.peers[2], Mask: state.SetCopyLater, CopyLater: 1 << 20})
	ino := d.createFile("f")
	later := d.newExtent(1, 1, 2)
	d.write(ino, d.newExtent(0, 1, 2))
	d.takeSnapshot(Root, "s")
	d.write(ino, later)
	d.write(d.createFile("new"), d.newExtent(0, 1, 2))
	d.mustApply(Rename{OldDir: Root, OldName: "new", NewDir: Root, NewName: "f"})
	want := []VersionRecord{{d.trashEntries()[0].Key, later.End()}}
	d.mustApply(Unlink{Dir: Root, Name: "f"})

	v := d.view()
	defer v.Close()
	recordsOf := must(v.VersionRecordLister())
	var near []VersionRecord
	for _, e := range d.trashEntries() {
		near = append(near, must(recordsOf(e))...)
	}
	if len(d.trashEntries()) != 2 || !slices.Equal(near, want) {
		t.Errorf("of %d entries, %+v stay near, want %+v", len(d.trashEntries()), near, want)
	}
}
