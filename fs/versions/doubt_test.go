package versions

import (
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
)

// named is the plan that restores /f, and warns that its contents may be of another time.
const named = "/f /f:other-time"

func (s *school) setMtime(at string, mtime meta.Time) {
	s.do(meta.SetAttr{Ino: s.stat(at).Ino, Mask: meta.SetMtime, Mtime: mtime, Time: s.now})
}

func TestAStateFromAfterTheTimeIsNamed(t *testing.T) {
	for story, want := range map[string]string{
		"then edit backdate save":                 named,
		"then edit backdate rm":                   named,
		"then edit backdate replace":              named,
		"then retag save":                         named,
		"snapshot then retag rm":                  named,
		"other then edit backdate rm":             named,
		"then other edit backdate late rm":        named,
		"then edit backdate rm snapshot":          named,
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
		t.Run(story, func(t *testing.T) {
			newSchool(t).plansAfter(story, want)
			newSchoolAt(t, level.WayBack-1).plansAfter(story, want)
		})
	}
}

func TestTheTimeOfTheLastWriteDecides(t *testing.T) {
	for story, want := range map[string]struct{ now, belowWayBack string }{
		"then retag rm":                 {named, "/f"},
		"then retag replace":            {named, "/f"},
		"then shorten rm":               {named, "/f"},
		"backdate then rm":              {"/f", named},
		"backdate then replace":         {"/f", named},
		"then chmod save":               {"/f", named},
		"then rename save":              {"/f", named},
		"then chmod delayed-flush save": {"/f", named},
		"then touch rm":                 {"/f", "/f:no-version"},
	} {
		t.Run(story, func(t *testing.T) {
			newSchool(t).plansAfter(story, want.now)
			newSchoolAt(t, level.WayBack-1).plansAfter(story, want.belowWayBack)
		})
	}
}

func TestAFileThatTookTheNameLaterIsNoVersion(t *testing.T) {
	for story, want := range map[string]string{
		"then switch rm":          "/f:no-version",
		"then switch save":        "/f:no-version",
		"then switch replace":     "/f:no-version",
		"snapshot then switch rm": "/f@1",
		"switch then rm":          "/f",
		"switch then save":        "/f",
	} {
		t.Run(story, func(t *testing.T) { newSchool(t).plansAfter(story, want) })
	}
}

// plansAfter plays the events of a story on /f, and checks the plan of a restore to the event "then".
func (s *school) plansAfter(story, want string) {
	ask := RestoreRequest{Path: "/f"}
	s.tree("/f /other")
	longAgo := s.now - meta.Time(1000*time.Hour)

	for i, event := range strings.Fields(story) {
		text := strings.Repeat("later", 1+i)
		switch event {
		case "then":
			ask.At = s.tick()
		case "just-before":
			ask.At = s.now + meta.Time(time.Minute) - 1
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
			s.do(meta.Rename{OldDir: meta.Root, OldName: "new", NewDir: meta.Root, NewName: "f",
				Time: s.tick()})
		case "other":
			s.save("/other", text)
		case "late":
			s.do(meta.Unlink{Dir: meta.Root, Name: "other", Time: ask.At - 1})
		case "touch":
			s.setMtime("/f", s.tick())
		case "rename":
			s.do(meta.Rename{OldDir: meta.Root, OldName: "f", NewDir: meta.Root, NewName: "g", Time: s.tick()})
			s.do(meta.Rename{OldDir: meta.Root, OldName: "g", NewDir: meta.Root, NewName: "f", Time: s.tick()})
		case "switch":
			at := s.tick()
			s.do(meta.Rename{OldDir: meta.Root, OldName: "f", NewDir: meta.Root, NewName: "old", Time: at})
			s.do(meta.Rename{OldDir: meta.Root, OldName: "other", NewDir: meta.Root, NewName: "f", Time: at + 1})
		case "shorten":
			s.do(meta.SetAttr{Ino: s.stat("/f").Ino, Mask: meta.SetSize | meta.SetMtime, Size: 1,
				Mtime: s.stat("/f").Mtime, Time: s.tick()})
		case "delayed-flush":
			now := s.now
			s.now = ask.At - meta.Time(90*time.Second)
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
	s.plans(teacher, ask, want)
}

func TestABackupThatWasWrittenIsNoVersionWhateverItsMtime(t *testing.T) {
	s := newStudio(t, level.Newest)
	s.saveWithBackup("/p/x.bak")
	mtime := s.stat("/p/x.bak").Mtime
	s.write("/p/x.bak", "other")
	s.setMtime("/p/x.bak", mtime)
	s.unlink("/p/x.bak")

	s.plans(teacher, RestoreRequest{Path: "/p/x", At: s.moments[0]}, "/p/x:no-version")
}
