package meta

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/net/fault"
	"dfs/net/frozen"
)

func TestFoldCase(t *testing.T) {
	for name, want := range map[string]string{
		"":               "",
		"plain-name.txt": "plain-name.txt",
		"README.TXT":     "readme.txt",
		"ÄÖÜß":           "äöüß", // sharp s has no single-letter counterpart
		"ΣΑΣ":            "σας",  // see below: the final sigma
		"Kelvin \u212a":  "kelvin k",
		"İ":              "İ", // neither i nor ı
		"\xff\xfeA":      "\xff\xfea",
		"日本\U00010400":   "日本\U00010428",
	} {
		if got := FoldCase(name); FoldCase(got) != got || got != FoldCase(want) {
			t.Errorf("%q folds to %q, want %q", name, got, FoldCase(want))
		}
	}
	if FoldCase("ΣΑΣ") != FoldCase("σας") || FoldCase("a") == FoldCase("ä") || FoldCase("İ") == FoldCase("i") {
		t.Error("folds are too fine or too coarse")
	}
}

// The current folds.
const (
	foldedRunes = 1454
	foldedSum   = 0x8565dc8fb83aa82a
)

// The folds of all runes are part of the format.
func TestFoldsNeverChange(t *testing.T) {
	n := 0
	sum := uint64(14695981039346656037)
	for r := rune(0); r <= 0x10ffff; r++ {
		if f := frozen.Fold(r); f != r {
			n++
			sum = (sum ^ uint64(r)) * 1099511628211
			sum = (sum ^ uint64(f)) * 1099511628211
		}
	}
	if n != foldedRunes || sum != foldedSum {
		t.Fatalf("%d runes have another fold, sum %#x; want %d, %#x", n, sum, foldedRunes, uint64(foldedSum))
	}
}

// lookupFold looks name up without regard to case.
func (d *driveFixture) lookupFold(dir Ino, name string) (Ino, string) {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	n, storedName, err := v.LookupFold(dir, name)
	if err != nil && !errors.Is(err, fault.NotExist) {
		d.t.Fatal(err)
	}
	return n.Ino, storedName
}

func TestLookupFold(t *testing.T) {
	d := newDrive(t, 1)
	dir := d.createDir(Root, "Dir")
	for i := range 2000 {
		d.mustApply(Create{Dir: dir, Name: fmt.Sprint("other-", i), Type: File})
	}
	mixedCase := d.mustApply(Create{Dir: dir, Name: "ReadMe", Type: File}).Inode.Ino

	for _, name := range []string{"ReadMe", "readme", "README"} {
		if ino, storedName := d.lookupFold(dir, name); ino != mixedCase || storedName != "ReadMe" {
			t.Errorf("%s: inode %d, %q", name, ino, storedName)
		}
	}

	lowerCase := d.mustApply(Create{Dir: dir, Name: "readme", Type: File}).Inode.Ino
	for name, want := range map[string]Ino{"ReadMe": mixedCase, "readme": lowerCase} {
		if ino, storedName := d.lookupFold(dir, name); ino != want || storedName != name {
			t.Errorf("%s: inode %d, %q: an exact name comes first", name, ino, storedName)
		}
	}
	if ino, _ := d.lookupFold(dir, "README"); ino != mixedCase && ino != lowerCase {
		t.Errorf("README: inode %d", ino)
	}

	d.mustApply(Unlink{Dir: dir, Name: "ReadMe"})
	if ino, storedName := d.lookupFold(dir, "README"); ino != lowerCase || storedName != "readme" {
		t.Errorf("README: inode %d, %q", ino, storedName)
	}
	if ino, _ := d.lookupFold(dir, "readme2"); ino != 0 {
		t.Error("readme2 is there")
	}

	v := d.view()
	defer v.Close()
	if _, _, err := v.LookupFold(lowerCase, "x"); !errors.Is(err, fault.NotDir) {
		t.Error(err)
	}
	if _, _, err := v.LookupFold(Root, strings.Repeat("x", 256)); !errors.Is(err, fault.NameTooLong) {
		t.Error(err)
	}
}

