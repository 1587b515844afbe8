package meta

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/net/fault"
)

// newRenameDrive is the drive for the table of renames:
//
//	f, g     files
//	h        another name of f
//	d/       with d/x (a file) and d/sub/
//	e/       empty
func newRenameDrive(t *testing.T) (*driveFixture, map[string]Ino) {
	d := newDrive(t, 1)
	inos := map[string]Ino{"f": d.createFile("f"), "g": d.createFile("g")}
	d.mustApply(Link{Ino: inos["f"], Dir: Root, Name: "h", Time: 2})
	inos["h"] = inos["f"]
	inos["d"] = d.createDir(Root, "d")
	inos["d/x"] = d.mustApply(Create{Dir: inos["d"], Name: "x", Type: File, Time: 2}).Inode.Ino
	inos["d/sub"] = d.createDir(inos["d"], "sub")
	inos["e"] = d.createDir(Root, "e")
	return d, inos
}

// TestRenameFollowsRenameat2Semantics checks rename(2) and renameat2(2) case by case.
func TestRenameFollowsRenameat2Semantics(t *testing.T) {
	const noReplace, swap = RenameNoReplace, RenameExchange
	for _, tc := range []struct {
		old, new string
		flags    uint32
		want     fault.Kind // 0 if it succeeds
		after    string     // paths after the rename, each with its previous path
	}{
		{"f", "new", 0, 0, "new=f -f"},
		{"f", "g", 0, 0, "g=f -f"},
		{"f", "h", 0, 0, "f=f h=f"},
		{"f", "f", 0, 0, "f=f"},
		{"f", "e", 0, fault.IsDir, ""},
		{"f", "d/x", 0, 0, "d/x=f -f"},
		{"f", "e/y", 0, 0, "e/y=f -f"},
		{"nope", "g", 0, fault.NotExist, ""},
		{"nope", "nope", 0, fault.NotExist, ""},
		{"d", "g", 0, fault.NotDir, ""},
		{"d", "e", 0, 0, "e=d e/x=d/x -d"},
		{"e", "d", 0, fault.NotEmpty, ""},
		{"e", "d/sub", 0, 0, "d/sub=e -e"},
		{"d", "d/sub", 0, fault.Loop, ""},
		{"d", "d/sub/y", 0, fault.Loop, ""},
		{"d", "d/y", 0, fault.Loop, ""},
		{"d/sub", "d", 0, fault.NotEmpty, ""},
		{"d", "d", 0, 0, "d=d"},
		{"f", "g", noReplace, fault.Exist, ""},
		{"f", "h", noReplace, fault.Exist, ""},
		{"f", "new", noReplace, 0, "new=f -f"},
		{"f", "g", swap, 0, "f=g g=f"},
		{"f", "h", swap, 0, "f=f h=f"},
		{"f", "d", swap, 0, "f=d f/x=d/x d=f"},
		{"f", "d/x", swap, 0, "f=d/x d/x=f"},
		{"f", "d/sub", swap, 0, "f=d/sub d/sub=f"},
		{"f", "new", swap, fault.NotExist, ""},
		{"d", "d/sub", swap, fault.Loop, ""},
		{"d/sub", "d", swap, fault.Loop, ""},
		{"d/sub", "e", swap, 0, "e=d/sub d/sub=e"},
		{"f", "g", noReplace | swap, fault.Invalid, ""},
		{"f", "g", 8, fault.Invalid, ""},
		{"f", strings.Repeat("n", 256), 0, fault.NameTooLong, ""},
		{"f", "g/y", 0, fault.NotDir, ""},
	} {
		t.Run(fmt.Sprintf("%.8s to %.8s %d", tc.old, tc.new, tc.flags), func(t *testing.T) {
			d, inoBefore := newRenameDrive(t)
			oldDir, oldName := splitPath(inoBefore, tc.old)
			newDir, newName := splitPath(inoBefore, tc.new)
			op := Rename{OldDir: oldDir, OldName: oldName, NewDir: newDir, NewName: newName, Flags: tc.flags, Time: 9}
			if tc.want != 0 {
				d.requireRefused(tc.want, op)
				return
			}

			d.mustApply(op)
			for _, expectation := range strings.Fields(tc.after) {
				path, oldPath, wantExists := strings.Cut(expectation, "=")
				got, err := d.lookupPath(strings.TrimPrefix(path, "-"))
				if wantExists && (err != nil || got.Ino != inoBefore[oldPath]) {
					t.Errorf("%s is %d (%v), want %s", path, got.Ino, err, oldPath)
				}
				if !wantExists && !errors.Is(err, fault.NotExist) {
					t.Errorf("%s is still there", path)
				}
			}
		})
	}
}

