//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"path"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/acl"
	"dfs/fs/meta"
)

// This file has the shared folder of undoFixture, and the steps that ask who can read the results of a restore.

const (
	teamID     = 41000 // the group of Ann and Bob
	teamFolder = "/study/team"
	teamCopies = teamFolder + "/copies"
)

// addPayroll adds a file in a shared folder. Only the ACL of its directory keeps Bob out.
func (s *undoFixture) addPayroll() {
	p := &trackedFile{path: teamFolder + "/hr/pay", owner: annID, private: true, shared: true}
	s.trackedFiles = append(s.trackedFiles, p)
	s.runProgram(func(m Mount) error {
		return cmp.Or(m.As(annID).Mkdir(teamFolder), m.Mkdir("/copies"), m.Chmod("/copies", 0o777))
	})

	mustCtl(s.activeMachine, func(ctx context.Context, n *node.Node) (admin.Sharing, error) {
		return n.Share(ctx, teamFolder, admin.ShareAsk{GID: teamID, Yes: true})
	})

	hr := path.Dir(p.path)
	s.runProgram(func(m Mount) error {
		return cmp.Or(m.As(annID).Mkdir(teamCopies), m.As(annID).Mkdir(hr), m.denyByACL(bobID, hr))
	})
}

// denyByACL is setfacl -m u:UID:--- for a file without an ACL.
func (m Mount) denyByACL(uid uint32, p string) error {
	st, err := m.Stat(p)
	if err != nil {
		return err
	}

	list := acl.ACL{
		{Tag: acl.UserObj, ID: acl.NoID},
		{Tag: acl.User, ID: uid},
		{Tag: acl.GroupObj, ID: acl.NoID, Perm: uint16(st.Mode >> 3 & 7)},
		{Tag: acl.Mask, ID: acl.NoID},
		{Tag: acl.Other, ID: acl.NoID},
	}
	op := meta.SetXattr{Name: meta.AccessACL, Value: list.Chmod(st.Mode).Append(nil)}
	defer m.d.attrs.drop(st.Ino)
	return m.enterKernel().fs.Setxattr(m.ctx, m.caller(), st.Ino, op)
}

func (m Mount) access(p string) (acl.FilePerms, error) {
	st, err := m.Stat(p)
	f := acl.FilePerms{UID: st.UID, GID: st.GID, Mode: st.Mode}
	if err != nil || st.Special&meta.HasAccessACL == 0 {
		return f, err
	}

	value, err := m.enterKernel().fs.Getxattr(m.ctx, st.Ino, meta.AccessACL)
	if err != nil {
		return f, err
	}
	f.List, err = acl.Parse(value)
	return f, err
}

// canRead checks the modes and ACLs on the way to a file, as a kernel would.
func (s *undoFixture) canRead(uid uint32, file string) bool {
	who := acl.Subject{UID: uid, In: func(gid uint32) bool { return gid == uid || gid == teamID }}
	can := true
	s.runProgram(func(m Mount) error {
		right := uint32(acl.MayRead)
		for at := file; at != "/" && can; at = path.Dir(at) {
			f, err := m.access(at)
			if err != nil {
				return err
			}
			can = f.May(who, right)
			right = acl.MaySearch
		}
		return nil
	})
	return can
}

// checkReaders follows the restore of contents of p to a path. The model does not have that restore yet.
func (s *undoFixture) checkReaders(p *trackedFile, restored string, data []byte) {
	stranger := annID + bobID - p.owner
	couldRead := p.allowsNow(stranger) && (p.hasContent(data) || p.mayPublish(stranger, data))
	if s.canRead(stranger, restored) && !couldRead {
		s.reportMismatch("%s: user %d can read %s of %s now", restored, stranger, describeBytes(data), p.path)
	}
}

// restoreCopy restores a file, or its folder, into a folder that both users can read.
func (s *undoFixture) restoreCopy(p *trackedFile, into string, withFolder bool) {
	s.save(p, saveStyles[0])
	s.pause()
	then := time.Now()
	s.pause()
	s.save(p, s.versioningStyle())
	s.pause()

	from, to := p.path, s.newName(into+"/copy")
	file := to
	if withFolder {
		from = path.Dir(p.path)
		file = path.Join(to, path.Base(p.path))
	}
	done := s.restore(p.owner, admin.VersionAsk{Path: admin.Path(from), At: then, To: admin.Path(to)})

	st, data := s.statAndRead(file)
	if st.Ino != 0 {
		s.checkReaders(p, file, data)
	}
	if exact, _ := p.draftAt(then); claimsSuccess(done, p) && !bytes.Equal(data, exact.data) {
		s.reportMismatch("%s has %s with exit code 0, but %s had %v", file, describeBytes(data), p.path, exact)
	}

	for _, f := range done.Files {
		s.runProgram(func(m Mount) error { return m.Unlink(string(f.Path)) })
	}
	if withFolder {
		s.runProgram(func(m Mount) error { return ignoreErr(m.Rmdir(to), fs.ErrNotExist) })
	}
	emptyTrash(s.activeMachine, to)
}

func (s *undoFixture) copyAnyFile() {
	s.restoreCopy(pick(s.rng, s.trackedFiles...), pick(s.rng, "/copies", teamCopies), false)
}

func (s *undoFixture) copyPayroll()       { s.restoreCopy(s.fileNamed("pay"), teamCopies, false) }
func (s *undoFixture) copyPayrollFolder() { s.restoreCopy(s.fileNamed("pay"), teamCopies, true) }

// renewPayrollFolder removes the folder of the payroll, and restores the payroll into a new one that has no ACL yet.
func (s *undoFixture) renewPayrollFolder() {
	p := s.fileNamed("pay")
	hr := path.Dir(p.path)
	s.save(p, saveStyles[0])
	s.idle(time.Second)
	then := time.Now()
	s.pause()

	s.removeBackup(p)
	s.Logf("%s: rm -r, and mkdir", hr)
	p.endDraft(unlinked, s.runProgram(func(m Mount) error {
		return cmp.Or(m.Unlink(p.path), m.Rmdir(hr), m.As(annID).Mkdir(hr))
	}))
	s.restore(annID, admin.VersionAsk{Path: admin.Path(p.path), At: then})

	s.runProgram(func(m Mount) error { return m.denyByACL(bobID, hr) })
	s.pause()
	s.restoreAt(annID, p.path, then, p)
}

// restoreClosedMemo restores a file that only its own ACL closes to Bob, after a save has lost that ACL.
func (s *undoFixture) restoreClosedMemo() {
	memo := s.newName(teamCopies + "/memo")
	s.runProgram(func(m Mount) error {
		return cmp.Or(m.As(annID).SaveFile(memo, []byte("secret")), m.denyByACL(bobID, memo))
	})
	s.idle(time.Second)
	then := time.Now()
	s.idle(time.Second)
	s.runProgram(func(m Mount) error {
		return cmp.Or(m.As(annID).SaveFile(memo+".new", []byte("public")), m.As(annID).Rename(memo+".new", memo, 0))
	})

	for _, to := range []string{memo + ".copy", ""} {
		s.restore(annID, admin.VersionAsk{Path: admin.Path(memo), At: then, To: admin.Path(to)})
		file := cmp.Or(to, memo)
		if _, data := s.statAndRead(file); string(data) == "secret" && s.canRead(bobID, file) {
			s.reportMismatch("%s: Bob can read it now", file)
		}
		s.runProgram(func(m Mount) error { return ignoreErr(m.Unlink(file), fs.ErrNotExist) })
	}
	emptyTrash(s.activeMachine, teamCopies)
}
