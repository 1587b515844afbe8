package versions

import (
	"path"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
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
			s.fileThen = s.stat("/d/f")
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

func TestPathGetsTheContentsOfTheFileThatHadIt(t *testing.T) {
	const fromSnapshot = "/d/f@1 /d/f:other-time"
	for _, c := range []struct {
		script, want string
		wantAside    bool
	}{
		{"then, swap /d", "/d/f", true},
		{"then, swap /d/f", "/d/f", true},
		{"then, quick-swap /d/f", "/d/f", true},
		{"then, swap /d, save /d/f", "/d/f", true},
		{"then, swap /d, sed /d/f", "/d/f", false},
		{"then, swap /d/f, save /d/f.old, sed /d/f.old", "/d/f", true},
		{"then, swap /d/f, snapshot, edit /d/f.old", "/d/f@1", true},
		{"sed /d/f, then, swap /d/f", "/d/f", true},
		{"then, rm /d/ /d/f /d/f.new, mv /d.new /d", "/d/f", true},
		{"then, mv /d /d.old, new /d/, mv /d.new/f /d/f", "/d/f", true},
		{"then, mv /d/f /g, rm /g", "/d/f", false},
		{"then, swap /d, rm /d/f", "/d/f:moved", false},
		{"then, swap /d/f, edit /d/f.old", "/d/f:no-version", false},

		// The trash has dropped the file.
		{"snapshot, then, swap /d, rm /d.old/ /d.old/f /d.old/f.new, drop /", fromSnapshot, true},
		{"snapshot, then, rm /d/ /d/f /d/f.new, drop /d/f, mv /d.new /d", fromSnapshot, true},

		// The present file came before the time.
		{"snapshot, swap /d, then", "", false},
		{"snapshot, swap /d/f, then, chmod /d/f, chmod /d/f.old", "", false},
		{"snapshot, sed /d/f, drop /, then, chmod /d/f, new /d/x", "", false},
		{"snapshot, swap /d/f, then, save /d/f", "/d/f", false},
		{"snapshot, save /d/f, sed /d/f, sed /d/f, then, rm /d/f", "/d/f", false},
		{"snapshot, mv /d/f.new /d/f, then, rm /d/f", "/d/f", false},
	} {
		t.Run(c.script, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/d/ /d/f /d.new/")
			s.save("/d/f.new", "second")
			s.save("/d.new/f", "another")
			restoreTime := s.runScript(c.script)

			plan := s.requirePlan(teacher, RestoreRequest{Path: "/d/f", At: restoreTime}, c.want)

			for _, step := range plan.Steps {
				if saveIDOf(step.From) != saveIDOf(Version{Inode: s.fileThen}) {
					t.Errorf("got %+v, want %+v", step.From.Inode, s.fileThen)
				}
				if step.movedHere != c.wantAside {
					t.Errorf("the present file stays aside: %v", !c.wantAside)
				}
			}
		})
	}
}

func TestCopyHasTheFilesThatWereMovedAway(t *testing.T) {
	s := newScenario(t)
	s.createTree("/d/ /d/empty/ /d/f /d/sub/ /d/sub/.git/ /d/sub/.git/HEAD /d/sub/g /.Trash-1/")
	restoreTime := s.runScript("then, mv /d/sub /sub, mv /d/f /.Trash-1/f, save /sub/g, new /sub/later")

	plan := s.requirePlan(teacher, RestoreRequest{Path: "/d", At: restoreTime, To: "/out/c"},
		"/out/c/empty /out/c/f /out/c/sub /out/c/sub/.git /out/c/sub/.git/HEAD /out/c/sub/g")
	s.restore(plan, func(meta.Op) {})

	if got := s.stat("/out/c/sub/g").Size; got != int64(len("first")) {
		t.Errorf("the copy of the saved file has %d bytes", got)
	}
	s.requirePlan(teacher, RestoreRequest{Path: "/d", At: restoreTime}, "/d/f:moved /d/sub:moved")
}

