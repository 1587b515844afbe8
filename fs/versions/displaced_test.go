package versions

import (
	"errors"
	"path"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// runScript runs comma-separated commands, and returns the time of the command "then".
func (s *scenario) runScript(script string) (restoreTime meta.Time) {
	for i, command := range strings.Split(script, ",") {
		words := strings.Fields(command)
		args := strings.Join(words[1:], " ")
		text := strings.Repeat("later", 1+i)

		switch words[0] {
		case "then":
			restoreTime = s.tick()
		case "snapshot":
			s.snapshot()
		case "snapshot-of":
			s.mustApply(meta.TakeSnapshot{Dir: s.stat(args).Ino, Name: text, Path: args, Time: s.tick()})
		case "new":
			s.createTree(args)
		case "save":
			s.save(args, text)
		case "edit":
			s.edit(args, text)
		case "sed":
			s.save(args+".tmp", text)
			s.move(args+".tmp", args)
		case "swap":
			s.move(args, args+".old")
			s.move(args+".new", args)
		case "quick-swap":
			s.move(args, args+".old")
			s.now -= meta.Time(time.Minute - time.Second)
			s.move(args+".new", args)
		case "mv":
			s.move(words[1], words[2])
		case "rm":
			s.removeTree(args)
		case "drop":
			s.dropFromTrash(args)
		case "chmod":
			s.chmod(args, 0o700)
		case "touch":
			s.setMtime(args, s.tick())
		case "ln":
			s.mustApply(meta.Link{
				Ino:  s.stat(args).Ino,
				Dir:  meta.Root,
				Name: path.Base(args) + ".link",
				Time: s.tick(),
			})
		case "xattr":
			s.mustApply(meta.SetXattr{Ino: s.stat(args).Ino, Name: "user.tag", Value: []byte("red"), Time: s.tick()})
		default:
			s.t.Fatal(command)
		}
	}
	return restoreTime
}

func TestSnapshotIdentifiesDisplacedFile(t *testing.T) {
	const (
		exactPlan       = "/d/f@1"
		flaggedPlan     = "/d/f@1 /d/f:other-time"
		warningOnlyPlan = "/d/f:other-time"
		movedFolder     = "/d:other-folder"
		movedFolderPlan = "/d/f@1 /d:other-folder /d/f:other-time"
	)
	for _, c := range []struct {
		script, want string
		wantAside    bool
	}{
		{"snapshot, then, swap /d", movedFolderPlan, true},
		{"snapshot, then, swap /d/f", flaggedPlan, true},
		{"snapshot, then, quick-swap /d/f", exactPlan, true},
		{"snapshot, then, snapshot, swap /d", "/d/f@2 " + movedFolder, true},
		{"snapshot, edit /d/f, then, snapshot, swap /d/f", "/d/f@2", true},
		{"snapshot, then, swap /d, save /d/f", movedFolderPlan, true},
		{"snapshot, then, swap /d/f, save /d/f", flaggedPlan, true},
		{"snapshot, then, swap /d, sed /d/f", movedFolderPlan, false},
		{"snapshot, then, swap /d, rm /d/f", movedFolderPlan, false},
		{"snapshot, then, swap /d, snapshot", movedFolderPlan, true},
		{"snapshot, then, swap /d, rm /d.old/ /d.old/f /d.old/f.new, drop /", movedFolderPlan, true},
		{"snapshot, then, rm /d/ /d/f /d/f.new, mv /d.new /d", "/d/f " + movedFolder, true},
		{"snapshot, then, rm /d/ /d/f /d/f.new, drop /d/f, mv /d.new /d", movedFolderPlan, true},
		{"snapshot, save /d/f.new, then, swap /d/f", flaggedPlan, true},
		{"snapshot, sed /d/f, then, swap /d/f", flaggedPlan, true},
		{"snapshot, save /d/f, then, swap /d/f", flaggedPlan, true},
		{"snapshot, new /e/, save /e/f, then, mv /d /d.old, mv /e /d", movedFolderPlan, true},
		{"snapshot, then, mv /d /d.old, new /d/, mv /d.new/f /d/f", flaggedPlan, true},
		{"snapshot-of /d, then, swap /d", movedFolderPlan, true},
		{"snapshot, snapshot-of /d.new, then, swap /d", movedFolderPlan, true},

		// The present file came before the time.
		{"snapshot, swap /d, then", "", false},
		{"snapshot, swap /d, then, new /d/x /x", "", false},
		{"snapshot, swap /d, then, snapshot, new /d/x /d.old/x /x", "", false},
		{"snapshot-of /d, swap /d, then, new /d/x /x", "", false},
		{"snapshot, swap /d/f, then, new /d/x, chmod /d/f.old", "", false},
		{"snapshot, swap /d/f, then, chmod /d/f, chmod /d/f.old", warningOnlyPlan, false},
		{"snapshot, quick-swap /d/f, then, chmod /d/f, chmod /d/f.old, new /d/x", warningOnlyPlan, false},
		{"snapshot, mv /d/f.new /d/f, then, chmod /d/f, new /d/x", warningOnlyPlan, false},
		{"snapshot, sed /d/f, drop /, then, chmod /d/f, new /d/x", warningOnlyPlan, false},
		{"snapshot, swap /d/f, then, save /d/f", "/d/f", false},
		{"snapshot, sed /d/f, then, sed /d/f", "/d/f", false},
		{"snapshot, save /d/f, sed /d/f, sed /d/f, then, rm /d/f", "/d/f", false},
		{"snapshot, mv /d/f.new /d/f, then, rm /d/f", "/d/f", false},

		// No snapshot has another file at the path.
		{"then, swap /d", movedFolder, false},
		{"mv /d /e, snapshot, then, mv /e /d", movedFolder, false},
		{"rm /d/f, snapshot, then, swap /d", movedFolder, false},
		{"mv /d/f /d/g, snapshot, then, mv /d/g /d/f", warningOnlyPlan, false},
	} {
		t.Run(c.script, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/d/ /d/f /d.new/")
			s.save("/d/f.new", "second")
			s.save("/d.new/f", "another")
			restoreTime := s.runScript(c.script)

			plan := s.requirePlan(teacher, RestoreRequest{Path: "/d/f", At: restoreTime}, c.want)

			if len(plan.Steps) > 0 && plan.Steps[0].movedHere != c.wantAside {
				t.Errorf("the present file stays aside: %v", !c.wantAside)
			}
		})
	}
}

