package meta

import (
	"errors"
	"testing"

	"dfs/net/fault"
)

// A view keeps showing the state of its index.
func TestViewKeepsStateOfItsIndex(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	e := d.newExtent(0, 4, 1)
	d.write(f, e)
	v := d.view()
	defer v.Close()

	d.write(f, d.newExtent(0, 4, 1))
	d.mustApply(Rename{OldDir: Root, OldName: "f", NewDir: Root, NewName: "g"})
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 0})

	n, err := v.Lookup(Root, "f")
	if err != nil || n.Size != 2048 {
		t.Fatalf("%+v %v", n, err)
	}
	if m, err := v.Extents(f, 0, 10); err != nil || len(m) != 1 || !m[0].Same(e) {
		t.Fatalf("%+v %v", m, err)
	}

	old, err := d.At(v.Index())
	if err != nil || old.Index() != v.Index() {
		t.Fatal(err)
	}
	defer old.Close()
	if _, err := old.Lookup(Root, "g"); !errors.Is(err, fault.NotExist) {
		t.Fatal(err)
	}
}
