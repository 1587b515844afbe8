package trash

import (
	"path"
	"testing"

	"dfs/fs/meta"
)

// removeAs removes single names as parts of a removal.
func (r *rig) removeAs(removal uint32, paths ...string) {
	r.t.Helper()
	o := meta.RemovalOrigin{Removal: removal, Kind: meta.Deliberate}
	for _, p := range paths {
		if dir := r.stat(path.Dir(p)).Ino; r.stat(p).Type == meta.Dir {
			r.do(meta.Rmdir{Dir: dir, Name: path.Base(p), Time: r.time(), Origin: o})
		} else {
			r.do(meta.Unlink{Dir: dir, Name: path.Base(p), Time: r.time(), Origin: o})
		}
	}
}

func (r *rig) emptyAt(p string) {
	plan, err := r.bin(root).PlanEmpty(r.t.Context(), p)
	r.must(err)
	r.must(ProposeFunc(r.Apply).Drop(r.t.Context(), plan.Drop, meta.GaveWay, r.time()))
}

func (r *rig) restores(p string, steps, earlier, missing int) {
	r.t.Helper()
	plan, err := r.restore(root, RestoreRequest{Path: p})
	if err != nil || len(plan.Steps) != steps || plan.Earlier != earlier || plan.Missing != missing {
		r.t.Errorf("%s: %d steps, %d earlier, %d missing: %v", p, len(plan.Steps), plan.Earlier, plan.Missing, err)
	}
}

func TestOverlappingRemovalsAreOne(t *testing.T) {
	r := newRig(t)
	r.make(0, 0o755, "/d/", "/d/a", "/d/b", "/d/c", "/d/x", "/d/y")
	r.remove("/d/x", "/d/y") // without an origin
	r.removeAs(1, "/d/a")
	r.removeAs(2, "/d/b")
	r.removeAs(1, "/d/c")
	r.removeAs(2, "/d")
	r.restores("/d", 4, 2, 0)
	r.restores("/d", 2, 0, 0)
}

func TestLossesAreCountedForTheirTree(t *testing.T) {
	r := newRig(t)
	r.make(0, 0o755, "/d/", "/d/a", "/e/", "/e/b", "/f/", "/f/c")
	r.removeAs(1, "/d/a", "/e/b", "/f/c")
	r.removeAs(2, "/d", "/e", "/f")

	r.emptyAt("/d/a")
	r.emptyAt("/f")
	r.restores("/e", 2, 0, 0)
	r.restores("/d", 1, 0, 1)

	r.removeAs(3, "/d")
	r.emptyAt("/")
	r.must(r.view().EachDroppedNames(func(dir meta.Ino, l meta.PurgedTrashEntryCount) {
		if dir != meta.Root {
			t.Errorf("the dropped directory %d has left %+v", dir, l)
		}
	}))
}

func TestAnOlderRemovalDoesNotHideADroppedOne(t *testing.T) {
	r := newRig(t)
	r.make(0, 0o755, "/d/", "/d/old", "/d/new")
	r.removeAs(1, "/d/old")
	r.removeAs(2, "/d/new")
	r.emptyAt("/d/new")
	r.restores("/d", 1, 0, 1)
}
