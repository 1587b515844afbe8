package meta

import (
	"slices"
	"testing"

	"dfs/fs/extent"
)

func TestAVersionLosesAllMarksBeforeItGetsAName(t *testing.T) {
	d := newTrashDrive(t)
	ino := d.file("f")
	var list []extent.Extent
	for i := range int64(DropMax + 1) {
		list = append(list, d.extent(i, 1, 2))
	}
	d.write(ino, list...)
	d.file("new")
	d.do(Rename{OldDir: Root, OldName: "new", NewDir: Root, NewName: "f"})
	key := d.trashed()[0].Key
	mark := func() {
		for some := range slices.Chunk(list, KeepNearMax) {
			var op KeepNear
			for _, e := range some {
				op.Records = append(op.Records, VersionRecord{key, e.End()})
			}
			d.do(op)
		}
	}
	mark()
	restore := Restore{Names: []Restored{{key, Entry{Root, "old"}}}}
	if !d.do(restore).More || d.stat(ino).Nlink > 0 || d.do(restore).More || d.stat(ino).Nlink != 1 {
		t.Fatal("the restore has not taken two ops")
	}
	mark() // too late
	v := d.view()
	defer v.Close()
	for _, e := range list {
		if must(v.StaysNear(ino, e.End())) {
			t.Fatalf("%+v gets no far copy", e)
		}
	}
}
