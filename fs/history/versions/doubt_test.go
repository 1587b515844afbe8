package versions

import (
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
)

// otherTimePlan is the plan that restores /f, and warns that its contents may be of another time.
const otherTimePlan = "/f /f:other-time"

// newUndatedScenario returns a drive that records neither moves nor the times of writes, for tests of contents alone.
func newUndatedScenario(t *testing.T) *scenario {
	s := newScenarioAtLevel(t, level.WayBack-1)
	s.ignoresDoubts = true
	return s
}

func (s *scenario) setMtime(name string, mtime meta.Time) {
	s.mustApply(meta.SetAttr{Ino: s.stat(name).Ino, Mask: meta.SetMtime, Mtime: mtime, Time: s.now})
}

func TestVersionNewerThanRequestedTimeIsFlagged(t *testing.T) {
	for script, want := range map[string]string{
		"then edit backdate save":                 otherTimePlan,
		"then edit backdate rm":                   otherTimePlan,
		"then edit backdate replace":              otherTimePlan,
		"then retag save":                         otherTimePlan,
		"snapshot then retag rm":                  otherTimePlan,
		"other then edit backdate rm":             otherTimePlan,
		"then other edit backdate late rm":        otherTimePlan,
		"then edit backdate rm snapshot":          otherTimePlan,
		"then rm":                                 "/f",
		"then chmod rm":                           "/f",
		"then replace":                            "/f",
		"backdate then save":                      "/f",
		"retag then save":                         "/f",
		"backdate other then chmod rm":            "/f",
		"backdate snapshot then chmod save":       "/f",
		"backdate replace-backdated then replace": "/f",
		"backdate just-before rm":                 "/f",
	} {
		t.Run(script, func(t *testing.T) {
			newScenario(t).requirePlanAfter(script, want)
			newUndatedScenario(t).requirePlanAfter(script, want)
		})
	}
}

func TestVersionIsDatedByLastWrite(t *testing.T) {
	for script, want := range map[string]struct{ newest, belowWayBack string }{
		"then retag rm":                 {otherTimePlan, "/f"},
		"then retag replace":            {otherTimePlan, "/f"},
		"then shorten rm":               {otherTimePlan, "/f"},
		"backdate then rm":              {"/f", otherTimePlan},
		"backdate then replace":         {"/f", otherTimePlan},
		"then chmod save":               {"/f", otherTimePlan},
		"then rename save":              {"/f", otherTimePlan},
		"then chmod delayed-flush save": {"/f", otherTimePlan},
		"then touch rm":                 {"/f", "/f:no-version"},
	} {
		t.Run(script, func(t *testing.T) {
			newScenario(t).requirePlanAfter(script, want.newest)
			newUndatedScenario(t).requirePlanAfter(script, want.belowWayBack)
		})
	}
}

func TestFileThatTookNameLaterIsNoVersion(t *testing.T) {
	for script, want := range map[string]string{
		"then switch rm":          "/f:moved",
		"snapshot then switch rm": "/f:moved",
		"switch then rm":          "/f",
		"switch then save":        "/f",
	} {
		t.Run(script, func(t *testing.T) { newScenario(t).requirePlanAfter(script, want) })
	}
}

// requirePlanAfter runs the events of a script on /f, and checks the plan of a restore to the event "then".
func (s *scenario) requirePlanAfter(script, want string) {
	request := RestoreRequest{Path: "/f"}
	s.createTree("/f /other")
	longAgo := s.now - meta.Time(1000*time.Hour)

	for i, event := range strings.Fields(script) {
		text := strings.Repeat("later", 1+i)
		switch event {
		case "then":
			request.At = s.tick()
		case "just-before":
			request.At = s.now + meta.Time(time.Minute) - 1
		case "snapshot":
			s.snapshot()
		case "edit":
			s.edit("/f", text)
		case "backdate":
			s.setMtime("/f", longAgo)
		case "retag":
			mtime := s.stat("/f").Mtime
			s.edit("/f", text)
			s.setMtime("/f", mtime)
		case "save":
			s.save("/f", text)
		case "replace", "replace-backdated":
			s.save("/new", text)
			if event == "replace-backdated" {
				s.setMtime("/new", longAgo)
			}
			s.mustApply(meta.Rename{
				OldDir:  meta.Root,
				OldName: "new",
				NewDir:  meta.Root,
				NewName: "f",
				Time:    s.tick(),
			})
		case "other":
			s.save("/other", text)
		case "late":
			s.mustApply(meta.Unlink{Dir: meta.Root, Name: "other", Time: request.At - 1})
		case "touch":
			s.setMtime("/f", s.tick())
		case "rename":
			s.mustApply(meta.Rename{OldDir: meta.Root, OldName: "f", NewDir: meta.Root, NewName: "g", Time: s.tick()})
			s.mustApply(meta.Rename{OldDir: meta.Root, OldName: "g", NewDir: meta.Root, NewName: "f", Time: s.tick()})
		case "switch":
			switchTime := s.tick()
			s.mustApply(meta.Rename{
				OldDir:  meta.Root,
				OldName: "f",
				NewDir:  meta.Root,
				NewName: "old",
				Time:    switchTime,
			})
			s.mustApply(meta.Rename{
				OldDir:  meta.Root,
				OldName: "other",
				NewDir:  meta.Root,
				NewName: "f",
				Time:    switchTime + 1,
			})
		case "shorten":
			s.mustApply(meta.SetAttr{
				Ino:   s.stat("/f").Ino,
				Mask:  meta.SetSize | meta.SetMtime,
				Size:  1,
				Mtime: s.stat("/f").Mtime,
				Time:  s.tick(),
			})
		case "delayed-flush":
			now := s.now
			s.now = request.At - meta.Time(90*time.Second)
			s.edit("/f", text)
			s.now = now
		case "chmod":
			s.chmod("/f", 0o600)
		case "rm":
			s.removeTree("/f")
		default:
			s.t.Fatal(event)
		}
	}

	s.requirePlan(teacher, request, want)
}

func TestModifiedBackupIsNoVersionDespiteOldMtime(t *testing.T) {
	s := newEditorScenario(t, level.Newest)
	s.saveWithBackup("/p/x.bak")
	mtime := s.stat("/p/x.bak").Mtime
	s.write("/p/x.bak", "other")
	s.setMtime("/p/x.bak", mtime)
	s.unlink("/p/x.bak")

	s.requirePlan(teacher, RestoreRequest{Path: "/p/x", At: s.saveTimes[0]}, "/p/x:no-version")
}