// Names that differ only in case do not use up the room for names with one hash.
func TestCaseVariantsDoNotExhaustHashCollisionSlots(t *testing.T) {
	d := newDrive(t, 1)
	caseVariant := func(n int) string {
		b := []byte("abcdefghijkl")
		for i := range b {
			if n>>i&1 != 0 {
				b[i] -= 'a' - 'A'
			}
		}
		return string(b)
	}

	for n := range 1 << 12 {
		d.createFile(caseVariant(n))
	}
	for n := range 1 << 12 {
		if _, storedName := d.lookupFold(Root, caseVariant(n)); storedName != caseVariant(n) {
			t.Fatalf("%s is %q", caseVariant(n), storedName)
		}
	}
}

// A directory from before folds existed keeps its keys.
func TestFoldedLookupWorksWithLegacyKeys(t *testing.T) {
	s := mem.New()
	old := &Inode{Ino: 7, Type: Dir}
	tx := s.Begin(1)
	for i := range 100 {
		e, ok, err := findDent(tx, old, fmt.Sprint("Name", i))
		if ok || err != nil {
			t.Fatal(ok, err)
		}
		e.ino = Ino(100 + i)
		e.typ = File
		if err := tx.Set(dentKey(old.Ino, e.cursor), e.encode()); err != nil {
			t.Fatal(err)
		}
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}

	r := s.At(1)
	defer r.Close()
	for i := range 100 {
		for _, name := range []string{fmt.Sprint("Name", i), fmt.Sprint("nAME", i)} {
			if e, ok, err := findFolded(r, old, name); !ok || err != nil || e.ino != Ino(100+i) {
				t.Fatalf("%s: %+v %v %v", name, e, ok, err)
			}
		}
	}
	if _, ok, err := findFolded(r, old, "Nobody"); ok || err != nil {
		t.Fatal(ok, err)
	}
}

// Inodes without flags and folds are stored as they were before those existed, and so are ops that set neither flags
// nor a birth time.
func TestInodesWithoutFlagsKeepLegacyEncoding(t *testing.T) {
	file := Inode{Ino: 5, Type: File, Mode: 0o644, Nlink: 1, Btime: 3}
	dir := Inode{Ino: 6, Type: Dir, Mode: 0o755, Nlink: 2, Parent: 1}
	for _, n := range []Inode{file, dir} {
		b := appendInode(nil, n)
		if got, err := decodeInode(n.Ino, b); err != nil || got != n {
			t.Errorf("%+v (%v), want %+v", got, err, n)
		}
		n.Flags = System
		n.hasFoldedKeys = true
		if extended := appendInode(nil, n); !bytes.Equal(extended[:len(b)], b) || len(extended) != len(b)+3 {
			t.Errorf("%x became %x", b, extended)
		}
	}

	plain := SetAttr{Ino: 3, Mask: SetMode, Mode: 0o600, Time: 4}
	extended := plain
	extended.Mask |= SetFlags | SetBtime
	// The mask is one byte longer, and flags and time take one each.
	if a, b := Encode(plain), Encode(extended); len(b) != len(a)+3 || !bytes.Equal(a[:3], b[:3]) {
		t.Errorf("%x and %x", a, b)
	}
}

func TestSetAttrSetsFlagsAndBirthTime(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.mustApply(SetAttr{Ino: f, Mask: SetFlags | SetBtime, Flags: Hidden | ReadOnly, Btime: 12345, Time: 9})
	if n := d.stat(f); n.Flags != Hidden|ReadOnly || n.Btime != 12345 || n.Ctime != 9 {
		t.Fatalf("%+v", n)
	}

	d.mustApply(SetAttr{Ino: f, Mask: SetMode, Mode: 0o600, Time: 10})
	if n := d.stat(f); n.Flags != Hidden|ReadOnly || n.Btime != 12345 {
		t.Fatalf("%+v", n)
	}

	d.mustApply(SetAttr{Ino: f, Mask: SetFlags, Time: 11})
	if n := d.stat(f); n.Flags != 0 || n.Btime != 12345 {
		t.Fatalf("%+v", n)
	}
}
