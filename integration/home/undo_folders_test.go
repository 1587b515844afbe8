//go:build linux

package home

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"dfs/cluster/admin"
)

// addNotice adds a paper in a folder that Bob may only read.
func (s *study) addNotice() {
	s.papers = append(s.papers, &paper{path: "/study/board/notice", owner: annID, readOnly: true})
	s.program(func(m Mount) error { return cmp.Or(m.As(annID).Mkdir("/study/board"), m.Chmod("/study/board", 0o755)) })
}

func (s *study) paperNamed(name string) *paper {
	return s.papers[slices.IndexFunc(s.papers, func(p *paper) bool { return path.Base(p.path) == name })]
}

// reachesTrash reports whether a user may read versions that no snapshot has.
func (p *paper) reachesTrash(uid uint32) bool { return !p.readOnly || uid == 0 || uid == p.owner }

// mayPublish reports whether the owner's restore may show these bytes to a user. Their own mode decides that.
func (p *paper) mayPublish(uid uint32, data []byte) bool {
	writable := *p
	writable.readOnly = false
	return writable.mayShowBytes(uid, data)
}

// modeOnPath returns a mode without the rights that the paper's folders deny now.
func (p *paper) modeOnPath(mode uint32) uint32 {
	if p.private {
		return mode & 0o700
	}
	return mode
}

// moveFolder gives the folder of p a new name in a directory.
func (s *study) moveFolder(p *paper, into string) {
	from, to := path.Dir(p.path), fmt.Sprint(into, "/folder", s.names.Add(1))
	s.Logf("mv %s %s", from, to)
	s.program(func(m Mount) error { return m.Rename(from, to, 0) })
	for _, q := range s.papers {
		if rest, below := strings.CutPrefix(q.path, from+"/"); below {
			q.path = path.Join(to, rest)
		}
	}
}

func (s *study) renameFolder() {
	p := s.paperNamed(pick(s.dice, "diary", "notice"))
	s.moveFolder(p, path.Dir(path.Dir(p.path)))
}

// hideOrPublish moves the notice's folder into Ann's private one, or out of it. Only a snapshot has its last text.
func (s *study) hideOrPublish() {
	p := s.paperNamed("notice")
	into := "/study"
	s.save(p, styles[0])
	s.pause()
	s.takeSnapshot()
	s.pause()
	s.save(p, styles[slices.IndexFunc(styles, func(how style) bool { return how.fate == changedInPlace })])
	p.private = !p.private
	if p.private {
		into = path.Dir(s.paperNamed("diary").path)
	}
	s.moveFolder(p, into)
	s.checkPapers()
}

// restoreAsReader lets Bob restore the notice and its folder, which must change nothing.
func (s *study) restoreAsReader() {
	p := s.paperNamed("notice")
	for _, at := range []string{p.path, path.Dir(p.path)} {
		if done := s.restore(bobID, admin.VersionAsk{Path: admin.Path(at), At: s.someMoment()}); done.Restored > 0 {
			s.mismatch("%s: a user who may only read has changed it", at)
		}
	}
}
