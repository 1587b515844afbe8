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

// This file has the steps of a study that change a paper's name or attributes, but write nothing.

// swap is a way in which NAME.new takes the place of NAME.
type swap struct {
	name   string
	folder bool // NAME is the folder of the paper
	run    func(m Mount, name string) error
}

var swaps = []swap{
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

// swapAndRestore swaps a paper or its folder after a snapshot, and returns to the times after and before the swap.
func (s *study) swapAndRestore(how swap) {
	top := s.newName("/web")
	p := &paper{path: top + "/site/index", owner: annID}
	name, prepared := p.path, p.path+".new"
	if how.folder {
		name, prepared = top+"/site", top+"/site.new/index"
	}

	others := s.papers
	s.papers = []*paper{p}
	defer func() { s.papers = others }()

	s.program(func(m Mount) error {
		return cmp.Or(m.Mkdir(top), m.Chmod(top, 0o777), m.As(annID).Mkdir(top+"/site"))
	})
	s.saveNote(p, firstSave)

	next := &draft{data: s.dice.bytes(3000), mode: NewMode}
	prepare := func() {
		s.program(func(m Mount) error {
			err := except(m.As(annID).Mkdir(path.Dir(prepared)), fault.Exist)
			return cmp.Or(err, m.As(annID).SaveFile(prepared, next.data))
		})
	}
	snapshot := func() {
		s.Must(s.desk.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.CreateSnapshot(ctx, top, "before", false)
			return err
		}))
		p.present().snapshots["before"] = NewMode
	}
	for _, step := range pick(s.dice, []func(){prepare, snapshot}, []func(){snapshot, prepare}) {
		step()
		s.pause()
	}

	before := s.moment()
	s.Logf("%s: %s put %v in place", name, how.name, next)
	next.saved = s.program(func(m Mount) error { return how.run(m.As(annID), name) })
	p.save(next, swappedOut)
	after := s.moment()
	if s.dice.oneIn(2) {
		s.flipMode(p)
		s.pause()
	}

	target := pick(s.dice, p.path, path.Dir(p.path), top)
	s.restoreAt(annID, target, after, p)
	s.restoreAt(annID, target, before, p)

	ask(s.desk, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, top, []string{"before"}, false)
	})
}

// moment returns a time between two programs.
func (s *study) moment() time.Time {
	s.pause()
	return s.moments[len(s.moments)-1]
}

func (s *study) setMtime(p *paper) {
	s.Logf("%s: touch", p.path)
	now := time.Now()
	s.touch(p, func(m Mount) error {
		return m.setattr(p.path, meta.SetAttr{Mask: meta.SetMtime, Mtime: meta.Time(now.UnixNano())})
	})
	p.present().stamp = cmp.Or(p.present().stamp, now)
}

func (s *study) setXattr(p *paper) {
	s.Logf("%s: setfattr", p.path)
	s.touch(p, func(m Mount) error {
		return m.withInode(p.path, func(ino meta.Ino) error {
			defer m.d.attrs.drop(ino)
			op := meta.SetXattr{Name: "user.tag", Value: []byte("red")}
			return m.enterKernel().fs.Setxattr(m.ctx, m.caller(), ino, op)
		})
	})
}

// whileLinked gives a paper a further name for the time of a call.
func (s *study) whileLinked(p *paper, call func()) {
	link := "/link"
	if p.shared {
		link = teamCopies + "/link"
	}

	s.Logf("%s: ln", p.path)
	s.touch(p, func(m Mount) error { return m.Link(p.path, link) })
	call()
	s.touch(p, func(m Mount) error { return m.Unlink(link) })
	emptyTrash(s.desk, link)
}

func (s *study) linkBriefly(p *paper) { s.whileLinked(p, func() {}) }

// copyAfterChange changes the attributes of a paper, and asks for a copy of the time before. That must have its bytes.
func (s *study) copyAfterChange(change func(*paper)) {
	p := s.existing()
	then := s.moment()
	change(p)
	s.pause()

	to := s.newName("/copies/copy")
	s.restore(p.owner, admin.VersionAsk{Path: admin.Path(p.path), At: then, To: admin.Path(to)})

	st, data := s.look(to)
	if st.Ino == 0 || !bytes.Equal(data, p.present().data) {
		s.mismatch("%s has %s, but %s had %v", to, sketch(data), p.path, p.present())
		return
	}
	s.checkReaders(p, to, data)
	s.program(func(m Mount) error { return m.Unlink(to) })
	emptyTrash(s.desk, to)
}