func splitPath(inos map[string]Ino, path string) (Ino, string) {
	if dir, name, ok := strings.Cut(path, "/"); ok {
		if dir2, name2, ok := strings.Cut(name, "/"); ok {
			return inos[dir+"/"+dir2], name2
		}
		return inos[dir], name
	}
	return Root, path
}

func (d *driveFixture) lookupPath(path string) (Inode, error) {
	v := d.view()
	defer v.Close()
	n, err := v.Stat(Root)
	for name := range strings.SplitSeq(path, "/") {
		if err == nil {
			n, err = v.Lookup(n.Ino, name)
		}
	}
	return n, err
}

func TestInvalidNamespaceOpsAreRefused(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	for name, kind := range map[string]fault.Kind{
		"":                       fault.Invalid,
		".":                      fault.Invalid,
		"..":                     fault.Invalid,
		"a/b":                    fault.Invalid,
		"a\x00":                  fault.Invalid,
		strings.Repeat("x", 256): fault.NameTooLong,
		"f":                      fault.Exist,
	} {
		d.requireRefused(kind, Create{Dir: Root, Name: name, Type: File})
		d.requireRefused(kind, Link{Ino: f, Dir: Root, Name: name})
	}

	d.mustApply(Create{Dir: Root, Name: strings.Repeat("x", 255), Type: File})
	d.mustApply(Create{Dir: Root, Name: "s", Type: Symlink, Target: strings.Repeat("t", TargetMax)})
	d.requireRefused(fault.NameTooLong,
		Create{Dir: Root, Name: "s2", Type: Symlink, Target: strings.Repeat("t", TargetMax+1)})
	d.requireRefused(fault.Invalid, Create{Dir: Root, Name: "s2", Type: Symlink})
	d.requireRefused(fault.Invalid, Create{Dir: Root, Name: "s2", Type: 99})
	d.requireRefused(fault.NotDir, Create{Dir: f, Name: "a", Type: File})
	d.requireRefused(fault.NotExist, Create{Dir: 77, Name: "a", Type: File})

	e := d.createDir(Root, "e")
	d.requireRefused(fault.IsDir, Link{Ino: e, Dir: Root, Name: "e2"})
	d.requireRefused(fault.IsDir, Unlink{Dir: Root, Name: "e"})
	d.requireRefused(fault.NotDir, Rmdir{Dir: Root, Name: "f"})
	d.mustApply(Rmdir{Dir: Root, Name: "e"})
	d.requireRefused(fault.NotExist, Create{Dir: e, Name: "a", Type: File})
	d.requireRefused(fault.Exist, FormatDrive{})
}

func TestNewFilesInheritFromTheirDirectory(t *testing.T) {
	d := newDrive(t, 1)
	shared := d.mustApply(Create{Dir: Root, Name: "shared", Type: Dir, Mode: 0o2775, GID: 50}).Inode.Ino
	f := d.mustApply(Create{Dir: shared, Name: "f", Type: File, Mode: 0o664, GID: 7}).Inode
	s := d.mustApply(Create{Dir: shared, Name: "s", Type: Dir, Mode: 0o755, GID: 7}).Inode
	if f.GID != 50 || f.Mode != 0o664 || s.GID != 50 || s.Mode != 0o2755 {
		t.Fatalf("%+v\n%+v", f, s)
	}

	layout := f.Layout
	layout.Copies = 3
	d.mustApply(SetAttr{Ino: shared, Mask: SetLayout, Layout: layout})
	if g := d.mustApply(Create{Dir: shared, Name: "g", Type: File}).Inode; g.Layout != layout {
		t.Fatalf("%+v", g.Layout)
	}
}