func TestCopyOfMovedFileNeedsAndKeepsTheRightsOfItsNewPlace(t *testing.T) {
	for script, want := range map[string]string{
		"then, mv /d/f /home/f":                         "/d/f:moved",
		"snapshot, then, mv /d/f /home/f, edit /home/f": "/d/f:moved",
		"then, save /d/f, mv /d/f /home/f, rm /home/f":  "/d/f:moved",
		"then, mv /d /home/d":                           "/d:moved",
		"then, mv /d/f /g, chmod /g":                    "/d/f:denied",
		"then, save /d/f, mv /d/f /g, chmod /g":         "/d/f:denied",

		"then, ln /d/f, mv /f.link /home/f, rm /d/f": "/d/f:denied",
	} {
		t.Run(script, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/home/ /d/ /d/f")
			s.chmod("/home", 0o700)
			s.chmod("/d", 0o777)
			request := RestoreRequest{Path: "/d", At: s.runScript(script), To: "/out/c"}

			if skip := s.requirePlan(pupil, request, want).Skips[0]; skip.Move != nil && skip.Move.To != "" {
				t.Errorf("the pupil learns of %s", skip.Move.To)
			}

			plan, err := s.historyFor(teacher).PlanRestore(t.Context(), request)
			s.must(err)
			s.restore(plan, func(meta.Op) {})
			if s.stat("/out/c/f").Ino == 0 || s.pupilCanRead("/out/c/f") {
				t.Errorf("the teacher's copy is missing or open: %+v", plan.Skips)
			}
		})
	}
}

func TestCopyTakesNothingFromOutsideItsScope(t *testing.T) {
	s := newScenario(t)
	s.createTree("/p/ /p/d/ /p/d/f")
	request := RestoreRequest{Path: "/p/d", At: s.runScript("then, mv /p/d/f /f"), To: "/p/c"}
	confined := s.historyFor(teacher)
	confined.Within = "/p"

	plan, err := confined.PlanRestore(t.Context(), request)

	if err != nil || len(plan.Steps) > 0 || len(plan.Skips) != 1 || plan.Skips[0].Move.To != "" {
		t.Errorf("got %+v and %v, want only a move to an unnamed place", plan, err)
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
		"no record":       {"mv /res /res.old, new /res/", level.SafeDefaults, "/res/plot /res:moved"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenarioAtLevel(t, c.format)
			s.createTree("/res/ /res/table /res/plot /spare/")
			restoreTime := s.runScript("snapshot, " + c.renewal + ", save /res/table, save /res/plot" + later)

			s.requirePlan(teacher, RestoreRequest{Path: "/res", At: restoreTime}, c.want)
		})
	}
}

func TestSwappedFolderIsReportedAsMoved(t *testing.T) {
	s := newScenario(t)
	s.createTree("/d/ /d/f /d/only-old /d.new/ /d.new/only-new")
	restoreTime := s.runScript("save /d.new/f, snapshot, then, swap /d")

	s.requirePlan(teacher, RestoreRequest{Path: "/d", At: restoreTime}, "/d/f /d:moved")
	s.requirePlan(teacher, RestoreRequest{Path: "/d/only-old", At: restoreTime}, "/d/only-old:moved")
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
		"then, swap /f":                                       typeConflictPlan,
	} {
		t.Run(script, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/f /f.new/ /f.new/inside")

			s.requirePlan(teacher, RestoreRequest{Path: "/f", At: s.runScript(script)}, want)
		})
	}
}

func TestContentsAreRestorableAfterAttributeChange(t *testing.T) {
	const noVersionPlan = "/f:no-version"
	for script, want := range map[string]struct{ newest, belowWayBack string }{
		"then, chmod /f":                               {"/out/f", "/out/f"},
		"then, xattr /f":                               {"/out/f", "/out/f"},
		"then, ln /f":                                  {"/out/f", "/out/f /out/f:other-time"},
		"then, touch /f":                               {"/out/f", noVersionPlan},
		"then, mv /f /g, mv /g /f":                     {"/out/f", "/out/f /out/f:other-time"},
		"then, edit /f, chmod /f":                      {noVersionPlan, noVersionPlan},
		"snapshot, edit /f, then, touch /f":            {"/out/f", "/out/f@1 /out/f:other-time"},
		"then, chmod /f, snapshot, edit /f":            {"/out/f@1", "/out/f@1"},
		"then, ln /f, snapshot, rm /f /f.link, drop /": {"/out/f@1 /out/f:other-time", "/out/f@1 /out/f:other-time"},
	} {
		t.Run(script, func(t *testing.T) {
			plans := map[*scenario]string{newScenario(t): want.newest, newUndatedScenario(t): want.belowWayBack}
			for s, want := range plans {
				s.createTree("/f")
				s.ignoresDoubts = true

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
