package meta

import (
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

func TestTrashEntriesRecordTheirRemover(t *testing.T) {
	d := newTrashDrive(t)
	for _, name := range []string{"removed", "unknown", "replaced", "draft"} {
		d.createFile(name)
	}
	d.createDir(Root, "dir")
	emptied := d.createFile("emptied")
	d.write(emptied, d.newExtent(0, 4, 2))

	d.mustApply(Unlink{Dir: Root, Name: "removed", By: ActorOf(0)})
	d.mustApply(Unlink{Dir: Root, Name: "unknown", By: ActorOf(^uint32(0))})
	d.mustApply(Rmdir{Dir: Root, Name: "dir", By: ActorOf(7)})
	d.mustApply(Rename{OldDir: Root, OldName: "draft", NewDir: Root, NewName: "replaced", By: ActorOf(8)})
	d.mustApply(SetAttr{Ino: emptied, Mask: SetSize | KeepOld, By: ActorOf(9)})

	want := map[string]Actor{"removed": 1, "unknown": 0, "dir": 8, "replaced": 9, "emptied": 10}
	for _, e := range d.trashEntries() {
		if e.By.User != want[e.Name] || e.By.Peer.IsZero() {
			t.Errorf("%s has the remover %+v", e.Name, e.By)
		}
		delete(want, e.Name)
	}
	if len(want) > 0 {
		t.Errorf("no entries: %v", want)
	}
}

// Older peers write the same entries.
func TestRemoverIsNotRecordedBelowItsFormatLevel(t *testing.T) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Everyday})
	d.mustApply(SetTrashRetention{Dir: Root, Keep: 3600})
	d.createFile("f")
	d.mustApply(Unlink{Dir: Root, Name: "f"})
	if e := d.trashEntries()[0]; e.By.IsRecorded() || e.encode()[0]&hasRemover != 0 {
		t.Errorf("the entry is %+v", e)
	}
}

func TestUserPeerCannotClaimRootAsRemover(t *testing.T) {
	d := newTrashDrive(t)
	peer := cluster.PeerID{1}
	layer := NewWriteLayer(d.kv.At(d.kv.Newest()), WriteSet{})
	a := newOpApplier(layer, state.ProposalContext{Peer: peer, Role: cluster.User})
	for claimed, want := range map[Actor]Actor{ActorOf(0): 0, ActorOf(7): ActorOf(7)} {
		if got := must(a.removerOf(claimed)); got != (Remover{want, peer}) {
			t.Errorf("%d is recorded as %+v", claimed, got)
		}
	}
}

// Without a known user, a mount gives new files the owner of their directory.
func TestFileMovedAsideRecordsItsMover(t *testing.T) {
	for _, by := range []Actor{ActorOf(7), 0} {
		d := newTrashDrive(t)
		old := d.createFile("f")
		d.mustApply(Rename{OldDir: Root, OldName: "f", NewDir: Root, NewName: "f~", Time: 2, UID: 7, By: by})
		d.mustApply(Create{Dir: Root, Name: "f", Type: File, Mode: 0o644, Time: 3, UID: 7})
		if history := d.stat(old).Aside; history.Former.Name != "f" || history.By.User != by ||
			history.By.Peer.IsZero() {
			t.Errorf("after a rename by %d: %+v", by, history)
		}
	}
}
