package trash

import (
	"fmt"
	"testing"
	"time"

	"dfs/fs/meta"
)

// newProject returns a drive with the old directory /p and some young paths.
func newProject(t *testing.T, young ...string) *purgerFixture {
	r := newPurgerFixture(t)
	r.create(0, 0o755, "/p/")
	r.checkTrashAfter(time.Hour, "")
	r.create(0, 0o755, young...)
	return r
}

func TestYoungEntriesStayWithTheirOldDirectory(t *testing.T) {
	const all = "/p /p/a /p/a/b /p/a/b/f"
	for _, newLeader := range []bool{false, true} {
		r := newProject(t, "/p/a/", "/p/a/b/", "/p/a/b/f")
		r.removeAs(1, "/p/a/b/f", "/p/a/b")
		r.removeAs(2, "/p/a") // a parallel command
		for range 3 {
			r.checkTrashAfter(time.Minute, "/p/a /p/a/b /p/a/b/f")
		}

		r.removeAs(1, "/p")
		if newLeader {
			r.purger.Begin()
		}
		r.checkTrashAfter(time.Hour, all)
		r.checkTrashAfter(DefaultRetention.Duration()-2*time.Hour, all)
		r.checkTrashAfter(2*time.Hour, "")
	}
}

func TestLargeTreeIsRestoredWithItsYoungFiles(t *testing.T) {
	r := newProject(t)
	for i := range meta.ProlongMax {
		r.create(0, 0o755, fmt.Sprintf("/p/%d/", i), fmt.Sprintf("/p/%d/f", i))
	}
	r.remove("/p") // without an origin
	r.now = r.now.Add(time.Hour)
	r.running += time.Hour
	_, err := r.purger.Step(t.Context())
	r.must(err)
	r.checkRestore("/p", 1+2*meta.ProlongMax, 0, 0)
}

func TestScratchFilesAndYoungTreesExpireSoon(t *testing.T) {
	r := newProject(t, "/p/earlier", "/p/f", "/beside", "/young/", "/young/f")
	r.mustApply(meta.Create{
		Dir:  r.stat("/young").Ino,
		Name: "old",
		Type: meta.File,
		Time: r.metaTime() - meta.BriefLife,
	})
	r.removeAs(1, "/p/earlier")
	r.removeAs(2, "/beside", "/young/f", "/young/old", "/young", "/p/f", "/p")
	r.checkTrashAfter(11*time.Minute, "/p /p/f /young /young/old")
}

func TestYoungEntriesExpireByRuleOrWithTheirDirectory(t *testing.T) {
	r := newProject(t, "/p/f", "/p/short/", "/p/short/f")
	r.mustApply(meta.SetTrashRetention{Dir: r.stat("/p/short").Ino, Keep: 3600})
	r.remove("/p")
	r.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: 2 * DefaultRetention})
	r.checkTrashAfter(30*time.Minute, "/p /p/f /p/short /p/short/f")
	r.checkTrashAfter(time.Hour, "/p /p/f /p/short")
	r.checkTrashAfter(DefaultRetention.Duration(), "")
}

func TestEmptyingFindsAYoungFileThatWasProlongedMeanwhile(t *testing.T) {
	r := newProject(t, "/p/f")
	r.remove("/p")
	planned := []meta.TrashEntry{r.entriesAt("/p/f")[0].TrashEntry}
	r.checkTrashAfter(time.Hour, "/p /p/f")
	r.must(ProposeFunc(r.Apply).Drop(t.Context(), planned, meta.Emptied, r.metaTime()))
	r.checkTrashPaths(root, "/", "/p")
}