// A directory's mtime increases with every change of its names, whatever the clocks show.
func TestDirectoryMtimeStrictlyIncreases(t *testing.T) {
	d := newDrive(t, 1)
	a := d.createDir(Root, "a")
	last := d.stat(a).Mtime

	requireLaterMtime := func(what string) {
		t.Helper()
		if now := d.stat(a).Mtime; now <= last {
			t.Fatalf("%s: %d after %d", what, now, last)
		} else {
			last = now
		}
	}

	f := d.mustApply(Create{Dir: a, Name: "f", Type: File, Time: 100}).Inode.Ino
	requireLaterMtime("create")
	d.mustApply(Link{Ino: f, Dir: a, Name: "g", Time: 50})
	requireLaterMtime("link at an earlier time")
	d.mustApply(Rename{OldDir: a, OldName: "g", NewDir: a, NewName: "h"})
	requireLaterMtime("rename")
	d.mustApply(Unlink{Dir: a, Name: "h"})
	requireLaterMtime("unlink")
	d.mustApply(Create{Dir: a, Name: "s", Type: Dir})
	requireLaterMtime("mkdir")
	d.mustApply(Rmdir{Dir: a, Name: "s"})
	requireLaterMtime("rmdir")
}

// A listing that continues while names come and go shows each remaining name exactly once.
func TestListingShowsStableNamesOnceDuringChanges(t *testing.T) {
	for _, collide := range []bool{false, true} {
		t.Run(fmt.Sprintf("colliding %v", collide), func(t *testing.T) {
			if collide {
				originalHash := hashName
				hashName = func(_ bool, name string) uint64 { return uint64(len(name)) << 60 }
				defer func() { hashName = originalHash }()
			}

			d := newDrive(t, 1)
			r := rand.New(rand.NewPCG(1, 2))
			dir := d.createDir(Root, "dir")
			names := map[string]bool{} // true for names that stay
			for i := range 120 {
				name := fmt.Sprintf("%d", 100+i)
				names[name] = i%2 == 0
				d.mustApply(Create{Dir: dir, Name: name, Type: File})
			}

			seen := map[string]int{}
			var after DirCursor
			for n := 0; ; n++ {
				v := d.view()
				list, err := v.List(dir, after, 7)
				v.Close()
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range list {
					if e.Cursor < 256 || e.Cursor >= 1<<62 || e.Cursor <= after {
						t.Fatalf("cursor %#x after %#x", e.Cursor, after)
					}
					seen[e.Name]++
					after = e.Cursor
				}
				if len(list) < 7 {
					break
				}

				for range 5 {
					name := fmt.Sprintf("%d", 101+2*r.IntN(60))
					if _, err := d.lookupPath("dir/" + name); err == nil {
						d.mustApply(Unlink{Dir: dir, Name: name})
					} else {
						d.mustApply(Create{Dir: dir, Name: name, Type: File})
					}
				}
			}

			for name, stays := range names {
				if stays && seen[name] != 1 {
					t.Errorf("%s seen %d times", name, seen[name])
				}
			}

			v := d.view()
			list, _ := v.List(dir, 0, 1000)
			v.Close()
			for _, e := range list {
				d.mustApply(Unlink{Dir: dir, Name: e.Name})
			}
			d.mustApply(Rmdir{Dir: Root, Name: "dir"})
			for k := range d.dumpKeys() {
				if strings.HasPrefix(k, string(dirPrefix(dir))) {
					t.Fatalf("%q is left of an empty directory", k)
				}
			}
		})
	}
}

