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
func (u *undoFixture) addPayroll() {
	f := &trackedFile{path: teamFolder + "/hr/pay", owner: annID, private: true, shared: true}
	u.trackedFiles = append(u.trackedFiles, f)
	u.runProgram(func(m Mount) error {
		return cmp.Or(m.AsUser(annID).Mkdir(teamFolder), m.Mkdir("/copies"), m.Chmod("/copies", 0o777))
	})

	mustCtl(u.activeMachine, func(ctx context.Context, n *node.Node) (admin.Sharing, error) {
		return n.Share(ctx, teamFolder, admin.ShareAsk{GID: teamID, Yes: true})
	})

	hrDir := path.Dir(f.path)
	u.runProgram(func(m Mount) error {
		return cmp.Or(m.AsUser(annID).Mkdir(teamCopies), m.AsUser(annID).Mkdir(hrDir), m.denyByACL(bobID, hrDir))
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
	defer m.daemon.attrs.drop(st.Ino)
	return m.enterKernel().fs.Setxattr(m.ctx, m.caller(), st.Ino, op)
}

func (m Mount) permsOf(p string) (acl.FilePerms, error) {
	st, err := m.Stat(p)
	perms := acl.FilePerms{UID: st.UID, GID: st.GID, Mode: st.Mode}
	if err != nil || st.Special&meta.HasAccessACL == 0 {
		return perms, err
	}

	value, err := m.enterKernel().fs.Getxattr(m.ctx, st.Ino, meta.AccessACL)
	if err != nil {
		return perms, err
	}
	perms.List, err = acl.Parse(value)
	return perms, err
}

// canRead checks the modes and ACLs on the way to a file, as a kernel would.
func (u *undoFixture) canRead(uid uint32, file string) bool {
	subject := acl.Subject{UID: uid, In: func(gid uint32) bool { return gid == uid || gid == teamID }}
	allowed := true
	u.runProgram(func(m Mount) error {
		right := uint32(acl.MayRead)
		for current := file; current != "/" && allowed; current = path.Dir(current) {
			perms, err := m.permsOf(current)
			if err != nil {
				return err
			}
			allowed = perms.May(subject, right)
			right = acl.MaySearch
		}
		return nil
	})
	return allowed
}

// checkReaders follows the restore of a file's contents to a path. The model does not have that restore yet.
func (u *undoFixture) checkReaders(f *trackedFile, restored string, data []byte) {
	otherUser := annID + bobID - f.owner
	couldRead := f.allowsNow(otherUser) && (f.hasContent(data) || f.mayPublish(otherUser, data))
	if u.canRead(otherUser, restored) && !couldRead {
		u.reportMismatch("%s: user %d can read %s of %s now", restored, otherUser, describeBytes(data), f.path)
	}
}

// restoreCopy restores a file, or its folder, into a folder that both users can read.
func (u *undoFixture) restoreCopy(tracked *trackedFile, into string, withFolder bool) {
	u.save(tracked, saveStyles[0])
	u.pause()
	restoreTime := time.Now()
	u.pause()
	u.save(tracked, u.versioningStyle())
	u.pause()

	from, to := tracked.path, u.newName(into+"/copy")
	file := to
	if withFolder {
		from = path.Dir(tracked.path)
		file = path.Join(to, path.Base(tracked.path))
	}
	result := u.restore(tracked.owner, admin.VersionAsk{Path: admin.Path(from), At: restoreTime, To: admin.Path(to)})

	st, data := u.statAndRead(file)
	if st.Ino != 0 {
		u.checkReaders(tracked, file, data)
	}
	if exact, _ := tracked.draftAt(restoreTime); claimsSuccess(result, tracked) && !bytes.Equal(data, exact.data) {
		u.reportMismatch("%s has %s with exit code 0, but %s had %v", file, describeBytes(data), tracked.path, exact)
	}

	for _, f := range result.Files {
		u.runProgram(func(m Mount) error { return m.Unlink(string(f.Path)) })
	}
	if withFolder {
		u.runProgram(func(m Mount) error { return ignoreErr(m.Rmdir(to), fs.ErrNotExist) })
	}
	emptyTrash(u.activeMachine, to)
}

func (u *undoFixture) copyAnyFile() {
	u.restoreCopy(pick(u.rng, u.trackedFiles...), pick(u.rng, "/copies", teamCopies), false)
}

func (u *undoFixture) copyPayroll()       { u.restoreCopy(u.fileNamed("pay"), teamCopies, false) }
func (u *undoFixture) copyPayrollFolder() { u.restoreCopy(u.fileNamed("pay"), teamCopies, true) }

// renewPayrollFolder removes the folder of the payroll, and restores the payroll into a new one that has no ACL yet.
func (u *undoFixture) renewPayrollFolder() {
	f := u.fileNamed("pay")
	hrDir := path.Dir(f.path)
	u.save(f, saveStyles[0])
	u.idle(time.Second)
	restoreTime := time.Now()
	u.pause()

	u.removeBackup(f)
	u.Logf("%s: rm -r, and mkdir", hrDir)
	f.endDraft(unlinked, u.runProgram(func(m Mount) error {
		return cmp.Or(m.Unlink(f.path), m.Rmdir(hrDir), m.AsUser(annID).Mkdir(hrDir))
	}))
	u.restore(annID, admin.VersionAsk{Path: admin.Path(f.path), At: restoreTime})

	u.runProgram(func(m Mount) error { return m.denyByACL(bobID, hrDir) })
	u.pause()
	u.restoreAt(annID, f.path, restoreTime, f)
}

// restoreClosedMemo restores a file that only its own ACL closes to Bob, after a save has lost that ACL.
func (u *undoFixture) restoreClosedMemo() {
	memo := u.newName(teamCopies + "/memo")
	u.runProgram(func(m Mount) error {
		return cmp.Or(m.AsUser(annID).SaveFile(memo, []byte("secret")), m.denyByACL(bobID, memo))
	})
	u.idle(time.Second)
	restoreTime := time.Now()
	u.idle(time.Second)
	u.runProgram(func(m Mount) error {
		return cmp.Or(m.AsUser(annID).SaveFile(memo+".new", []byte("public")),
			m.AsUser(annID).Rename(memo+".new", memo, 0))
	})

	for _, to := range []string{memo + ".copy", ""} {
		u.restore(annID, admin.VersionAsk{Path: admin.Path(memo), At: restoreTime, To: admin.Path(to)})
		file := cmp.Or(to, memo)
		if _, data := u.statAndRead(file); string(data) == "secret" && u.canRead(bobID, file) {
			u.reportMismatch("%s: Bob can read it now", file)
		}
		u.runProgram(func(m Mount) error { return ignoreErr(m.Unlink(file), fs.ErrNotExist) })
	}
	emptyTrash(u.activeMachine, teamCopies)
}
