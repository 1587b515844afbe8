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

// addReadOnlyFolder adds a file in a folder that Bob may only read.
func (s *undoFixture) addReadOnlyFolder() {
	s.trackedFiles = append(s.trackedFiles, &trackedFile{path: "/study/board/notice", owner: annID, readOnly: true})
	s.runProgram(func(m Mount) error {
		return cmp.Or(m.As(annID).Mkdir("/study/board"), m.Chmod("/study/board", 0o755))
	})
}

func (s *undoFixture) fileNamed(name string) *trackedFile {
	return s.trackedFiles[slices.IndexFunc(s.trackedFiles, func(p *trackedFile) bool {
		return path.Base(p.path) == name
	})]
}

// reachesTrash reports whether a user may read versions that no snapshot has.
func (p *trackedFile) reachesTrash(uid uint32) bool { return !p.readOnly || uid == 0 || uid == p.owner }

// mayPublish reports whether the owner's restore may show these bytes to a user. Their own mode decides that.
func (p *trackedFile) mayPublish(uid uint32, data []byte) bool {
	writable := *p
	writable.readOnly = false
	return writable.mayShowBytes(uid, data)
}

// modeOnPath returns a mode without the rights that the file's folders deny now.
func (p *trackedFile) modeOnPath(mode uint32) uint32 {
	if p.private {
		return mode & 0o700
	}
	return mode
}

// moveFolder gives the folder of p a new name in a directory.
func (s *undoFixture) moveFolder(p *trackedFile, into string) {
	from, to := path.Dir(p.path), fmt.Sprint(into, "/folder", s.nameCounter.Add(1))
	s.Logf("mv %s %s", from, to)
	s.runProgram(func(m Mount) error { return m.Rename(from, to, 0) })
	for _, q := range s.trackedFiles {
		if rest, below := strings.CutPrefix(q.path, from+"/"); below {
			q.path = path.Join(to, rest)
		}
	}
}

func (s *undoFixture) renameFolder() {
	p := s.fileNamed(pick(s.rng, "diary", "notice"))
	s.moveFolder(p, path.Dir(path.Dir(p.path)))
}

// hideOrPublish moves the notice's folder into Ann's private one, or out of it. Only a snapshot has its last text.
func (s *undoFixture) hideOrPublish() {
	p := s.fileNamed("notice")
	into := "/study"
	s.save(p, saveStyles[0])
	s.pause()
	s.takeSnapshot()
	s.pause()
	s.save(p, saveStyles[slices.IndexFunc(saveStyles, func(how saveStyle) bool { return how.fate == changedInPlace })])

	p.private = !p.private
	if p.private {
		into = path.Dir(s.fileNamed("diary").path)
	}
	s.moveFolder(p, into)

	s.checkTrackedFiles()
}

// restoreAsReader lets Bob restore the notice and its folder, which must change nothing.
func (s *undoFixture) restoreAsReader() {
	p := s.fileNamed("notice")
	for _, at := range []string{p.path, path.Dir(p.path)} {
		if done := s.restore(bobID, admin.VersionAsk{Path: admin.Path(at), At: s.randomMoment()}); done.Restored > 0 {
			s.reportMismatch("%s: a user who may only read has changed it", at)
		}
	}
}
