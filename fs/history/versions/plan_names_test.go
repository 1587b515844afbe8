package versions

import (
	"fmt"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
)

const siteTree = "/w/ /w/site/ /w/site/sub/ /w/site/sub/f /w/site.new/ /w/site.new/sub/ /w/site.new/sub/f"

func TestRestoreInPlaceNamesMovedFoldersButNoRenamedParent(t *testing.T) {
	const site, removal = "/w/site:moved", "rm /w/site/ /w/site/sub/ /w/site/sub/f"
	for _, c := range []struct{ script, path, want string }{
		{"then, swap /w/site", "/w/site", site},
		{"then, swap /w/site", "/w/site/sub", "/w/site/sub:moved"},
		{"then, swap /w/site", "/w", site + " /w/site.new:moved"},
		{"then, swap /w/site, " + removal, "/w/site/sub/f", site},
		{"then, mv /w/site/sub /w/site/x, mv /w /v", "/v/site", "/v/site/sub:moved"},
		{"then, new /w/x/, mv /w/site /w/x/site, save /w/x/site/sub/f", "/w", "/w/x/site/sub/f " + site},
		{"then, mv /w/site /w/old, new /w/site/", "/w/site", site},

		// Only a parent has moved.
		{"then, mv /w /v, save /v/site/sub/f", "/v", "/v/site/sub/f"},
		{"then, mv /w /v, save /v/site/sub/f", "/v/site/sub/f", "/v/site/sub/f"},
		{"then, mv /w /v, save /v/site/sub/f, mv /v /w", "/w/site", "/w/site/sub/f"},

		// The requested folder is younger.
		{"then, new /w/x/", "/w/x", "/w/x:other-folder"},
		{"then, " + removal + ", new /w/site/", "/w/site", "/w/site/sub /w/site/sub/f"},

		// No folder of that time has moved since.
		{"swap /w/site, then, chmod /w/site, new /w/site/x /w/x", "/w", ""},
		{"then, new /w/x/, mv /w/x /w/y", "/w", ""},
		{"then, mv /w/site.new /w/next", "/w/site", ""},
	} {
		t.Run(c.script+": "+c.path, func(t *testing.T) {
			s := newScenario(t)
			s.createTree(siteTree)

			s.requirePlan(teacher, RestoreRequest{Path: c.path, At: s.runScript(c.script)}, c.want)
		})
	}
}

func TestCopyUnderALaterPathIsNamedUnlessOnlyAParentHasMoved(t *testing.T) {
	s := newScenario(t)
	s.createTree("/w/ /w/d/ /w/d/f")
	restoreTime := s.runScript("then, mv /w /v")

	s.requirePlan(teacher, RestoreRequest{Path: "/w/d", At: restoreTime, To: "/out/c"}, "/out/c /out/c/f")
	s.requirePlan(teacher, RestoreRequest{Path: "/v/d", At: restoreTime, To: "/out/c"}, "/out/c/f")
	s.requirePlan(teacher, RestoreRequest{Path: "/v", At: restoreTime, To: "/out/c"}, "/out/c/d/f /v:other-time")
}

func TestWithoutARecordEachNameThatMayHaveChangedIsNamed(t *testing.T) {
	for _, c := range []struct{ script, path, want string }{
		{"then, save /w/site/sub/f", "/w/site", "/w/site/sub/f"},
		{"then, mv /w/site/sub/f /f", "/w/site", "/w/site/sub:other-time"},
		{"then, snapshot, mv /w/site/sub/f /f", "/w/site", "/w/site/sub/f:moved"},
		{"then, swap /w/site", "/w/site/sub/f", "/w/site:other-folder"},
		{"then, sed /w/site/sub/f", "/w/site/sub/f", "/w/site/sub/f /w/site/sub/f:other-time"},
		{"then, new /w/site/sub/x", "/w/site/sub/f", ""},
	} {
		t.Run(c.script+": "+c.path, func(t *testing.T) {
			s := newScenarioAtLevel(t, level.SafeDefaults)
			s.createTree(siteTree)
			restoreTime := s.runScript(c.script)

			s.requirePlan(teacher, RestoreRequest{Path: c.path, At: restoreTime}, c.want)
		})
	}
}

