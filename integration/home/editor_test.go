//go:build linux

package home

import (
	"slices"
	"time"
)

// editor changes a folder: first its model, then the drive.
type editor struct {
	*person
	*folder
	drive Mount
	on    *Machine
}

// changes get the name of a file that exists.
var changes = []func(e editor, name string) error{
	editor.create, editor.create, editor.overwrite, editor.overwrite, editor.remove, editor.remove,
	editor.truncate, editor.chmod, editor.link, editor.rename, editor.copy, editor.restore,
}

func (e editor) change() error {
	if len(e.files) == 0 {
		return e.create("")
	}
	return pick(e.dice, changes...)(e, pick(e.dice, e.files.names()...))
}

// confirm notes that the program has seen its changes succeed, unless there is an error, which it returns.
func (e editor) confirm(err error) error {
	if err == nil && !e.drive.d.killed.Load() {
		if slices.Contains(e.newFor, e.on) && e.confirmed < len(e.earlier) {
			e.early = append(e.early, earlyChange{by: e.on, state: e.confirmed})
		}
		e.confirmed = len(e.earlier)
	}
	return err
}

func (e editor) log(format string, args ...any) { e.Logf("    "+e.on.Name+": "+format, args...) }

// content draws bytes for each way to store them: in the metadata, in the log, in one extent and in several. Large
// files end after a while, so that the smallest drive has room for everything.
func (e editor) content() []byte {
	size := 1 + e.dice.IntN(pick(e.dice, 256, 4*kiB, 4*kiB, 32*kiB, 200*kiB))
	if e.written.Load() < 3*miB && e.dice.oneIn(20) {
		size = pick(e.dice, miB, miB, 4*miB) + size
	}
	e.written.Add(int64(size))
	return e.dice.bytes(size)
}

func (e editor) mkdir() error {
	e.log("mkdir %s", e.path)
	e.next()
	e.files = files{}
	e.newFor = []*Machine{e.on}
	return e.drive.Mkdir(e.path)
}

// newFile enters a file into the model, and returns its path.
func (e editor) newFile(data []byte) string {
	name := e.newName("f")
	e.next()[name] = file{id: name, mode: NewMode, born: time.Now()}
	e.update(name, func(f *file) { f.data = data })
	return e.at(name)
}

// writer returns the use of an open file that writes data, and sometimes syncs before the close.
func (e editor) writer(data []byte, off int) func(File) error {
	return func(f File) error {
		if err := f.WriteAt(data, off); err != nil || !e.dice.oneIn(3) {
			return err
		}
		return f.Sync()
	}
}

func (e editor) create(string) error { return e.createWith(e.content()) }

func (e editor) createWith(data []byte) error {
	path := e.newFile(data)
	e.log("create %s with %d bytes", path, len(data))
	return e.drive.Create(path, e.writer(data, 0))
}

func (e editor) overwrite(name string) error {
	data := e.content()
	off := e.dice.IntN(len(e.files[name].data) + 100)
	e.log("write %d bytes at %d of %s", len(data), off, e.at(name))
	e.update(name, func(f *file) {
		f.data = resized(f.data, max(len(f.data), off+len(data)))
		copy(f.data[off:], data)
	})
	return e.drive.Edit(e.at(name), e.writer(data, off))
}

func (e editor) truncate(name string) error {
	size := e.dice.IntN(len(e.files[name].data) + 1000)
	e.log("truncate %s to %d", e.at(name), size)
	e.update(name, func(f *file) { f.data = resized(f.data, size) })
	return e.drive.Truncate(e.at(name), size)
}

func resized(data []byte, size int) []byte {
	other := make([]byte, size)
	copy(other, data)
	return other
}

func (e editor) chmod(name string) error {
	mode := 0o600 | e.dice.Uint32N(0o100)
	e.log("chmod %o %s", mode, e.at(name))
	e.update(name, func(f *file) { f.mode = mode })
	return e.drive.Chmod(e.at(name), mode)
}

func (e editor) link(name string) error {
	to := e.newName("f")
	f := e.files[name]
	e.log("link %s to %s", e.at(name), to)
	e.next()[to] = f
	return e.drive.Link(e.at(name), e.at(to))
}

// rename gives a file a new name, or that of another file.
func (e editor) rename(name string) error {
	to := pick(e.dice, e.files.names()...)
	f := e.files[name]
	if e.files[to].id == f.id {
		to = e.newName("f")
	}
	e.log("rename %s to %s", e.at(name), to)
	e.movedTo.Store(e.at(to), true)
	e.next()[to] = f
	delete(e.files, name)
	return e.drive.Rename(e.at(name), e.at(to), 0)
}

func (e editor) copy(name string) error {
	to := e.newFile(e.files[name].data)
	e.log("copy %s to %s", e.at(name), to)
	return e.drive.CopyFile(e.at(name), to)
}

func (e editor) remove(name string) error {
	f := e.files[name]
	e.log("remove %s", e.at(name))
	if len(e.earlier) == 0 && e.files.links(f.id) == 1 { // the trash need not have bytes that were never stored
		keep := 8 * time.Minute // these times are those of docs/backup.md, with a margin for the clocks
		if time.Since(f.born) > time.Hour {
			keep = 6 * 24 * time.Hour
		}
		e.removed = append(e.removed, trashed{f, name, time.Now().Add(keep)})
	}
	if !slices.Contains(e.newFor, e.on) {
		e.early = append(e.early, earlyChange{e.on, len(e.earlier), name})
	}
	delete(e.next(), name)
	return e.drive.Unlink(e.at(name))
}

func (e editor) sync() error {
	for _, name := range e.files.names() {
		if err := e.drive.Open(e.at(name), File.Sync); err != nil {
			return err
		}
	}
	return e.drive.SyncDir(e.path)
}
