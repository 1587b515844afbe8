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
	s.mustApply(meta.SetFolderSharingStage{Folder: meta.GroupSharedFolder{
		Dir:   s.stat("/all").Ino,
		GID:   pupil,
		Stage: meta.SharingBegins,
	}})
	return s
}

// setUserACL gives a file an ACL with one further entry.
func (s *scenario) setUserACL(at string, uid uint32, perm uint16) {
	n := s.stat(at)
	list := acl.ACL{{Tag: acl.UserObj}, {Tag: acl.User, ID: uid, Perm: perm}, {Tag: acl.GroupObj, Perm: 7},
		{Tag: acl.Mask}, {Tag: acl.Other}}
	s.mustApply(meta.SetXattr{Ino: n.Ino, Name: meta.AccessACL, Value: list.Chmod(n.Mode).Append(nil), Time: s.tick()})
}

func (s *scenario) chown(at string, uid uint32) {
	s.mustApply(meta.SetAttr{Ino: s.stat(at).Ino, Mask: meta.SetUID, UID: uid, Time: s.tick()})
}

// pupilCanRead checks the rights of the pupil on a whole path.
func (s *scenario) pupilCanRead(at string) bool {
	h := s.historyFor(pupil)
	p, err := h.historyOf(at)
	if err != nil || p.current.Ino == 0 {
		return false
	}
	reads, err := h.hasRights(p.current.Inode, acl.MayRead)
	s.must(err)
	return reads
}

func TestRestoreKeepsACLDenialOfGroupMember(t *testing.T) {
	const hr = "/all/hr/ /all/hr/pay"
	s := newSharedFolderScenario(t)
	s.createTree(hr)
	s.setUserACL("/all/hr", pupil, 0)
	then := s.tick()
	s.save("/all/hr/pay", "later")

	for _, uid := range []uint32{0, teacher} {
		s.requirePlan(uid, RestoreRequest{Path: "/all/hr/pay", At: then, To: "/all/copy"}, "/all/hr/pay:readers")
	}

	for to, ask := range map[string]RestoreRequest{
		"/all/hr/copy": {Path: "/all/hr/pay", At: then, To: "/all/hr/copy"},
		"/out/copy":    {Path: "/all/hr/pay", At: then, To: "/out/copy"},
		"/all/hr2/pay": {Path: "/all/hr", At: then, To: "/all/hr2"},
	} {
		plan := s.requirePlan(teacher, ask, to)
		s.restore(plan, func(meta.Op) {})
		if s.stat(to).Ino == 0 || s.pupilCanRead(to) {
			t.Errorf("%s is missing or open: %+v", to, plan.Skips)
		}
	}

	s.removeTree(hr + " /all/hr/copy")
	s.createTree("/all/hr/")
	s.requirePlan(teacher, RestoreRequest{Path: "/all/hr/pay", At: then}, "/all/hr/pay:readers")
	s.setUserACL("/all/hr", pupil, 0)
	s.requirePlan(teacher, RestoreRequest{Path: "/all/hr/pay", At: then}, "/all/hr/pay")
}

func TestRestoreMayCopyOutOfGroupAccessibleFolder(t *testing.T) {
	s := newSharedFolderScenario(t)
	s.createTree("/all/team/ /all/team/plan")
	s.chmod("/all/team", 0o770)
	s.setUserACL("/all/team", 77, 7)
	then := s.tick()
	s.save("/all/team/plan", "later")

	plan := s.requirePlan(teacher, RestoreRequest{Path: "/all/team/plan", At: then, To: "/all/copy"}, "/all/copy")
	s.restore(plan, func(meta.Op) {})
	if mode := s.stat("/all/copy").Mode; mode != 0o660 || !plan.Steps[0].Narrowed {
		t.Errorf("the copy has the mode %o", mode)
	}
}

func TestRestoreCountsNewOwnersAsReaders(t *testing.T) {
	s := newScenario(t)
	s.create("/hr", meta.Dir, 0o700)
	s.save("/hr/pay", "first")
	then := s.tick()
	s.removeTree("/hr/ /hr/pay")
	s.create("/hr", meta.Dir, 0o700)
	s.chown("/hr", pupil)

	s.restore(s.requirePlan(0, RestoreRequest{Path: "/hr/pay", At: then, To: "/hr/copy"}, "/hr/copy"), func(meta.Op) {})
	if s.pupilCanRead("/hr/copy") {
		t.Error("the owner of the new folder reads the file")
	}

	s.save("/hr/pay", "bait")
	s.chown("/hr/pay", pupil)
	s.requirePlan(0, RestoreRequest{Path: "/hr/pay", At: then}, "/hr/pay:readers")
}
