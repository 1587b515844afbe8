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

// runScript runs commands that commas divide, and returns the time of the command "then".
func (s *scenario) runScript(story string) (then meta.Time) {
	for i, command := range strings.Split(story, ",") {
		words := strings.Fields(command)
		args := strings.Join(words[1:], " ")
		text := strings.Repeat("later", 1+i)

		switch words[0] {
		case "then":
			then = s.tick()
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
	return then
}

func TestSnapshotIdentifiesDisplacedFile(t *testing.T) {
	const (
		dated     = "/d/f@1"
		undated   = "/d/f@1 /d/f:other-time"
		onlyNamed = "/d/f:other-time"
	)
	for _, c := range []struct {
		story, want string
		aside       bool
	}{
		{"snapshot, then, swap /d", undated, true},
		{"snapshot, then, swap /d/f", undated, true},
		{"snapshot, then, quick-swap /d/f", dated, true},
		{"snapshot, then, snapshot, swap /d", "/d/f@2", true},
		{"snapshot, edit /d/f, then, snapshot, swap /d/f", "/d/f@2", true},
		{"snapshot, then, swap /d, save /d/f", undated, true},
		{"snapshot, then, swap /d/f, save /d/f", undated, true},
		{"snapshot, then, swap /d, sed /d/f", undated, false},
		{"snapshot, then, swap /d, rm /d/f", undated, false},
		{"snapshot, then, swap /d, snapshot", undated, true},
		{"snapshot, then, swap /d, rm /d.old/ /d.old/f /d.old/f.new, drop /", undated, true},
		{"snapshot, then, rm /d/ /d/f /d/f.new, mv /d.new /d", "/d/f", true},
		{"snapshot, then, rm /d/ /d/f /d/f.new, drop /d/f, mv /d.new /d", undated, true},
		{"snapshot, save /d/f.new, then, swap /d/f", undated, true},
		{"snapshot, sed /d/f, then, swap /d/f", undated, true},
		{"snapshot, save /d/f, then, swap /d/f", undated, true},
		{"snapshot, new /e/, save /e/f, then, mv /d /d.old, mv /e /d", undated, true},
		{"snapshot, then, mv /d /d.old, new /d/, mv /d.new/f /d/f", undated, true},
		{"snapshot-of /d, then, swap /d", undated, true},
		{"snapshot, snapshot-of /d.new, then, swap /d", undated, true},

		// The present file came before the time.
		{"snapshot, swap /d, then", "", false},
		{"snapshot, swap /d, then, new /d/x /x", "", false},
		{"snapshot, swap /d, then, snapshot, new /d/x /d.old/x /x", "", false},
		{"snapshot-of /d, swap /d, then, new /d/x /x", "", false},
		{"snapshot, swap /d/f, then, new /d/x, chmod /d/f.old", "", false},
		{"snapshot, swap /d/f, then, chmod /d/f, chmod /d/f.old", onlyNamed, false},
		{"snapshot, quick-swap /d/f, then, chmod /d/f, chmod /d/f.old, new /d/x", onlyNamed, false},
		{"snapshot, mv /d/f.new /d/f, then, chmod /d/f, new /d/x", onlyNamed, false},
		{"snapshot, sed /d/f, drop /, then, chmod /d/f, new /d/x", onlyNamed, false},
		{"snapshot, swap /d/f, then, save /d/f", "/d/f", false},
		{"snapshot, sed /d/f, then, sed /d/f", "/d/f", false},
		{"snapshot, save /d/f, sed /d/f, sed /d/f, then, rm /d/f", "/d/f", false},
		{"snapshot, mv /d/f.new /d/f, then, rm /d/f", "/d/f", false},

		// No snapshot has another file at the path.
		{"then, swap /d", "", false},
		{"mv /d /e, snapshot, then, mv /e /d", "", false},
		{"rm /d/f, snapshot, then, swap /d", "", false},
		{"mv /d/f /d/g, snapshot, then, mv /d/g /d/f", onlyNamed, false},
	} {
		t.Run(c.story, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/d/ /d/f /d.new/")
			s.save("/d/f.new", "second")
			s.save("/d.new/f", "another")
			then := s.runScript(c.story)

			plan := s.requirePlan(teacher, RestoreRequest{Path: "/d/f", At: then}, c.want)

			if len(plan.Steps) > 0 && plan.Steps[0].movedHere != c.aside {
				t.Errorf("the present file stays aside: %v", !c.aside)
			}
		})
	}
}

func TestAncestorCtimesDateFolderSwap(t *testing.T) {
	for story, want := range map[string]string{
		"new /d/sub.new/ /d/sub.new/f, snapshot, swap /d/sub, then, new /d/sub/x /d/sub.old/x": "",

		"snapshot-of /d/sub, then, swap /d":                   "/d/sub/f@1 /d/sub/f:other-time",
		"snapshot-of /d/sub, swap /d, then, new /d/sub/x /x/": "",
	} {
		s := newScenario(t)
		s.createTree("/d/ /d/sub/ /d/sub/f /d.new/ /d.new/sub/")
		s.save("/d.new/sub/f", "another")

		s.requirePlan(teacher, RestoreRequest{Path: "/d/sub/f", At: s.runScript(story)}, want)
	}
}

func TestSwappedFolderIsReportedAsMoved(t *testing.T) {
	s := newScenario(t)
	s.createTree("/d/ /d/f /d/only-old /d.new/ /d.new/only-new")
	then := s.runScript("save /d.new/f, snapshot, then, swap /d")

	s.requirePlan(teacher, RestoreRequest{Path: "/d", At: then}, "/d/f@1 /d:moved /d/f:other-time")
	s.requirePlan(teacher, RestoreRequest{Path: "/d/only-old", At: then}, "/d:moved")
}

func TestFolderInPlaceOfFileIsReported(t *testing.T) {
	const named = "/f:type"
	for story, want := range map[string]string{
		"snapshot, then, swap /f":                             named,
		"snapshot, then, mv /f /g, new /f/":                   named,
		"then, rm /f, mv /f.new /f":                           named,
		"snapshot, swap /f, then":                             "",
		"snapshot, swap /f, then, new /f/x":                   "",
		"snapshot, rm /f, mv /f.new /f, then, new /f/x /x":    "",
		"snapshot, rm /f, drop /, new /f/, then, new /f/x /x": "",
		"rm /f, then, new /f, rm /f, new /f/":                 "",
		"then, swap /f":                                       "",
	} {
		t.Run(story, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/f /f.new/ /f.new/inside")

			s.requirePlan(teacher, RestoreRequest{Path: "/f", At: s.runScript(story)}, want)
		})
	}
}

