package meta

import (
	"slices"
	"strings"
	"testing"

	"dfs/net/fault"
)

const misfoldedName = "Po\ufb06.pdf"

// withGo127Folding runs fn with the keys of a release 0.7.0 that was built with Go 1.27.
func withGo127Folding(fn func()) {
	originalHash := hashName
	defer func() { hashName = originalHash }()
	hashName = func(_ bool, name string) uint64 {
		return hashFolded(strings.ReplaceAll(FoldCase(name), "\ufb06", "\ufb05"), name)
	}
	fn()
}

// requireNameResolves checks that look-ups and a listing agree on the inode of a name. 0 means that the name is absent.
func (d *driveFixture) requireNameResolves(dir Ino, name string, want Ino) {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	exact, err := v.Child(dir, name)
	folded, _ := d.lookupFold(dir, strings.Replace(name, "P", "p", 1))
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
func TestNamesFoldedByEitherGoVersionStayReachable(t *testing.T) {
	changes := map[string]func(d *driveFixture, dir, file Ino){
		"create": func(d *driveFixture, dir, _ Ino) {
			d.requireRefused(fault.Exist, Create{Dir: dir, Name: misfoldedName, Type: File})
		},
		"remove and restore": func(d *driveFixture, dir, file Ino) {
			d.mustApply(Unlink{Dir: dir, Name: misfoldedName})
			d.requireNameResolves(dir, misfoldedName, 0)
			d.mustApply(RestoreFromTrash{
				Names: []RestoreTarget{{d.trashEntries()[0].Key, NameInDir{dir, misfoldedName}}},
			})
			d.requireNameResolves(dir, misfoldedName, file)
		},
		"rename": func(d *driveFixture, dir, file Ino) {
			d.mustApply(Rename{OldDir: dir, OldName: misfoldedName, NewDir: Root, NewName: misfoldedName})
			d.requireNameResolves(dir, misfoldedName, 0)
			d.requireNameResolves(Root, misfoldedName, file)
		},
		"replace": func(d *driveFixture, dir, _ Ino) {
			next := d.createFileIn(dir, "next")
			d.mustApply(Rename{OldDir: dir, OldName: "next", NewDir: dir, NewName: misfoldedName})
			d.requireNameResolves(dir, misfoldedName, next)
		},
	}
	for compiler, withFolding := range map[string]func(func()){
		"1.26": func(fn func()) { fn() },
		"1.27": withGo127Folding,
	} {
		for name, change := range changes {
			t.Run(compiler+" "+name, func(t *testing.T) {
				d := newTrashDrive(t)
				dir := d.createDir(Root, "dir")
				var file Ino
				var s Snapshot
				withFolding(func() {
					file = d.createFilledFile(dir, misfoldedName, 1)
					s = d.takeSnapshot(dir, misfoldedName)
				})

				d.requireNameResolves(dir, misfoldedName, file)
				change(d, dir, file)
				d.prune()
				d.requireNameResolves(s.Root(), misfoldedName, file)
				d.requireNameResolves(snapshotDirSlot.inoOf(dir), misfoldedName, dir)
			})
		}
	}
}

func TestNameStoredUnderBothFoldsShowsOneEntryAtATime(t *testing.T) {
	d := newTrashDrive(t)
	for _, prefix := range strings.Split("abcdefgh", "") { // so that either entry comes first
		name := prefix + misfoldedName
		first := d.createFile(name)
		var second Ino
		withGo127Folding(func() { second = d.createFile(name) })
		d.requireNameResolves(Root, name, second)
		d.requireNameResolves(d.takeSnapshot(Root, prefix).Root(), name, second)
		d.mustApply(Rename{OldDir: Root, OldName: name, NewDir: Root, NewName: prefix})
		d.requireNameResolves(Root, prefix, second)
		d.requireNameResolves(Root, name, first)
	}
}
