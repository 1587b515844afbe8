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

// This file has the shared folder of a study, and the steps that ask who can read the results of a restore.

const (
	teamID     = 41000 // the group of Ann and Bob
	teamFolder = "/study/team"
	teamCopies = teamFolder + "/copies"
)

// addPayroll adds a paper in a shared folder. Only the ACL of its directory keeps Bob out.
func (s *study) addPayroll() {
	p := &paper{path: teamFolder + "/hr/pay", owner: annID, private: true, shared: true}
	s.papers = append(s.papers, p)
	s.program(func(m Mount) error {
		return cmp.Or(m.As(annID).Mkdir(teamFolder), m.Mkdir("/copies"), m.Chmod("/copies", 0o777))
	})

	ask(s.desk, func(ctx context.Context, n *node.Node) (admin.Sharing, error) {
		return n.Share(ctx, teamFolder, admin.ShareAsk{GID: teamID, Yes: true})
	})

	hr := path.Dir(p.path)
	s.program(func(m Mount) error {
		return cmp.Or(m.As(annID).Mkdir(teamCopies), m.As(annID).Mkdir(hr), m.shutOut(bobID, hr))
	})
}

// shutOut is setfacl -m u:UID:--- for a file without an ACL.
func (m Mount) shutOut(uid uint32, p string) error {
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
func (s *study) canRead(uid uint32, file string) bool {
	who := acl.Subject{UID: uid, In: func(gid uint32) bool { return gid == uid || gid == teamID }}
	can := true
	s.program(func(m Mount) error {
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
func (s *study) checkReaders(p *paper, restored string, data []byte) {
	stranger := annID + bobID - p.owner
	couldRead := p.allowsNow(stranger) && (p.has(data) || p.mayPublish(stranger, data))
	if s.canRead(stranger, restored) && !couldRead {
		s.mismatch("%s: user %d can read %s of %s now", restored, stranger, sketch(data), p.path)
	}
}

// restoreCopy restores a paper, or its folder, into a folder that both users can read.
func (s *study) restoreCopy(p *paper, into string, withFolder bool) {
	s.save(p, styles[0])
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

	st, data := s.look(file)
	if st.Ino != 0 {
		s.checkReaders(p, file, data)
	}
	if exact, _ := p.at(then); claimsSuccess(done, p) && !bytes.Equal(data, exact.data) {
		s.mismatch("%s has %s with exit code 0, but %s had %v", file, sketch(data), p.path, exact)
	}

	for _, f := range done.Files {
		s.program(func(m Mount) error { return m.Unlink(string(f.Path)) })
	}
	if withFolder {
		s.program(func(m Mount) error { return except(m.Rmdir(to), fs.ErrNotExist) })
	}
	emptyTrash(s.desk, to)
}

func (s *study) copyAnyPaper() {
	s.restoreCopy(pick(s.dice, s.papers...), pick(s.dice, "/copies", teamCopies), false)
}

func (s *study) copyPayroll()       { s.restoreCopy(s.paperNamed("pay"), teamCopies, false) }
func (s *study) copyPayrollFolder() { s.restoreCopy(s.paperNamed("pay"), teamCopies, true) }

// renewPayrollFolder removes the folder of the payroll, and restores the payroll into a new one that has no ACL yet.
func (s *study) renewPayrollFolder() {
	p := s.paperNamed("pay")
	hr := path.Dir(p.path)
	s.save(p, styles[0])
	s.idle(time.Second)
	then := time.Now()
	s.pause()

	s.removeBackup(p)
	s.Logf("%s: rm -r, and mkdir", hr)
	p.end(unlinked, s.program(func(m Mount) error {
		return cmp.Or(m.Unlink(p.path), m.Rmdir(hr), m.As(annID).Mkdir(hr))
	}))
	s.restore(annID, admin.VersionAsk{Path: admin.Path(p.path), At: then})

	s.program(func(m Mount) error { return m.shutOut(bobID, hr) })
	s.pause()
	s.restoreAt(annID, p.path, then, p)
}

// restoreClosedMemo restores a file that only its own ACL closes to Bob, after a save has lost that ACL.
func (s *study) restoreClosedMemo() {
	memo := s.newName(teamCopies + "/memo")
	s.program(func(m Mount) error {
		return cmp.Or(m.As(annID).SaveFile(memo, []byte("secret")), m.shutOut(bobID, memo))
	})
	s.idle(time.Second)
	then := time.Now()
	s.idle(time.Second)
	s.program(func(m Mount) error {
		return cmp.Or(m.As(annID).SaveFile(memo+".new", []byte("public")), m.As(annID).Rename(memo+".new", memo, 0))
	})

	for _, to := range []string{memo + ".copy", ""} {
		s.restore(annID, admin.VersionAsk{Path: admin.Path(memo), At: then, To: admin.Path(to)})
		file := cmp.Or(to, memo)
		if _, data := s.look(file); string(data) == "secret" && s.canRead(bobID, file) {
			s.mismatch("%s: Bob can read it now", file)
		}
		s.program(func(m Mount) error { return except(m.Unlink(file), fs.ErrNotExist) })
	}
	emptyTrash(s.desk, teamCopies)
}
