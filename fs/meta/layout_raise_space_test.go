package meta

import (
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
)

// checkBlocksForThreeCopies compares the blocks that the peers must add if the inodes get three replicas.
func (d *driveFixture) checkBlocksForThreeCopies(what string, want int64, inos ...Ino) {
	d.t.Helper()
	following := map[Ino]bool{}
	for _, ino := range inos {
		following[ino] = true
	}
	v := d.view()
	defer v.Close()

	var got int64
	for _, demand := range must(v.SpaceForRaise(d.t.Context(), placement.RedundancyGoal{Copies: 3}, following)) {
		got += demand.Bytes * int64(demand.Pieces) / blockstore.Size
	}
	if got != want {
		d.t.Errorf("%s: %d blocks, want %d", what, got, want)
	}
}

func TestSpaceForRaiseCountsMissingReplicasAndSharedBlocksOnce(t *testing.T) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Newest})
	file := d.createFile("file")
	d.write(file, d.newExtent(0, 10, 2), d.newExtent(10, 100, 1), d.newExtent(110, 1000, 3))
	d.checkBlocksForThreeCopies("a file", 210, file)

	d.markAllDurable()
	clone := d.createFile("clone")
	d.mustApply(CloneRange{Src: file, Dst: clone, N: 50 * blockstore.Size})
	d.checkBlocksForThreeCopies("a partial clone", 90, clone)
	d.checkBlocksForThreeCopies("both", 210, file, clone)
}

func TestSpaceForRaiseCountsDataThatOnlySnapshotsHold(t *testing.T) {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Newest})
	dir := d.createDir(Root, "dir")
	overwritten := d.createFileIn(dir, "overwritten")
	removed := d.createFileIn(dir, "removed")
	d.write(overwritten, d.newExtent(0, 10, 2))
	d.write(removed, d.newExtent(0, 100, 2))
	d.takeSnapshot(Root, "first")

	d.write(overwritten, d.newExtent(0, 10, 2))
	d.mustApply(Unlink{Dir: dir, Name: "removed"})
	d.mustApply(ReapOrphans{Inos: []Ino{removed}})

	d.checkBlocksForThreeCopies("the directory", 120, dir, overwritten)
	d.checkBlocksForThreeCopies("another directory", 0, d.createDir(Root, "other"))
}