func TestUnknownPathErrorSuggestsMove(t *testing.T) {
	for _, story := range []string{"then, mv /d /d.old, new /d/", "then, mv /d /d.old, new /d/ /d/f"} {
		s := newScenario(t)
		s.createTree("/d/ /d/f")
		then := s.runScript(story)

		_, err := s.historyFor(teacher).PlanRestore(t.Context(), RestoreRequest{Path: "/d/f", At: then})

		if !errors.Is(err, fault.NotExist) || !strings.Contains(err.Error(), "may have been moved") {
			t.Errorf("%s: %v", story, err)
		}
	}
}

func TestContentsAreRestorableAfterAttributeChange(t *testing.T) {
	const (
		present   = "/out/f /out/f:other-time"
		noVersion = "/f:no-version"
	)
	for story, want := range map[string]struct{ now, belowWayBack string }{
		"then, chmod /f":                               {present, present},
		"then, ln /f":                                  {present, present},
		"then, xattr /f":                               {present, present},
		"then, touch /f":                               {present, noVersion},
		"then, mv /f /g, mv /g /f":                     {present, present},
		"then, edit /f, chmod /f":                      {noVersion, noVersion},
		"new /f.new, then, quick-swap /f":              {noVersion, present},
		"snapshot, then, chmod /f":                     {"/out/f@1", "/out/f@1"},
		"snapshot, edit /f, then, touch /f":            {present, "/out/f@1 /out/f:other-time"},
		"then, chmod /f, snapshot, edit /f":            {"/out/f@1 /out/f:other-time", "/out/f@1 /out/f:other-time"},
		"then, ln /f, snapshot, rm /f /f.link, drop /": {"/out/f@1 /out/f:other-time", "/out/f@1 /out/f:other-time"},
	} {
		t.Run(story, func(t *testing.T) {
			for format, want := range map[uint32]string{level.Newest: want.now, level.WayBack - 1: want.belowWayBack} {
				s := newScenarioAtLevel(t, format)
				s.createTree("/f")

				s.requirePlan(teacher, RestoreRequest{Path: "/f", At: s.runScript(story), To: "/out/f"}, want)
			}
		})
	}
}

func TestCopyOfTouchedOrDisplacedFileAddsNoReaders(t *testing.T) {
	for _, story := range []string{
		"then, chmod /d/f",
		"then, touch /d/f, chmod /d",
		"chmod /d, snapshot, then, swap /d",
		"snapshot, then, swap /d, chmod /d/f",
	} {
		s := newScenario(t)
		s.createTree("/d/ /d/f /d.new/")
		s.save("/d.new/f", "another")
		ask := RestoreRequest{Path: "/d/f", At: s.runScript(story), To: "/out/f"}

		plan, err := s.historyFor(teacher).PlanRestore(t.Context(), ask)
		s.must(err)
		s.restore(plan, func(meta.Op) {})

		if s.stat("/out/f").Ino == 0 || s.pupilCanRead("/out/f") {
			t.Errorf("%s: the copy is missing or open: %+v", story, plan.Skips)
		}
	}
}
