//go:build linux

package home

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// dfsctl snapshot restore is an ordinary program that needs a real mount. These functions make its calls: they copy
// into a hidden stage, and move the copies into their places.

func copyWithMode(d Mount, from, to string) error {
	st, err := d.Stat(from)
	if err == nil {
		err = d.CopyFile(from, to)
	}
	if err != nil {
		return err
	}
	return d.Chmod(to, st.Mode)
}

// restore brings back a file of a snapshot, and sets the present version aside. Without one, it copies a file.
func (e folderEditor) restore(name string) error {
	snapshots := slices.DeleteFunc(slices.Sorted(maps.Keys(e.folderModel.snapshots)),
		func(s string) bool { return len(e.folderModel.snapshots[s]) == 0 })
	if len(snapshots) == 0 {
		return e.copy(name)
	}

	snapshot := pick(e.rng, snapshots...)
	stage := e.pathOf(e.newName(cluster.RestorePrefix))
	name = pick(e.rng, e.folderModel.snapshots[snapshot].names()...)
	e.log("snapshot restore %s %s", e.pathOf(name), snapshot)

	old := e.folderModel.snapshots[snapshot][name]
	old.id = stage
	old.createdAt = time.Now()
	e.forgetRemoved(name)
	e.createdBy = append(e.createdBy, e.machine)

	err := e.drive.Mkdir(stage)
	if err == nil {
		err = copyWithMode(e.drive, e.pathOf(".snapshots/"+snapshot+"/"+name), stage+"/"+name)
	}
	if err == nil {
		err = e.moveIntoPlace(stage+"/"+name, name, old)
	}
	if err != nil {
		return err
	}
	return e.drive.Rmdir(stage)
}

// moveIntoPlace gives a name to the file f, which is at stagedPath.
func (e folderEditor) moveIntoPlace(stagedPath, name string, f fileModel) error {
	present, taken := e.files[name]
	if !taken {
		e.pushState()[name] = f
		return e.drive.Rename(stagedPath, e.pathOf(name), meta.RenameNoReplace)
	}

	aside := e.newName("before-restore")
	e.movedTo.Store(e.pathOf(aside), true)
	e.pushState()[aside] = f
	if err := e.drive.Rename(stagedPath, e.pathOf(aside), meta.RenameNoReplace); err != nil {
		return err
	}

	e.pushState()
	e.files[name] = f
	e.files[aside] = present
	return e.drive.Rename(e.pathOf(aside), e.pathOf(name), meta.RenameExchange)
}

// forgetRemoved expects no file of that name from the trash any more, because its place is taken.
func (f *folderModel) forgetRemoved(name string) {
	hasName := func(t trashedFile) bool { return t.name == name }
	f.trash, f.removed = slices.DeleteFunc(f.trash, hasName), slices.DeleteFunc(f.removed, hasName)
}

// restoreDirFromSnapshot gives a directory the files of its snapshot, and moves the present ones to a new directory.
func restoreDirFromSnapshot(d Mount, dir, snapshot, stage, aside string) error {
	moveAll := func(from, to string) error {
		return forEachFile(d, from, func(p string, _ meta.Inode) error {
			return d.Rename(p, to+"/"+path.Base(p), meta.RenameNoReplace)
		})
	}

	copies := map[meta.Ino]string{}
	copyOne := func(p string, st meta.Inode) error {
		to := stage + "/" + path.Base(p)
		if first, linked := copies[st.Ino]; linked {
			return d.Link(first, to)
		}
		copies[st.Ino] = to
		return copyWithMode(d, p, to)
	}

	innerDir := dir + "/before-restore-dir"
	return cmp.Or(d.Mkdir(stage), forEachFile(d, dir+"/.snapshots/"+snapshot, copyOne), d.Mkdir(innerDir),
		moveAll(dir, innerDir), moveAll(stage, dir), d.Rmdir(stage), d.Rename(innerDir, aside, meta.RenameNoReplace))
}

// restoreFolderFromSnapshot damages a folder, and restores it from a snapshot after a crash. Then it removes the
// snapshot and the damaged files. That must not free the blocks that the restored files share with them.
func restoreFolderFromSnapshot(s *scenario) {
	f := s.fullestFolder()
	u := s.newGuest()
	name := s.newName("s")

	s.Must(u.takeNamedSnapshot(s.randomMember(), f, name))
	s.Must(u.editFolder(s.randomMember(), f, true, func(e folderEditor) error {
		return cmp.Or(e.overwrite(pick(e.rng, e.files.names()...)), e.randomChange(), e.randomChange())
	}))

	withOutage(crashMachine)(s)
	s.settleAndCheck()

	damaged := &folderModel{path: s.newName(f.path + ".before-restore-"), files: f.files}
	s.Must(u.editFolder(s.randomMember(), f, true, func(e folderEditor) error {
		e.log("snapshot restore %s %s", f.path, name)
		clear(e.pushState())
		for fileName, old := range f.snapshots[name] {
			old.id = name + "/" + old.id
			old.createdAt = time.Now()
			f.files[fileName] = old
			f.forgetRemoved(fileName)
		}
		return restoreDirFromSnapshot(e.drive, f.path, name, f.pathOf(s.newName(cluster.RestorePrefix)), damaged.path)
	}))

	s.Must(s.checkNotStale(s.randomMember(), damaged))
	s.discardDir(damaged.path)
	delete(f.snapshots, name)
	mustCtl(s.randomMember(), func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, f.path, []string{name}, false)
	})
	runNormalLoad(s)
}
