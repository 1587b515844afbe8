package trash

import (
	"fmt"
	"testing"
	"time"

	"dfs/fs/meta"
)

// newProject returns a drive with the old directory /p and some young paths.
func newProject(t *testing.T, young ...string) *purgerFixture {
	drive := newPurgerFixture(t)
	drive.create(0, 0o755, "/p/")
	drive.checkTrashAfter(time.Hour, "")
	drive.create(0, 0o755, young...)
	return drive
}

func TestYoungEntriesStayWithTheirOldDirectory(t *testing.T) {
	const wholeTree = "/p /p/a /p/a/b /p/a/b/f"
	for _, newLeader := range []bool{false, true} {
		drive := newProject(t, "/p/a/", "/p/a/b/", "/p/a/b/f")
		drive.removeAs(1, "/p/a/b/f", "/p/a/b")
		drive.removeAs(2, "/p/a") // a parallel command
		for range 3 {
			drive.checkTrashAfter(time.Minute, "/p/a /p/a/b /p/a/b/f")
		}

		drive.removeAs(1, "/p")
		if newLeader {
			drive.purger.Begin()
		}
		drive.checkTrashAfter(time.Hour, wholeTree)
		drive.checkTrashAfter(DefaultRetention.Duration()-2*time.Hour, wholeTree)
		drive.checkTrashAfter(2*time.Hour, "")
	}
}

func TestLargeTreeIsRestoredWithItsYoungFiles(t *testing.T) {
	drive := newProject(t)
	for i := range meta.ProlongMax {
		drive.create(0, 0o755, fmt.Sprintf("/p/%d/", i), fmt.Sprintf("/p/%d/f", i))
	}
	drive.remove("/p") // without an origin
	drive.now = drive.now.Add(time.Hour)
	drive.uptime += time.Hour
	_, err := drive.purger.Step(t.Context())
	drive.must(err)
	drive.checkRestore("/p", 1+2*meta.ProlongMax, 0, 0)
}

func TestScratchFilesAndYoungTreesExpireSoon(t *testing.T) {
	drive := newProject(t, "/p/earlier", "/p/f", "/beside", "/young/", "/young/f")
	drive.mustApply(meta.Create{
		Dir:  drive.stat("/young").Ino,
		Name: "old",
		Type: meta.File,
		Time: drive.metaTime() - meta.BriefLife,
	})
	drive.removeAs(1, "/p/earlier")
	drive.removeAs(2, "/beside", "/young/f", "/young/old", "/young", "/p/f", "/p")
	drive.checkTrashAfter(11*time.Minute, "/p /p/f /young /young/old")
}

func TestYoungEntriesExpireByRuleOrWithTheirDirectory(t *testing.T) {
	drive := newProject(t, "/p/f", "/p/short/", "/p/short/f")
	drive.mustApply(meta.SetTrashRetention{Dir: drive.stat("/p/short").Ino, Keep: 3600})
	drive.remove("/p")
	drive.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: 2 * DefaultRetention})
	drive.checkTrashAfter(30*time.Minute, "/p /p/f /p/short /p/short/f")
	drive.checkTrashAfter(time.Hour, "/p /p/f /p/short")
	drive.checkTrashAfter(DefaultRetention.Duration(), "")
}

func TestEmptyingFindsAYoungFileThatWasProlongedMeanwhile(t *testing.T) {
	drive := newProject(t, "/p/f")
	drive.remove("/p")
	planned := []meta.TrashEntry{drive.entriesAt("/p/f")[0].TrashEntry}
	drive.checkTrashAfter(time.Hour, "/p /p/f")
	drive.must(ProposeFunc(drive.Apply).Drop(t.Context(), planned, meta.Emptied, drive.metaTime()))
	drive.checkTrashPaths(root, "/", "/p")
}
