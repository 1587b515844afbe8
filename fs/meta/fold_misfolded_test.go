package meta

import (
	"slices"
	"strings"
	"testing"

	"dfs/net/fault"
)

const strayName = "Po\ufb06.pdf"

// asGo127 runs fn with the keys of a release 0.7.0 that was built with Go 1.27.
func asGo127(fn func()) {
	was := hashName
	defer func() { hashName = was }()
	hashName = func(_ bool, name string) uint64 {
		return hashFolded(strings.ReplaceAll(FoldCase(name), "\ufb06", "\ufb05"), name)
	}
	fn()
}

// shows checks that look-ups and a listing agree on the inode of a name. 0 means that the name is absent.
func (d *drive) shows(dir Ino, name string, want Ino) {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	exact, err := v.Child(dir, name)
	folded, _ := d.folded(dir, strings.Replace(name, "P", "p", 1))
	if err != nil || LiveIno(exact) != want || LiveIno(folded) != want {
		d.t.Fatalf("%s is inode %d (%v), and %d without case; want %d", name, exact, err, folded, want)
	}

	var listed []Ino
	for after := DirCursor(0); ; {
		page, err := v.ListBare(dir, after, 1)
		if err != nil {
			d.t.Fatal(err)
		}
		if len(page) == 0 {
			break
		}
		after = page[0].Cursor
		if page[0].Name == name {
			listed = append(listed, LiveIno(page[0].Inode.Ino))
		}
	}
	if (want != 0 || listed != nil) && !slices.Equal(listed, []Ino{want}) {
		d.t.Fatalf("%s is listed as %v, want %d", name, listed, want)
	}
}

// Peers may have one name under either key, so both must give the same results.
func TestNamesOfBothCompilersStayReachable(t *testing.T) {
	changes := map[string]func(d *drive, dir, file Ino){
		"create": func(d *drive, dir, _ Ino) { d.refuse(fault.Exist, Create{Dir: dir, Name: strayName, Type: File}) },
		"remove and restore": func(d *drive, dir, file Ino) {
			d.do(Unlink{Dir: dir, Name: strayName})
			d.shows(dir, strayName, 0)
			d.do(RestoreFromTrash{Names: []RestoreTarget{{d.trashed()[0].Key, NameInDir{dir, strayName}}}})
			d.shows(dir, strayName, file)
		},
		"rename": func(d *drive, dir, file Ino) {
			d.do(Rename{OldDir: dir, OldName: strayName, NewDir: Root, NewName: strayName})
			d.shows(dir, strayName, 0)
			d.shows(Root, strayName, file)
		},
		"replace": func(d *drive, dir, _ Ino) {
			next := d.fileIn(dir, "next")
			d.do(Rename{OldDir: dir, OldName: "next", NewDir: dir, NewName: strayName})
			d.shows(dir, strayName, next)
		},
	}
	for compiler, as := range map[string]func(func()){"1.26": func(fn func()) { fn() }, "1.27": asGo127} {
		for name, change := range changes {
			t.Run(compiler+" "+name, func(t *testing.T) {
				d := newTrashDrive(t)
				dir := d.dir(Root, "dir")
				var file Ino
				var s Snapshot
				as(func() {
					file = d.filled(dir, strayName, 1)
					s = d.snapshot(dir, strayName)
				})

				d.shows(dir, strayName, file)
				change(d, dir, file)
				d.prune()
				d.shows(s.Root(), strayName, file)
				d.shows(snapshotDirSlot.inoOf(dir), strayName, dir)
			})
		}
	}
}

func TestNameThatWasStoredTwice(t *testing.T) {
	d := newTrashDrive(t)
	for _, prefix := range strings.Split("abcdefgh", "") { // so that either entry comes first
		name := prefix + strayName
		first := d.file(name)
		var second Ino
		asGo127(func() { second = d.file(name) })
		d.shows(Root, name, second)
		d.shows(d.snapshot(Root, prefix).Root(), name, second)
		d.do(Rename{OldDir: Root, OldName: name, NewDir: Root, NewName: prefix})
		d.shows(Root, prefix, second)
		d.shows(Root, name, first)
	}
}
