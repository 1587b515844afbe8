//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"path"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// This file has the steps of undoFixture that change a file's name or attributes, but write nothing.

// swapMethod is a way in which NAME.new takes the place of NAME.
type swapMethod struct {
	name   string
	folder bool // NAME is the folder of the file
	run    func(m Mount, name string) error
}

var swapMethods = []swapMethod{
	{"two renames", false, renameTwice(0)},
	{"two slow renames", false, renameTwice(7 * time.Second)},
	{"an exchange", false, swapByExchange},
	{"two renames", true, renameTwice(0)},
	{"an exchange", true, swapByExchange},
}

func renameTwice(pause time.Duration) func(Mount, string) error {
	return func(m Mount, name string) error {
		err := m.Rename(name, name+".old", 0)
		time.Sleep(pause)
		return cmp.Or(err, m.Rename(name+".new", name, 0))
	}
}

func swapByExchange(m Mount, name string) error {
	return cmp.Or(m.Rename(name+".new", name, meta.RenameExchange), m.Rename(name+".new", name+".old", 0))
}

// swapAndRestore swaps a file or its folder after a snapshot, and returns to the times after and before the swap.
func (u *undoFixture) swapAndRestore(method swapMethod) {
	top := u.newName("/web")
	f := &trackedFile{path: top + "/site/index", owner: annID}
	name, prepared := f.path, f.path+".new"
	if method.folder {
		name, prepared = top+"/site", top+"/site.new/index"
	}

	others := u.trackedFiles
	u.trackedFiles = []*trackedFile{f}
	defer func() { u.trackedFiles = others }()

	u.runProgram(func(m Mount) error {
		return cmp.Or(m.Mkdir(top), m.Chmod(top, 0o777), m.AsUser(annID).Mkdir(top+"/site"))
	})
	u.saveSmallDraft(f, firstSave)

	next := &contentDraft{data: u.rng.bytes(3000), mode: NewFileMode}
	prepareReplacement := func() {
		u.runProgram(func(m Mount) error {
			err := ignoreErr(m.AsUser(annID).Mkdir(path.Dir(prepared)), fault.Exist)
			return cmp.Or(err, m.AsUser(annID).SaveFile(prepared, next.data))
		})
	}

	takeSnapshot := func() { u.snapshotBefore(top) }
	for _, step := range pick(u.rng,
		[]func(){prepareReplacement, takeSnapshot}, []func(){takeSnapshot, prepareReplacement}) {
		step()
		u.pause()
	}

	before := u.markMoment()
	u.Logf("%s: %s put %v in place", name, method.name, next)
	next.saved = u.runProgram(func(m Mount) error { return method.run(m.AsUser(annID), name) })
	f.save(next, swappedOut)
	after := u.markMoment()
	if u.rng.oneIn(2) {
		u.flipMode(f)
		u.pause()
	}

	target := pick(u.rng, f.path, path.Dir(f.path), top)
	u.restoreAt(annID, target, after, f)
	u.restoreAt(annID, target, before, f)
	u.deleteSnapshotBefore(top)
}

