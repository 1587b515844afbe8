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
func (u *undoFixture) addReadOnlyFolder() {
	u.trackedFiles = append(u.trackedFiles, &trackedFile{path: "/study/board/notice", owner: annID, readOnly: true})
	u.runProgram(func(m Mount) error {
		return cmp.Or(m.AsUser(annID).Mkdir("/study/board"), m.Chmod("/study/board", 0o755))
	})
}

func (u *undoFixture) fileNamed(name string) *trackedFile {
	return u.trackedFiles[slices.IndexFunc(u.trackedFiles, func(f *trackedFile) bool {
		return path.Base(f.path) == name
	})]
}

// reachesTrash reports whether a user may read versions that no snapshot has.
func (f *trackedFile) reachesTrash(uid uint32) bool { return !f.readOnly || uid == 0 || uid == f.owner }

// mayPublish reports whether the owner's restore may show these bytes to a user. Their own mode decides that.
func (f *trackedFile) mayPublish(uid uint32, data []byte) bool {
	writable := *f
	writable.readOnly = false
	return writable.mayShowBytes(uid, data)
}

// modeOnPath returns a mode without the rights that the file's folders deny now.
func (f *trackedFile) modeOnPath(mode uint32) uint32 {
	if f.private {
		return mode & 0o700
	}
	return mode
}

// moveFolder gives the folder of a file a new name in a directory.
func (u *undoFixture) moveFolder(f *trackedFile, into string) {
	from, to := path.Dir(f.path), fmt.Sprint(into, "/folder", u.nameCounter.Add(1))
	u.Logf("mv %s %s", from, to)
	u.runProgram(func(m Mount) error { return m.Rename(from, to, 0) })
	for _, other := range u.trackedFiles {
		if rest, isBelow := strings.CutPrefix(other.path, from+"/"); isBelow {
			other.path = path.Join(to, rest)
		}
	}
}

func (u *undoFixture) renameFolder() {
	f := u.fileNamed(pick(u.rng, "diary", "notice"))
	u.moveFolder(f, path.Dir(path.Dir(f.path)))
}

// hideOrPublish moves the notice's folder into Ann's private one, or out of it. Only a snapshot has its last text.
func (u *undoFixture) hideOrPublish() {
	f := u.fileNamed("notice")
	into := "/study"
	u.save(f, saveStyles[0])
	u.pause()
	u.takeSnapshot()
	u.pause()
	u.save(f, saveStyles[slices.IndexFunc(saveStyles, func(style saveStyle) bool {
		return style.endKind == changedInPlace
	})])

	f.private = !f.private
	if f.private {
		into = path.Dir(u.fileNamed("diary").path)
	}
	u.moveFolder(f, into)

	u.checkTrackedFiles()
}

// restoreAsReader lets Bob restore the notice and its folder, which must change nothing.
func (u *undoFixture) restoreAsReader() {
	f := u.fileNamed("notice")
	for _, target := range []string{f.path, path.Dir(f.path)} {
		if result := u.restore(bobID,
			admin.VersionAsk{Path: admin.Path(target), At: u.randomMoment()}); result.Restored > 0 {
			u.reportMismatch("%s: a user who may only read has changed it", target)
		}
	}
}