func TestNameThatLeftAPrivateFolderIsNotShown(t *testing.T) {
	s := newScenario(t)
	s.createTree("/d/ /d/secret")
	restoreTime := s.runScript("chmod /d, then, mv /d/secret /public")
	s.chmod("/d", 0o755)

	s.requirePlan(pupil, RestoreRequest{Path: "/d", At: restoreTime, To: "/out/c"}, "/d:denied")
}

func TestUndoingARemovalNamesNoMovedFolder(t *testing.T) {
	s := newScenario(t)
	s.createTree(siteTree)
	earlier := s.runScript("snapshot, then")
	beforeRemoval := s.now + meta.Time(time.Minute) - 1
	s.runScript("rm /w/site/sub/ /w/site/sub/f, mv /w/site /w/x, mv /w /v")

	s.requirePlan(teacher, RestoreRequest{Path: "/v/x", At: beforeRemoval, OnlyMissing: true}, "/v/x/sub /v/x/sub/f")
	s.requirePlan(teacher, RestoreRequest{Path: "/v/x/sub", Newest: true}, "/v/x/sub /v/x/sub/f@1")
	s.requirePlan(teacher, RestoreRequest{Path: "/v/x/sub", At: beforeRemoval, To: "/out/c"}, "/out/c /out/c/f")
	s.requirePlan(teacher, RestoreRequest{Path: "/v/x/sub", At: earlier, To: "/out/c"}, "/out/c /out/c/f")
}

// removeAs removes a file of /d in the way that a mount reports for the housekeeping of a program.
func (s *scenario) removeAs(kind meta.RemovalKind, name string) {
	origin := meta.RemovalOrigin{Removal: 1, Kind: kind}
	s.mustApply(meta.Unlink{Dir: s.stat("/d").Ino, Name: name, Time: s.tick(), Origin: origin})
}

func TestFileThatItsWriterHasRemovedIsNamed(t *testing.T) {
	for _, kind := range []meta.RemovalKind{meta.OwnFile, meta.SideFile} {
		for script, want := range map[string]string{
			"then":            "/d/f:temporary",
			"then, edit /d/f": "/d/f:no-version",
		} {
			t.Run(fmt.Sprint(kind, script), func(t *testing.T) {
				s := newScenario(t)
				s.createTree("/d/ /d/f")
				s.create("/d/lock", meta.File, 0o644)
				restoreTime := s.runScript(script)

				s.removeAs(kind, "f")
				s.removeAs(kind, "lock")

				s.requirePlan(teacher, RestoreRequest{Path: "/d", At: restoreTime}, want)
			})
		}
	}
}

func TestFolderIsNamedIfTheTrashHasDroppedAFileThatItsWriterRemoved(t *testing.T) {
	for _, kind := range []meta.RemovalKind{meta.OwnFile, meta.SideFile} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/d/ /d/f")
			restoreTime := s.tick()

			s.mustApply(meta.SetAttr{Ino: s.stat("/d/f").Ino, Mask: meta.SetSize, Time: s.tick()})
			s.removeAs(kind, "f")
			s.dropFromTrash("/d")

			s.requirePlan(teacher, RestoreRequest{Path: "/d", At: restoreTime}, "/d:dropped")
		})
	}
}

func TestRemovedSymbolicLinkIsRestoredByItsOwnPath(t *testing.T) {
	s := newScenario(t)
	s.createTree("/d/")
	s.mustApply(meta.Create{Dir: s.stat("/d").Ino, Name: "link", Type: meta.Symlink, Target: "f", Time: s.tick()})
	restoreTime := s.runScript("then, rm /d/link")

	plan := s.requirePlan(0, RestoreRequest{Path: "/d/link", At: restoreTime}, "/d/link")
	s.restore(plan, func(meta.Op) {})

	if got := s.stat("/d/link").Type; got != meta.Symlink {
		t.Errorf("the restored inode has the type %v, want a symbolic link", got)
	}
}
