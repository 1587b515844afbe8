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
	{"an exchange", false, exchange},
	{"two renames", true, renameTwice(0)},
	{"an exchange", true, exchange},
}

func renameTwice(pause time.Duration) func(Mount, string) error {
	return func(m Mount, name string) error {
		err := m.Rename(name, name+".old", 0)
		time.Sleep(pause)
		return cmp.Or(err, m.Rename(name+".new", name, 0))
	}
}

func exchange(m Mount, name string) error {
	return cmp.Or(m.Rename(name+".new", name, meta.RenameExchange), m.Rename(name+".new", name+".old", 0))
}

// swapAndRestore swaps a file or its folder after a snapshot, and returns to the times after and before the swap.
func (s *undoFixture) swapAndRestore(how swapMethod) {
	top := s.newName("/web")
	p := &trackedFile{path: top + "/site/index", owner: annID}
	name, prepared := p.path, p.path+".new"
	if how.folder {
		name, prepared = top+"/site", top+"/site.new/index"
	}

	others := s.trackedFiles
	s.trackedFiles = []*trackedFile{p}
	defer func() { s.trackedFiles = others }()

	s.runProgram(func(m Mount) error {
		return cmp.Or(m.Mkdir(top), m.Chmod(top, 0o777), m.As(annID).Mkdir(top+"/site"))
	})
	s.saveSmallDraft(p, firstSave)

	next := &contentDraft{data: s.rng.bytes(3000), mode: NewMode}
	prepare := func() {
		s.runProgram(func(m Mount) error {
			err := ignoreErr(m.As(annID).Mkdir(path.Dir(prepared)), fault.Exist)
			return cmp.Or(err, m.As(annID).SaveFile(prepared, next.data))
		})
	}

	snapshot := func() {
		s.Must(s.activeMachine.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.CreateSnapshot(ctx, top, "before", false)
			return err
		}))
		p.currentDraft().snapshots["before"] = NewMode
	}
	for _, step := range pick(s.rng, []func(){prepare, snapshot}, []func(){snapshot, prepare}) {
		step()
		s.pause()
	}

	before := s.markMoment()
	s.Logf("%s: %s put %v in place", name, how.name, next)
	next.saved = s.runProgram(func(m Mount) error { return how.run(m.As(annID), name) })
	p.save(next, swappedOut)
	after := s.markMoment()
	if s.rng.oneIn(2) {
		s.flipMode(p)
		s.pause()
	}

	target := pick(s.rng, p.path, path.Dir(p.path), top)
	s.restoreAt(annID, target, after, p)
	s.restoreAt(annID, target, before, p)

	mustCtl(s.activeMachine, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, top, []string{"before"}, false)
	})
}

// markMoment returns a time between two programs.
func (s *undoFixture) markMoment() time.Time {
	s.pause()
	return s.moments[len(s.moments)-1]
}

func (s *undoFixture) setMtime(p *trackedFile) {
	s.Logf("%s: touch", p.path)
	now := time.Now()
	s.touch(p, func(m Mount) error {
		return m.setattr(p.path, meta.SetAttr{Mask: meta.SetMtime, Mtime: meta.Time(now.UnixNano())})
	})
	p.currentDraft().stamp = cmp.Or(p.currentDraft().stamp, now)
}

func (s *undoFixture) setXattr(p *trackedFile) {
	s.Logf("%s: setfattr", p.path)
	s.touch(p, func(m Mount) error {
		return m.withInode(p.path, func(ino meta.Ino) error {
			defer m.d.attrs.drop(ino)
			op := meta.SetXattr{Name: "user.tag", Value: []byte("red")}
			return m.enterKernel().fs.Setxattr(m.ctx, m.caller(), ino, op)
		})
	})
}

// whileLinked gives a file a further name for the time of a call.
func (s *undoFixture) whileLinked(p *trackedFile, call func()) {
	link := "/link"
	if p.shared {
		link = teamCopies + "/link"
	}

	s.Logf("%s: ln", p.path)
	s.touch(p, func(m Mount) error { return m.Link(p.path, link) })
	call()
	s.touch(p, func(m Mount) error { return m.Unlink(link) })
	emptyTrash(s.activeMachine, link)
}

func (s *undoFixture) linkBriefly(p *trackedFile) { s.whileLinked(p, func() {}) }

// copyAfterChange changes the attributes of a file, and asks for a copy of the time before. That must have its bytes.
func (s *undoFixture) copyAfterChange(change func(*trackedFile)) {
	p := s.pickExistingFile()
	then := s.markMoment()
	change(p)
	s.pause()

	to := s.newName("/copies/copy")
	s.restore(p.owner, admin.VersionAsk{Path: admin.Path(p.path), At: then, To: admin.Path(to)})

	st, data := s.statAndRead(to)
	if st.Ino == 0 || !bytes.Equal(data, p.currentDraft().data) {
		s.reportMismatch("%s has %s, but %s had %v", to, describeBytes(data), p.path, p.currentDraft())
		return
	}
	s.checkReaders(p, to, data)
	s.runProgram(func(m Mount) error { return m.Unlink(to) })
	emptyTrash(s.activeMachine, to)
}