// Too many names with one hash are refused, without other effects.
func TestTooManyNamesWithOneHashAreRefused(t *testing.T) {
	originalHash := hashName
	hashName = func(bool, string) uint64 { return 5 << 40 }
	defer func() { hashName = originalHash }()

	d := newDrive(t, 1)
	for i := range 256 {
		d.createFile(fmt.Sprint(i))
	}

	d.requireRefused(fault.NoSpace, Create{Dir: Root, Name: "one more", Type: File})
	d.mustApply(Unlink{Dir: Root, Name: "100"})
	d.mustApply(Create{Dir: Root, Name: "one more", Type: File})
	for _, name := range []string{"0", "255", "one more"} {
		if _, err := d.lookupPath(name); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLinksAreCounted(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	for i := range 3 {
		d.mustApply(Link{Ino: f, Dir: Root, Name: fmt.Sprint("l", i)})
	}

	for i, name := range []string{"f", "l0", "l1", "l2"} {
		if n := d.stat(f).Nlink; n != uint32(4-i) {
			t.Fatalf("%d links", n)
		}
		d.mustApply(Unlink{Dir: Root, Name: name})
	}
	if c := d.lastChange(); !slices.Equal(c.Orphaned, []Ino{f}) || !slices.Contains(c.Attrs, f) ||
		!slices.Contains(c.Attrs, Root) {
		t.Fatalf("%+v", c)
	}
	d.requireRefused(fault.NotExist, Link{Ino: f, Dir: Root, Name: "again"})

	v := d.view()
	if o, err := v.Orphans(0, 9); err != nil || !slices.Equal(o, []Ino{f}) {
		t.Fatal(o, err)
	}
	v.Close()

	d.mustApply(ReapOrphans{Inos: []Ino{f, Root, 99}})
	if c := d.lastChange(); !slices.Equal(c.Gone, []Ino{f}) {
		t.Fatalf("%+v", c)
	}
	d.requireRefused(fault.Stale, SetAttr{Ino: f, Mask: SetMode})
	d.requireRefused(fault.Stale, Commit{Ino: f})
}

// A file created without a name is an orphan. It is not reaped while its creator may still name it. It can get names
// until it loses its last one.
func TestNamelessFileCanBeLinkedWhileDelegated(t *testing.T) {
	d := newDrive(t, 1)
	f := d.mustApply(Create{Dir: Root, Name: Nameless, Type: File, Mode: 0o600, Time: 5, Delegate: true}).Inode
	if f.Nlink != 0 || f.DelegatedTo == 0 || d.stat(Root).Size != 0 ||
		!slices.Equal(d.lastChange().Orphaned, []Ino{f.Ino}) {
		t.Fatalf("%+v", f)
	}

	d.mustApply(ReapOrphans{Inos: []Ino{f.Ino}})
	d.mustApply(Link{Ino: f.Ino, Dir: Root, Name: "f", Time: 6})
	d.mustApply(EndDelegation{Session: f.DelegatedTo, Inos: []Ino{f.Ino}})
	d.mustApply(ReapOrphans{Inos: []Ino{f.Ino}})
	if n, err := d.lookupPath("f"); err != nil || n.Ino != f.Ino || n.Nlink != 1 {
		t.Fatalf("%+v, %v", n, err)
	}

	v := d.view()
	if o, err := v.Orphans(0, 9); err != nil || len(o) != 0 {
		t.Fatal(o, err)
	}
	v.Close()

	d.mustApply(Unlink{Dir: Root, Name: "f"})
	d.requireRefused(fault.NotExist, Link{Ino: f.Ino, Dir: Root, Name: "again"})

	g := d.mustApply(Create{Dir: Root, Name: Nameless, Type: File, Delegate: true}).Inode
	d.mustApply(EndDelegation{Session: g.DelegatedTo, Inos: []Ino{g.Ino}})
	d.mustApply(ReapOrphans{Inos: []Ino{f.Ino, g.Ino}})
	if c := d.lastChange(); !slices.Equal(c.Gone, []Ino{f.Ino, g.Ino}) {
		t.Fatalf("%+v", c)
	}
	d.requireRefused(fault.Invalid, Create{Dir: Root, Name: Nameless, Type: Dir})
}