func TestFolderThatWasRenewedBeforeTheTimeKeepsItsOwnVersions(t *testing.T) {
	const later = ", then, new /res/x/, rm /res.old/ /res.old/table /res.old/plot, new /later, save /res/plot"
	for name, c := range map[string]struct {
		renewal string
		format  uint32
		want    string
	}{
		"created":         {"mv /res /res.old, new /res/", level.Newest, "/res/plot"},
		"moved":           {"new /res.new/, swap /res", level.Newest, "/res/plot"},
		"older and moved": {"mv /res /res.old, mv /spare /res", level.Newest, "/res/plot"},
		"no record":       {"mv /res /res.old, new /res/", level.SafeDefaults - 1, "/res/plot /res:moved"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenarioAtLevel(t, c.format)
			s.createTree("/res/ /res/table /res/plot /spare/")
			restoreTime := s.runScript("snapshot, " + c.renewal + ", save /res/table, save /res/plot" + later)

			s.requirePlan(teacher, RestoreRequest{Path: "/res", At: restoreTime}, c.want)
		})
	}
}

func TestAncestorCtimesDateFolderSwap(t *testing.T) {
	for script, want := range map[string]string{
		"new /d/sub.new/ /d/sub.new/f, snapshot, swap /d/sub, then, new /d/sub/x /d/sub.old/x": "",

		"snapshot-of /d/sub, then, swap /d":                   "/d/sub/f@1 /d:other-folder /d/sub/f:other-time",
		"snapshot-of /d/sub, swap /d, then, new /d/sub/x /x/": "",
	} {
		s := newScenario(t)
		s.createTree("/d/ /d/sub/ /d/sub/f /d.new/ /d.new/sub/")
		s.save("/d.new/sub/f", "another")

		s.requirePlan(teacher, RestoreRequest{Path: "/d/sub/f", At: s.runScript(script)}, want)
	}
}

func TestSwappedFolderIsReportedAsMoved(t *testing.T) {
	s := newScenario(t)
	s.createTree("/d/ /d/f /d/only-old /d.new/ /d.new/only-new")
	restoreTime := s.runScript("save /d.new/f, snapshot, then, swap /d")

	s.requirePlan(teacher, RestoreRequest{Path: "/d", At: restoreTime}, "/d/f@1 /d:moved /d/f:other-time")
	s.requirePlan(teacher, RestoreRequest{Path: "/d/only-old", At: restoreTime}, "/d:moved")
}

