//go:build linux

package home

import (
	"cmp"
	"path"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// saveOperation is one save of a file. next has random bytes, and a style that saves others corrects it.
type saveOperation struct {
	Mount
	*trackedFile
	next  *contentDraft
	other *trackedFile // exists too
}

// saveStyle is the way in which a program saves a file that exists.
type saveStyle struct {
	name    string
	endKind draftEnd
	save    func(saveOperation) error
}

var saveStyles = []saveStyle{
	{">", truncated, saveOperation.redirect},
	{"> and fsync", truncated, func(s saveOperation) error {
		return s.overwrite(s.path, func(f File) error { return cmp.Or(s.write(f), f.Sync()) })
	}},
	{"truncate, then write", truncated, func(s saveOperation) error {
		return cmp.Or(s.Truncate(s.path, 0), s.Edit(s.path, s.write))
	}},
	{": >", truncated, func(s saveOperation) error {
		s.next.data = nil
		return s.redirect()
	}},
	{"cp -p", truncated, func(s saveOperation) error {
		s.next.explicitMtime = time.Now().Add(-1000 * time.Hour)
		stamp := meta.SetAttr{Mask: meta.SetMtime, Mtime: meta.Time(s.next.explicitMtime.UnixNano())}
		return cmp.Or(s.redirect(), s.setattr(s.path, stamp))
	}},
	{"cp within the drive", truncated, func(s saveOperation) error {
		if s.other == s.trackedFile {
			return s.redirect()
		}
		s.next.data = s.other.currentDraft().data
		return s.Open(s.other.path, func(from File) error {
			return s.overwrite(s.path, func(f File) error { return f.CopyFrom(from) })
		})
	}},
	sedInPlace,
	{"vim", renamedOver, func(s saveOperation) error {
		return cmp.Or(s.Rename(s.path, s.path+"~", 0), s.create(s.path), s.Unlink(s.path+"~"))
	}},
	blenderStyle,
	{"sed -i.bak", movedAside, saveOperation.moveAside},
	{">>", changedInPlace, func(s saveOperation) error { return s.patch(len(s.currentDraft().data)) }},
	{"dd conv=notrunc", changedInPlace, func(s saveOperation) error { return s.patch(len(s.currentDraft().data) / 3) }},
	tagEditorStyle,
}

var sedInPlace = saveStyle{"sed -i", renamedOver, func(s saveOperation) error {
	temporary := path.Dir(s.path) + "/sedAb12Cd"
	return cmp.Or(s.create(temporary), s.Rename(temporary, s.path, 0))
}}

// tagEditorStyle writes in place, and sets the mtime back to its value before the write.
var tagEditorStyle = saveStyle{"a tag editor", changedInPlace, func(s saveOperation) error {
	before, err := s.Stat(s.path)
	if err != nil {
		return err
	}

	s.next.explicitMtime = time.Unix(0, int64(before.Mtime))
	stamp := meta.SetAttr{Mask: meta.SetMtime, Mtime: before.Mtime}
	return cmp.Or(s.patch(0), s.setattr(s.path, stamp))
}}

var firstSave = saveStyle{name: "create", save: func(s saveOperation) error { return s.create(s.path) }}

func (m Mount) overwrite(p string, use func(File) error) error {
	return m.open(p, vfs.OpenMode{Write: true, Trunc: true}, use)
}

func (op saveOperation) write(f File) error { return f.WriteAt(op.next.data, 0) }
func (op saveOperation) redirect() error    { return op.overwrite(op.path, op.write) }

func (op saveOperation) create(p string) error {
	return op.Create(p, func(f File) error { return cmp.Or(op.Chmod(p, op.next.mode), op.write(f)) })
}

func (op saveOperation) patch(off int) error {
	old := op.currentDraft().data
	part := op.next.data[:min(len(op.next.data), 5000)]
	op.next.data = slices.Concat(old[:off], part, old[min(len(old), off+len(part)):])
	return op.Edit(op.path, func(f File) error { return f.WriteAt(part, off) })
}
