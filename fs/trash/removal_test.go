package trash

import (
	"path"
	"testing"

	"dfs/fs/meta"
)

// removeAs removes single names as parts of a removal.
func (r *driveFixture) removeAs(removal uint32, paths ...string) {
	r.t.Helper()
	o := meta.RemovalOrigin{Removal: removal, Kind: meta.Deliberate}
	for _, p := range paths {
		if dir := r.stat(path.Dir(p)).Ino; r.stat(p).Type == meta.Dir {
			r.mustApply(meta.Rmdir{Dir: dir, Name: path.Base(p), Time: r.metaTime(), Origin: o})
		} else {
			r.mustApply(meta.Unlink{Dir: dir, Name: path.Base(p), Time: r.metaTime(), Origin: o})
		}
	}
}

func (r *driveFixture) evictAt(p string) {
	plan, err := r.trashOf(root).PlanEmpty(r.t.Context(), p)
	r.must(err)
	r.must(ProposeFunc(r.Apply).Drop(r.t.Context(), plan.Drop, meta.GaveWay, r.metaTime()))
}

func (r *driveFixture) checkRestore(p string, steps, earlier, missing int) {
	r.t.Helper()
	plan, err := r.restore(root, RestoreRequest{Path: p})
	if err != nil || len(plan.Steps) != steps || plan.Earlier != earlier || plan.Missing != missing {
		r.t.Errorf("%s: %d steps, %d earlier, %d missing: %v", p, len(plan.Steps), plan.Earlier, plan.Missing, err)
	}
}

func TestOverlappingRemovalsAreRestoredTogether(t *testing.T) {
	r := newDriveFixture(t)
	r.create(0, 0o755, "/d/", "/d/a", "/d/b", "/d/c", "/d/x", "/d/y")
	r.remove("/d/x", "/d/y") // without an origin
	r.removeAs(1, "/d/a")
	r.removeAs(2, "/d/b")
	r.removeAs(1, "/d/c")
	r.removeAs(2, "/d")
	r.checkRestore("/d", 4, 2, 0)
	r.checkRestore("/d", 2, 0, 0)
}

func TestPurgedEntriesCountAsMissingInTheirTree(t *testing.T) {
	r := newDriveFixture(t)
	r.create(0, 0o755, "/d/", "/d/a", "/e/", "/e/b", "/f/", "/f/c")
	r.removeAs(1, "/d/a", "/e/b", "/f/c")
	r.removeAs(2, "/d", "/e", "/f")

	r.evictAt("/d/a")
	r.evictAt("/f")
	r.checkRestore("/e", 2, 0, 0)
	r.checkRestore("/d", 1, 0, 1)

	r.removeAs(3, "/d")
	r.evictAt("/")
	r.must(r.view().EachDroppedNames(func(dir meta.Ino, l meta.PurgedTrashEntryCount) {
		if dir != meta.Root {
			t.Errorf("the dropped directory %d has left %+v", dir, l)
		}
	}))
}

func TestOlderRemovalDoesNotHideDroppedOne(t *testing.T) {
	r := newDriveFixture(t)
	r.create(0, 0o755, "/d/", "/d/old", "/d/new")
	r.removeAs(1, "/d/old")
	r.removeAs(2, "/d/new")
	r.evictAt("/d/new")
	r.checkRestore("/d", 1, 0, 1)
}
