package versions

import (
	"strings"
	"testing"

	"dfs/fs/meta"
)

func TestReplacementNeedsOnlyQuotaDifference(t *testing.T) {
	for _, c := range []struct {
		name  string
		aside string
		fits  bool
	}{
		{"to the trash", "", true},
		{"aside", "f.before-restore", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/q/")
			s.mustApply(meta.SetQuota{Dir: s.stat("/q").Ino, MaxBytes: 512, MaxFiles: 1})
			s.createTree("/q/f")
			request := RestoreRequest{Path: "/q/f", At: s.tick()}
			s.save("/q/f", "the later text")
			undoRequest := RestoreRequest{Path: "/q/f", At: s.tick()}

			plan := s.requirePlan(teacher, request, "/q/f")
			plan.Steps[0].Aside = c.aside
			s.tick()
			s.restore(plan, func(meta.Op) {})

			if names := s.stat("/q").Size; names != 1 {
				t.Errorf("the folder has %d names", names)
			}
			if !c.fits {
				s.expectAllSkipped(plan, NoRoom)
				return
			}
			s.requirePlan(teacher, request, "")
			s.requirePlan(teacher, undoRequest, "/q/f")
		})
	}
}

func TestReplacementOverQuotaChangesNothing(t *testing.T) {
	s := newScenario(t)
	s.createTree("/q/")
	s.mustApply(meta.SetQuota{Dir: s.stat("/q").Ino, MaxBytes: 512, MaxFiles: meta.NoLimit})
	s.createTree("/q/f")
	request := RestoreRequest{Path: "/q/f", At: s.tick()}
	s.mustApply(meta.SetAttr{Ino: s.stat("/q/f").Ino, Mask: meta.SetSize | meta.KeepOld, Time: s.tick()})
	s.createTree("/q/other")
	emptyIno := s.stat("/q/f").Ino

	plan := s.requirePlan(teacher, request, "/q/f")
	s.restore(plan, func(meta.Op) {})
	s.expectAllSkipped(plan, NoRoom)
	if s.stat("/q/f").Ino != emptyIno || s.stat("/q").Size != 2 {
		t.Errorf("the file is %+v, and its folder %+v", s.stat("/q/f"), s.stat("/q"))
	}
}

func TestRetriedYoungFileIsNotReportedAsChanged(t *testing.T) {
	const files = "/q/a /q/b"
	s := newScenario(t)
	s.createTree("/q/")
	s.mustApply(meta.SetQuota{Dir: s.stat("/q").Ino, MaxBytes: 1024, MaxFiles: meta.NoLimit})
	s.createTree(files)
	request := RestoreRequest{Path: "/q", At: s.tick()}

	for name := range strings.FieldsSeq(files) {
		s.mustApply(meta.SetAttr{Ino: s.stat(name).Ino, Mask: meta.SetSize | meta.KeepOld, Time: s.tick()})
	}
	s.createTree("/q/x /q/y")

	plan := s.requirePlan(teacher, request, files)
	for _, step := range plan.Steps {
		step.Over.Btime = s.tick()
	}

	s.restore(plan, func(meta.Op) {})

	if len(plan.Skips) != 2 || plan.Skips[0].Cause != NoRoom || plan.Skips[1].Cause != NoRoom {
		t.Errorf("the skips are %+v", plan.Skips)
	}
}
