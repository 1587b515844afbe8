package versions

import (
	"testing"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// newSharedFolderScenario returns a scenario with the shared folder /all. The pupil is in its group.
func newSharedFolderScenario(t *testing.T) *scenario {
	s := newScenario(t)
	s.create("/all", meta.Dir, 0o775)
	s.mustApply(meta.SetFolderSharingStage{Folder: meta.SharedFolder{
		Dir:   s.stat("/all").Ino,
		GID:   pupil,
		Stage: meta.SharingBegins,
	}})
	return s
}

// setUserACL gives a file an ACL with one further entry.
func (s *scenario) setUserACL(name string, uid uint32, perm uint16) {
	n := s.stat(name)
	list := acl.ACL{{Tag: acl.UserObj}, {Tag: acl.User, ID: uid, Perm: perm}, {Tag: acl.GroupObj, Perm: 7},
		{Tag: acl.Mask}, {Tag: acl.Other}}
	s.mustApply(meta.SetXattr{Ino: n.Ino, Name: meta.AccessACL, Value: list.Chmod(n.Mode).Append(nil), Time: s.tick()})
}

func (s *scenario) chown(name string, uid uint32) {
	s.mustApply(meta.SetAttr{Ino: s.stat(name).Ino, Mask: meta.SetUID, UID: uid, Time: s.tick()})
}

// pupilCanRead checks the rights of the pupil on a whole path.
func (s *scenario) pupilCanRead(name string) bool {
	h := s.historyFor(pupil)
	history, err := h.historyOf(name)
	if err != nil || history.current.Ino == 0 {
		return false
	}
	canRead, err := h.hasRights(history.current.Inode, acl.MayRead)
	s.must(err)
	return canRead
}

func TestRestoreKeepsACLDenialOfGroupMember(t *testing.T) {
	const hrTree = "/all/hr/ /all/hr/pay"
	s := newSharedFolderScenario(t)
	s.createTree(hrTree)
	s.setUserACL("/all/hr", pupil, 0)
	restoreTime := s.tick()
	s.save("/all/hr/pay", "later")

	for _, uid := range []uint32{0, teacher} {
		s.requirePlan(uid, RestoreRequest{Path: "/all/hr/pay", At: restoreTime, To: "/all/copy"}, "/all/hr/pay:readers")
	}

	for to, request := range map[string]RestoreRequest{
		"/all/hr/copy": {Path: "/all/hr/pay", At: restoreTime, To: "/all/hr/copy"},
		"/out/copy":    {Path: "/all/hr/pay", At: restoreTime, To: "/out/copy"},
		"/all/hr2/pay": {Path: "/all/hr", At: restoreTime, To: "/all/hr2"},
	} {
		plan := s.requirePlan(teacher, request, to)
		s.restore(plan, func(meta.Op) {})
		if s.stat(to).Ino == 0 || s.pupilCanRead(to) {
			t.Errorf("%s is missing or open: %+v", to, plan.Skips)
		}
	}

	s.removeTree(hrTree + " /all/hr/copy")
	s.createTree("/all/hr/")
	s.requirePlan(teacher, RestoreRequest{Path: "/all/hr/pay", At: restoreTime}, "/all/hr/pay:readers")
	s.setUserACL("/all/hr", pupil, 0)
	s.requirePlan(teacher, RestoreRequest{Path: "/all/hr/pay", At: restoreTime}, "/all/hr/pay")
}

func TestRestoreMayCopyOutOfGroupAccessibleFolder(t *testing.T) {
	s := newSharedFolderScenario(t)
	s.createTree("/all/team/ /all/team/plan")
	s.chmod("/all/team", 0o770)
	s.setUserACL("/all/team", 77, 7)
	restoreTime := s.tick()
	s.save("/all/team/plan", "later")

	plan := s.requirePlan(teacher,
		RestoreRequest{Path: "/all/team/plan", At: restoreTime, To: "/all/copy"}, "/all/copy")
	s.restore(plan, func(meta.Op) {})
	if mode := s.stat("/all/copy").Mode; mode != 0o660 || !plan.Steps[0].Narrowed {
		t.Errorf("the copy has the mode %o", mode)
	}
}

func TestRestoreCountsNewOwnersAsReaders(t *testing.T) {
	s := newScenario(t)
	s.create("/hr", meta.Dir, 0o700)
	s.save("/hr/pay", "first")
	restoreTime := s.tick()
	s.removeTree("/hr/ /hr/pay")
	s.create("/hr", meta.Dir, 0o700)
	s.chown("/hr", pupil)

	s.restore(s.requirePlan(0, RestoreRequest{Path: "/hr/pay", At: restoreTime, To: "/hr/copy"}, "/hr/copy"),
		func(meta.Op) {})
	if s.pupilCanRead("/hr/copy") {
		t.Error("the owner of the new folder reads the file")
	}

	s.save("/hr/pay", "bait")
	s.chown("/hr/pay", pupil)
	s.requirePlan(0, RestoreRequest{Path: "/hr/pay", At: restoreTime}, "/hr/pay:readers")
}

func TestCopyOfSnapshotFileStaysClosedToUsersOfACLs(t *testing.T) {
	for name, c := range map[string]struct {
		mode          uint32
		before, after func(*scenario)
	}{
		"entry withdrawn": {
			0o640,
			func(s *scenario) { s.setUserACL("/f", pupil, acl.MayRead) },
			func(s *scenario) { s.setUserACL("/f", 77, acl.MayRead) },
		},
		"denial added": {0o644, func(*scenario) {}, func(s *scenario) { s.setUserACL("/f", pupil, 0) }},
		"moved behind a denial": {0o644, func(*scenario) {}, func(s *scenario) {
			s.createTree("/d/")
			s.setUserACL("/d", pupil, 0)
			s.move("/f", "/d/f")
			s.remove("/d/f")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t)
			s.createTree("/f")
			s.chmod("/f", c.mode)
			c.before(s)
			s.snapshot()
			c.after(s)
			if s.stat("/f").Ino != 0 {
				s.remove("/f")
			}
			s.dropFromTrash("/")

			plan := s.requirePlan(teacher, RestoreRequest{Path: "/f", ID: "@1", To: "/out/f"}, "/out/f@1")
			s.restore(plan, func(meta.Op) {})
			if s.pupilCanRead("/out/f") {
				t.Error("the pupil reads the copy")
			}
		})
	}
}

func TestCopyStaysClosedAfterRemovalInPrivateDirectory(t *testing.T) {
	for name, hide := range map[string]func(*scenario){
		"successor": func(s *scenario) {
			s.save("/new", "later")
			s.move("/new", "/f")
			s.move("/f", "/private/f")
		},
		"hard link": func(s *scenario) {
			s.mustApply(meta.Link{Ino: s.stat("/f").Ino, Dir: s.stat("/private").Ino, Name: "f", Time: s.tick()})
			s.remove("/f")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t)
			s.create("/private", meta.Dir, 0o700)
			s.createTree("/f")
			request := RestoreRequest{Path: "/f", At: s.tick(), To: "/out/f"}
			hide(s)
			s.remove("/private/f")

			s.restore(s.requirePlan(teacher, request, "/out/f"), func(meta.Op) {})
			if s.pupilCanRead("/out/f") {
				t.Error("the pupil reads the copy")
			}
		})
	}
}