func TestFolderInPlaceOfFileIsReported(t *testing.T) {
	const typeConflictPlan = "/f:type"
	for script, want := range map[string]string{
		"snapshot, then, swap /f":                             typeConflictPlan,
		"snapshot, then, mv /f /g, new /f/":                   typeConflictPlan,
		"then, rm /f, mv /f.new /f":                           typeConflictPlan,
		"snapshot, swap /f, then":                             "",
		"snapshot, swap /f, then, new /f/x":                   "",
		"snapshot, rm /f, mv /f.new /f, then, new /f/x /x":    "",
		"snapshot, rm /f, drop /, new /f/, then, new /f/x /x": "",
		"rm /f, then, new /f, rm /f, new /f/":                 "/f:other-folder",
		"then, swap /f":                                       "/f:other-folder",
	} {
		t.Run(script, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/f /f.new/ /f.new/inside")

			s.requirePlan(teacher, RestoreRequest{Path: "/f", At: s.runScript(script)}, want)
		})
	}
}

func TestUnknownPathErrorSuggestsMove(t *testing.T) {
	for _, script := range []string{"then, mv /d /d.old, new /d/", "then, mv /d /d.old, new /d/ /d/f"} {
		s := newScenario(t)
		s.createTree("/d/ /d/f")
		restoreTime := s.runScript(script)

		_, err := s.historyFor(teacher).PlanRestore(t.Context(), RestoreRequest{Path: "/d/f", At: restoreTime})

		if !errors.Is(err, fault.NotExist) || !strings.Contains(err.Error(), "may have been moved") {
			t.Errorf("%s: %v", script, err)
		}
	}
}

func TestContentsAreRestorableAfterAttributeChange(t *testing.T) {
	const (
		currentFilePlan = "/out/f /out/f:other-time"
		noVersionPlan   = "/f:no-version"
	)
	for script, want := range map[string]struct{ newest, belowWayBack string }{
		"then, chmod /f":                               {currentFilePlan, currentFilePlan},
		"then, ln /f":                                  {currentFilePlan, currentFilePlan},
		"then, xattr /f":                               {currentFilePlan, currentFilePlan},
		"then, touch /f":                               {currentFilePlan, noVersionPlan},
		"then, mv /f /g, mv /g /f":                     {currentFilePlan, currentFilePlan},
		"then, edit /f, chmod /f":                      {noVersionPlan, noVersionPlan},
		"new /f.new, then, quick-swap /f":              {noVersionPlan, currentFilePlan},
		"snapshot, then, chmod /f":                     {"/out/f@1", "/out/f@1"},
		"snapshot, edit /f, then, touch /f":            {currentFilePlan, "/out/f@1 /out/f:other-time"},
		"then, chmod /f, snapshot, edit /f":            {"/out/f@1 /out/f:other-time", "/out/f@1 /out/f:other-time"},
		"then, ln /f, snapshot, rm /f /f.link, drop /": {"/out/f@1 /out/f:other-time", "/out/f@1 /out/f:other-time"},
	} {
		t.Run(script, func(t *testing.T) {
			for format, want := range map[uint32]string{
				level.Newest:      want.newest,
				level.WayBack - 1: want.belowWayBack,
			} {
				s := newScenarioAtLevel(t, format)
				s.createTree("/f")

				s.requirePlan(teacher, RestoreRequest{Path: "/f", At: s.runScript(script), To: "/out/f"}, want)
			}
		})
	}
}

func TestCopyOfTouchedOrDisplacedFileAddsNoReaders(t *testing.T) {
	for _, script := range []string{
		"then, chmod /d/f",
		"then, touch /d/f, chmod /d",
		"chmod /d, snapshot, then, swap /d",
		"snapshot, then, swap /d, chmod /d/f",
	} {
		s := newScenario(t)
		s.createTree("/d/ /d/f /d.new/")
		s.save("/d.new/f", "another")
		request := RestoreRequest{Path: "/d/f", At: s.runScript(script), To: "/out/f"}

		plan, err := s.historyFor(teacher).PlanRestore(t.Context(), request)
		s.must(err)
		s.restore(plan, func(meta.Op) {})

		if s.stat("/out/f").Ino == 0 || s.pupilCanRead("/out/f") {
			t.Errorf("%s: the copy is missing or open: %+v", script, plan.Skips)
		}
	}
}