// renewFolderAndRestore puts a new folder in the place of one that a snapshot has. It returns to a time after that,
// once the old folder is removed and the new one has changed.
func (u *undoFixture) renewFolderAndRestore() {
	top := u.newName("/results")
	out := top + "/out"
	table := &trackedFile{path: out + "/table", owner: annID}
	plot := &trackedFile{path: out + "/plot", owner: annID}

	others := u.trackedFiles
	u.trackedFiles = []*trackedFile{table, plot}
	defer func() { u.trackedFiles = others }()

	u.runProgram(func(m Mount) error { return cmp.Or(m.Mkdir(top), m.Chmod(top, 0o777), m.AsUser(annID).Mkdir(out)) })
	for _, f := range u.trackedFiles {
		u.saveSmallDraft(f, firstSave)
	}
	u.snapshotBefore(top)
	u.pause()

	u.Logf("mv %s %[1]s.old; mkdir %[1]s", out)
	renewed := u.runProgram(func(m Mount) error {
		return cmp.Or(m.AsUser(annID).Rename(out, out+".old", 0), m.AsUser(annID).Mkdir(out))
	})
	for _, f := range u.trackedFiles {
		f.endDraft(swappedOut, renewed)
		u.saveSmallDraft(f, firstSave)
	}
	u.idle(time.Second) // the trash need not keep a younger file
	restoreTime := u.markMoment()

	u.Logf("touch %s/later; rm -r %[1]s.old", out)
	u.runProgram(func(m Mount) error {
		m = m.AsUser(annID)
		return cmp.Or(m.SaveFile(out+"/later", nil), m.Unlink(out+".old/table"), m.Unlink(out+".old/plot"),
			m.Rmdir(out+".old"))
	})
	u.saveSmallDraft(plot, sedInPlace)
	u.pause()

	u.restoreAt(annID, pick(u.rng, out, top), restoreTime, table, plot)
	u.deleteSnapshotBefore(top)
}

// snapshotBefore takes the snapshot "before" of a folder that has all tracked files.
func (u *undoFixture) snapshotBefore(top string) {
	u.Must(u.activeMachine.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, top, "before", false)
		return err
	}))
	for _, f := range u.trackedFiles {
		f.currentDraft().snapshots["before"] = NewFileMode
	}
}

func (u *undoFixture) deleteSnapshotBefore(top string) {
	mustCtl(u.activeMachine, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, top, []string{"before"}, false)
	})
}

// markMoment returns a time between two programs.
func (u *undoFixture) markMoment() time.Time {
	u.pause()
	return u.moments[len(u.moments)-1]
}

func (u *undoFixture) setMtime(f *trackedFile) {
	u.Logf("%s: touch", f.path)
	now := time.Now()
	u.changeAttrs(f, func(m Mount) error {
		return m.setattr(f.path, meta.SetAttr{Mask: meta.SetMtime, Mtime: meta.Time(now.UnixNano())})
	})
	f.currentDraft().explicitMtime = cmp.Or(f.currentDraft().explicitMtime, now)
}

func (u *undoFixture) setXattr(f *trackedFile) {
	u.Logf("%s: setfattr", f.path)
	u.changeAttrs(f, func(m Mount) error {
		return m.withInode(f.path, func(ino meta.Ino) error {
			defer m.daemon.attrs.drop(ino)
			op := meta.SetXattr{Name: "user.tag", Value: []byte("red")}
			return m.enterKernel().fs.Setxattr(m.ctx, m.caller(), ino, op)
		})
	})
}

// whileLinked gives a file a further name for the time of a call.
func (u *undoFixture) whileLinked(f *trackedFile, call func()) {
	link := "/link"
	if f.shared {
		link = teamCopies + "/link"
	}

	u.Logf("%s: ln", f.path)
	u.changeAttrs(f, func(m Mount) error { return m.Link(f.path, link) })
	call()
	u.changeAttrs(f, func(m Mount) error { return m.Unlink(link) })
	emptyTrash(u.activeMachine, link)
}

func (u *undoFixture) linkBriefly(f *trackedFile) { u.whileLinked(f, func() {}) }

// copyAfterChange changes the attributes of a file, and asks for a copy of the time before. That must have its bytes.
func (u *undoFixture) copyAfterChange(change func(*trackedFile)) {
	f := u.pickExistingFile()
	restoreTime := u.markMoment()
	change(f)
	u.pause()

	to := u.newName("/copies/copy")
	u.restore(f.owner, admin.VersionAsk{Path: admin.Path(f.path), At: restoreTime, To: admin.Path(to)})

	st, data := u.statAndRead(to)
	if st.Ino == 0 || !bytes.Equal(data, f.currentDraft().data) {
		u.reportMismatch("%s has %s, but %s had %v", to, describeBytes(data), f.path, f.currentDraft())
		return
	}
	u.checkReaders(f, to, data)
	u.runProgram(func(m Mount) error { return m.Unlink(to) })
	emptyTrash(u.activeMachine, to)
}
