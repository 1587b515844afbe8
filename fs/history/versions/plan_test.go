package versions

import (
	"strings"
	"testing"

	"dfs/fs/extent"
	"dfs/fs/meta"
)

// edit writes in place, which leaves no version.
func (s *scenario) edit(name, text string) {
	file := s.stat(name)
	now := s.tick()
	s.mustApply(meta.Commit{
		Ino:      file.Ino,
		TruncGen: file.TruncGen,
		End:      int64(len(text)),
		Mtime:    now,
		Time:     now,
		Extents:  []extent.Extent{extent.NewInline(1, text)},
	})
}

func TestOnlyMissingOptionSkipsExistingFiles(t *testing.T) {
	const removed = "/p/d/ /p/d/f /p/gone /p/same /p/taken"
	s := newScenario(t)
	s.createTree("/p/ /p/letter /p/log /p/early " + removed)
	s.removeTree("/p/early")
	s.createTree("/p/early")
	s.snapshot()
	s.edit("/p/log", "first second")
	restoreTime := s.tick()

	s.removeTree(removed)
	s.createTree("/p/d/ /p/same")
	s.save("/p/taken", "other")
	s.save("/p/letter", "later")
	s.save("/p/early", "later")
	s.edit("/p/log", "first second third")

	s.requirePlan(teacher, RestoreRequest{Path: "/p", At: restoreTime, OnlyMissing: true},
		"/p/d/f /p/gone /p/taken:taken")
	s.requirePlan(teacher, RestoreRequest{Path: "/p", At: restoreTime},
		"/p/d/f /p/early /p/gone /p/letter /p/log@1 /p/taken /p/log:other-time")
}

func TestVersionOlderThanRequestedTimeIsFlagged(t *testing.T) {
	const flaggedPlan = "/f@1 /f:other-time"
	for script, want := range map[string]string{
		"snapshot edit then edit":                   flaggedPlan,
		"snapshot edit then rm drop":                flaggedPlan,
		"snapshot edit then edit restore":           "/f:other-time",
		"snapshot then chmod":                       "",
		"snapshot then chmod snapshot edit":         "/f@2",
		"snapshot then save":                        "/f",
		"edit then snapshot edit":                   "/f@1",
		"snapshot edit then edit snapshot chmod rm": flaggedPlan,
	} {
		t.Run(script, func(t *testing.T) {
			s := newScenario(t)
			request := RestoreRequest{Path: "/f"}
			s.createTree("/f")

			for i, event := range strings.Fields(script) {
				switch event {
				case "then":
					request.At = s.tick()
				case "snapshot":
					s.snapshot()
				case "edit":
					s.edit("/f", strings.Repeat("later", 1+i))
				case "save":
					s.save("/f", "later")
				case "chmod":
					s.chmod("/f", 0o600)
				case "rm":
					s.removeTree("/f")
				case "drop":
					s.dropFromTrash("/f")
				case "restore":
					s.restore(s.requirePlan(teacher, request, flaggedPlan), func(meta.Op) {})
				}
			}

			s.requirePlan(teacher, request, want)
		})
	}
}
