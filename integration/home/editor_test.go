//go:build linux

package home

import (
	"slices"
	"time"
)

// folderEditor changes a folder: first its model, then the drive.
type folderEditor struct {
	*simulatedUser
	*folderModel
	drive   Mount
	machine *Machine
}

// fileChanges are the random changes to a folder. Each gets the name of an existing file.
var fileChanges = []func(e folderEditor, name string) error{
	folderEditor.create, folderEditor.create,
	folderEditor.overwrite, folderEditor.overwrite,
	folderEditor.remove, folderEditor.remove,
	folderEditor.truncate, folderEditor.chmod, folderEditor.link,
	folderEditor.rename, folderEditor.copy, folderEditor.restore,
}

func (e folderEditor) randomChange() error {
	if len(e.files) == 0 {
		return e.create("")
	}
	return pick(e.rng, fileChanges...)(e, pick(e.rng, e.files.names()...))
}

// confirm marks the changes so far as successful if err is nil. It returns err.
func (e folderEditor) confirm(err error) error {
	if err == nil && !e.drive.daemon.killed.Load() {
		mayBeEarly := e.writeBack || slices.Contains(e.createdBy, e.machine)
		if mayBeEarly && e.confirmed < len(e.earlierStates) {
			e.earlyChanges = append(e.earlyChanges, earlyChange{machine: e.machine, state: e.confirmed})
		}
		e.confirmed = len(e.earlierStates)
	}
	return err
}

func (e folderEditor) log(format string, args ...any) {
	e.Logf("    "+e.machine.Name+": "+format, args...)
}

// randomContent draws bytes for each way to store them: in the metadata, in the log, in one extent and in several.
// Large files end after a while, so that the smallest drive has room for everything.
func (e folderEditor) randomContent() []byte {
	size := 1 + e.rng.IntN(pick(e.rng, 256, 4*kiB, 4*kiB, 32*kiB, 200*kiB))
	if e.writtenBytes.Load() < 3*miB && e.rng.oneIn(20) {
		size = pick(e.rng, miB, miB, 4*miB) + size
	}
	e.writtenBytes.Add(int64(size))
	return e.rng.bytes(size)
}

func (e folderEditor) mkdir() error {
	e.log("mkdir %s", e.path)
	e.pushState()
	e.files = dirContents{}
	e.createdBy = []*Machine{e.machine}
	return e.drive.Mkdir(e.path)
}

// addFileToModel enters a file into the model, and returns its path.
func (e folderEditor) addFileToModel(data []byte) string {
	name := e.newName("f")
	e.pushState()[name] = fileModel{id: name, mode: NewFileMode, createdAt: time.Now()}
	e.update(name, func(f *fileModel) { f.data = data })
	return e.pathOf(name)
}

// writeAndMaybeSync returns a function that writes data to an open file, and sometimes syncs it.
func (e folderEditor) writeAndMaybeSync(data []byte, off int) func(File) error {
	return func(f File) error {
		if err := f.WriteAt(data, off); err != nil || !e.rng.oneIn(3) {
			return err
		}
		return f.Sync()
	}
}

func (e folderEditor) create(string) error { return e.createWith(e.randomContent()) }

func (e folderEditor) createWith(data []byte) error {
	path := e.addFileToModel(data)
	e.log("create %s with %d bytes", path, len(data))
	return e.drive.Create(path, e.writeAndMaybeSync(data, 0))
}

func (e folderEditor) overwrite(name string) error {
	data := e.randomContent()
	off := e.rng.IntN(len(e.files[name].data) + 100)
	e.log("write %d bytes at %d of %s", len(data), off, e.pathOf(name))
	e.update(name, func(f *fileModel) {
		f.data = resized(f.data, max(len(f.data), off+len(data)))
		copy(f.data[off:], data)
	})
	return e.drive.Edit(e.pathOf(name), e.writeAndMaybeSync(data, off))
}

func (e folderEditor) truncate(name string) error {
	size := e.rng.IntN(len(e.files[name].data) + 1000)
	e.log("truncate %s to %d", e.pathOf(name), size)
	e.update(name, func(f *fileModel) { f.data = resized(f.data, size) })
	return e.drive.Truncate(e.pathOf(name), size)
}

func resized(data []byte, size int) []byte {
	result := make([]byte, size)
	copy(result, data)
	return result
}

func (e folderEditor) chmod(name string) error {
	mode := 0o600 | e.rng.Uint32N(0o100)
	e.log("chmod %o %s", mode, e.pathOf(name))
	e.update(name, func(f *fileModel) { f.mode = mode })
	return e.drive.Chmod(e.pathOf(name), mode)
}

func (e folderEditor) link(name string) error {
	to := e.newName("f")
	f := e.files[name]
	e.log("link %s to %s", e.pathOf(name), to)
	e.pushState()[to] = f
	return e.drive.Link(e.pathOf(name), e.pathOf(to))
}

// rename gives a file a new name, or that of another file.
func (e folderEditor) rename(name string) error {
	to := pick(e.rng, e.files.names()...)
	f := e.files[name]
	if e.files[to].id == f.id {
		to = e.newName("f")
	}
	e.log("rename %s to %s", e.pathOf(name), to)
	e.movedTo.Store(e.pathOf(to), true)
	e.pushState()[to] = f
	delete(e.files, name)
	return e.drive.Rename(e.pathOf(name), e.pathOf(to), 0)
}

func (e folderEditor) copy(name string) error {
	to := e.addFileToModel(e.files[name].data)
	e.log("copy %s to %s", e.pathOf(name), to)
	return e.drive.CopyFile(e.pathOf(name), to)
}

func (e folderEditor) remove(name string) error {
	f := e.files[name]
	e.log("remove %s", e.pathOf(name))
	// the trash need not have bytes that were never stored
	if len(e.earlierStates) == 0 && e.files.linkCount(f.id) == 1 {
		retention := 8 * time.Minute // these times are those of docs/backup.md, with a margin for the clocks
		if time.Since(f.createdAt) > time.Hour {
			retention = 6 * 24 * time.Hour
		}
		e.removed = append(e.removed, trashedFile{f, name, time.Now().Add(retention)})
	}

	if !slices.Contains(e.createdBy, e.machine) {
		e.earlyChanges = append(e.earlyChanges, earlyChange{e.machine, len(e.earlierStates), name})
	}
	delete(e.pushState(), name)
	return e.drive.Unlink(e.pathOf(name))
}

func (e folderEditor) sync() error {
	for _, name := range e.files.names() {
		if err := e.drive.Open(e.pathOf(name), File.Sync); err != nil {
			return err
		}
	}
	return e.drive.SyncDir(e.path)
}
