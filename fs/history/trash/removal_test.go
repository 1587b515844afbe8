package trash

import (
	"path"
	"testing"

	"dfs/fs/meta"
)

// removeAs removes single names as parts of a removal.
func (f *driveFixture) removeAs(removal uint32, paths ...string) {
	f.t.Helper()
	origin := meta.RemovalOrigin{Removal: removal, Kind: meta.Deliberate}
	for _, p := range paths {
		if dir := f.stat(path.Dir(p)).Ino; f.stat(p).Type == meta.Dir {
			f.mustApply(meta.Rmdir{Dir: dir, Name: path.Base(p), Time: f.metaTime(), Origin: origin})
		} else {
			f.mustApply(meta.Unlink{Dir: dir, Name: path.Base(p), Time: f.metaTime(), Origin: origin})
		}
	}
}

func (f *driveFixture) evictAt(p string) {
	plan, err := f.trashOf(root).PlanEmpty(f.t.Context(), p)
	f.must(err)
	f.must(ProposeFunc(f.Apply).Drop(f.t.Context(), plan.Drop, meta.GaveWay, f.metaTime()))
}

func (f *driveFixture) checkRestore(p string, steps, earlier, missing int) {
	f.t.Helper()
	plan, err := f.restore(root, RestoreRequest{Path: p})
	if err != nil || len(plan.Steps) != steps || plan.Earlier != earlier || plan.Missing != missing {
		f.t.Errorf("%s: %d steps, %d earlier, %d missing: %v", p, len(plan.Steps), plan.Earlier, plan.Missing, err)
	}
}

func TestOverlappingRemovalsAreRestoredTogether(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o755, "/d/", "/d/a", "/d/b", "/d/c", "/d/x", "/d/y")
	drive.remove("/d/x", "/d/y") // without an origin
	drive.removeAs(1, "/d/a")
	drive.removeAs(2, "/d/b")
	drive.removeAs(1, "/d/c")
	drive.removeAs(2, "/d")
	drive.checkRestore("/d", 4, 2, 0)
	drive.checkRestore("/d", 2, 0, 0)
}

func TestPurgedEntriesCountAsMissingInTheirTree(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o755, "/d/", "/d/a", "/e/", "/e/b", "/f/", "/f/c")
	drive.removeAs(1, "/d/a", "/e/b", "/f/c")
	drive.removeAs(2, "/d", "/e", "/f")

	drive.evictAt("/d/a")
	drive.evictAt("/f")
	drive.checkRestore("/e", 2, 0, 0)
	drive.checkRestore("/d", 1, 0, 1)

	drive.removeAs(3, "/d")
	drive.evictAt("/")
	drive.must(drive.view().EachDroppedNames(func(dir meta.Ino, count meta.DroppedNames) {
		if dir != meta.Root {
			t.Errorf("the dropped directory %d has left %+v", dir, count)
		}
	}))
}

func TestOlderRemovalDoesNotHideDroppedOne(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o755, "/d/", "/d/old", "/d/new")
	drive.removeAs(1, "/d/old")
	drive.removeAs(2, "/d/new")
	drive.evictAt("/d/new")
	drive.checkRestore("/d", 1, 0, 1)
}
