package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

// compareNames compares the names and paths of all inodes with the model.
func (w *randomWorkload) compareNames(v *StateView) {
	w.t.Helper()
	want := map[Ino][]NameInDir{}
	for dir, f := range w.model.files {
		for name, ino := range f.names {
			want[ino] = append(want[ino], NameInDir{dir, name})
		}
	}

	allBacklinked, err := v.AllBacklinked()
	if err != nil {
		w.t.Fatal(err)
	}

	keys := 0
	for ino := range w.model.files {
		got, complete, err := v.Names(ino)
		if err != nil || complete != (len(got) == len(want[ino])) || (allBacklinked && !complete) {
			w.t.Fatalf("inode %d has the names %v (complete: %v, %v), want %v", ino, got, complete, err, want[ino])
		}
		for i, e := range got {
			if !slices.Contains(want[ino], e) || slices.Contains(got[:i], e) || w.machine.Level() < level.Safety {
				w.t.Fatalf("inode %d has the names %v, want %v", ino, got, want[ino])
			}
		}
		keys += len(got)
		if w.stat(ino).backlink != (backlink{}) {
			keys--
		}

		paths, err := v.Paths(ino)
		if err != nil || (paths[0] == "") != (len(want[ino]) == 0 && ino != Root) {
			w.t.Fatalf("inode %d with the names %v has the path %q (%v)", ino, want[ino], paths, err)
		}
		resolved := Root
		for name := range strings.FieldsFuncSeq(paths[0], func(r rune) bool { return r == '/' }) {
			resolved = w.model.files[resolved].names[name]
		}
		if paths[0] != "" && resolved != ino {
			w.t.Fatalf("inode %d has the path of %d: %q", ino, resolved, paths[0])
		}
	}
	if err := v.r.Scan(keyPrefix('b'), nil, func(_, _ []byte) bool { keys--; return true }); err != nil || keys != 0 {
		w.t.Fatalf("%d backlinks belong to no name (%v)", -keys, err)
	}
}

// The walk takes several ops, however large the inodes are. It finds names that move while it runs.
func TestOlderNamesGetBacklinks(t *testing.T) {
	d := newDrive(t, 1)
	earlyDir, lateDir := d.createDir(Root, "early"), d.createDir(Root, "late")
	want := map[Ino]string{}
	for i := range 500 {
		op := Create{Dir: lateDir, Name: fmt.Sprint(i), Type: Symlink, Target: strings.Repeat("x", TargetMax)}
		want[d.mustApply(op).Inode.Ino] = op.Name
	}

	file := d.mustApply(Create{Dir: lateDir, Name: "file", Type: File}).Inode.Ino
	for i := range DropMax {
		d.mustApply(Link{Ino: file, Dir: lateDir, Name: fmt.Sprint("link", i)})
	}
	before := d.stat(file)

	d.applyFact(state.RaiseFormatLevel{Level: level.Safety})
	if !d.mustApply(AddBacklinks{}).More {
		t.Fatal("one op did everything")
	}
	for _, name := range want {
		if strings.HasSuffix(name, "7") {
			d.mustApply(Rename{OldDir: lateDir, OldName: name, NewDir: earlyDir, NewName: name})
		}
	}
	for d.mustApply(AddBacklinks{}).More {
	}

	v := d.view()
	defer v.Close()
	if allBacklinked, err := v.AllBacklinked(); err != nil || !allBacklinked {
		t.Fatal(allBacklinked, err)
	}
	for ino, name := range want {
		dir := "/late/"
		if strings.HasSuffix(name, "7") {
			dir = "/early/"
		}
		if path, err := v.Path(ino); err != nil || path != dir+name {
			t.Fatalf("%q (%v), want %q", path, err, dir+name)
		}
	}

	if names, complete, err := v.Names(file); err != nil || !complete || len(names) != DropMax+1 {
		t.Fatalf("%d names, complete: %v, %v", len(names), complete, err)
	}
	after := d.stat(file)
	after.backlink = (backlink{})
	if after != before {
		t.Fatalf("%+v became %+v", before, after)
	}
}

func TestBacklinksDistinguishNamesWithOneHash(t *testing.T) {
	originalHash := hashName
	hashName = func(bool, string) uint64 { return 5 << 40 }
	defer func() { hashName = originalHash }()

	d := newDrive(t, 1)
	d.applyFact(state.RaiseFormatLevel{Level: level.Safety})
	a, b := d.createDir(Root, "a"), d.createDir(Root, "b")
	d.mustApply(Rename{OldDir: Root, OldName: "a", NewDir: Root, NewName: "c"})

	v := d.view()
	defer v.Close()
	if paths, err := v.Paths(a, b); err != nil || !slices.Equal(paths, []string{"/c", "/b"}) {
		t.Fatal(paths, err)
	}
}

// All names of a file may lie in the range of its truncated backlink, among those of other files.
func TestNamesFindsAllHardLinksInRangeOfTruncatedBacklink(t *testing.T) {
	names := []string{"abc", "Abc", "aBc", "ABC"} // they differ only in case, so they are adjacent
	for first := range names {
		d := newDrive(t, 1)
		d.applyFact(state.RaiseFormatLevel{Level: level.Safety})
		d.createFile("abC")
		ino := d.createFile(names[first])

		remaining := slices.Clone(names)
		for _, name := range slices.Delete(slices.Clone(names), first, first+1) {
			d.mustApply(Link{Ino: ino, Dir: Root, Name: name})
		}

		for ; len(remaining) > 0; remaining = remaining[1:] {
			v := d.view()
			got, complete, err := v.Names(ino)
			v.Close()
			if err != nil || !complete || slices.ContainsFunc(remaining, func(name string) bool {
				return !slices.Contains(got, NameInDir{Root, name})
			}) {
				t.Fatalf("the names are %v (complete: %v, %v), want %v", got, complete, err, remaining)
			}
			d.mustApply(Unlink{Dir: Root, Name: remaining[0]})
		}
	}
}
