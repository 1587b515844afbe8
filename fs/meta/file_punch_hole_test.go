package meta

import (
	"context"
	"errors"
	"slices"
	"testing"

	"dfs/fs/extent"
	"dfs/net/fault"
)

// punchRandomHole makes a hole of random blocks in a random file.
func (w *randomWorkload) punchRandomHole() {
	i := w.randomFile()
	f := w.model.files[i]
	if f.typ != File {
		return
	}
	off, n := w.rng.Int64N(36), 1+w.rng.Int64N(8)
	w.mustApply(PunchHole{Ino: i, Off: off * 512, N: n * 512, Time: Time(w.clock)})
	clear(f.data[min(len(f.data), int(off)*512):min(len(f.data), int(off+n)*512)])
}

// A hole removes the extents inside it and splits those that cross its borders. It changes neither the size nor the
// data next to it.
func TestPunchHoleRemovesAndSplitsExtents(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	a, b, c := d.newExtent(0, 8, 1), d.newExtent(10, 4, 1), d.newExtent(14, 8, 1)
	d.write(f, a, b, c)
	before := d.stat(f)
	d.changes = nil

	r := d.mustApply(PunchHole{Ino: f, Off: 4 * 512, N: 14 * 512, Mtime: 1, Time: 2})
	left, _ := a.Clip(0, 4*512)
	right, _ := c.Clip(18*512, 22*512)
	if m := d.extents(f); !slices.EqualFunc(m, extent.Map{left, right}, extent.Extent.Same) {
		t.Fatalf("%+v", m)
	}
	if r.More || r.Inode.Size != before.Size || r.Inode.Blocks != 8 || r.Inode.Mtime != before.Mtime+1 {
		t.Fatalf("%+v, before %+v", r, before)
	}

	var freed uint32
	for _, ch := range d.changes {
		for _, fr := range ch.Freed {
			freed += fr.Span.Count
		}
		if len(ch.Data) != 1 || ch.Data[0].Ino != f {
			t.Fatalf("data changed: %+v", ch.Data)
		}
	}
	if freed != 12 {
		t.Fatalf("%d blocks freed", freed)
	}

	d.changes = nil
	d.mustApply(PunchHole{Ino: f, Off: 4 * 512, N: 14 * 512, Time: 3}) // a hole in a hole changes no bytes
	d.mustApply(PunchHole{Ino: f, Off: 1 << 40, N: 512, Time: 3})
	for _, ch := range d.changes {
		if len(ch.Data)+len(ch.Freed) > 0 {
			t.Fatalf("%+v", ch)
		}
	}
}

// A hole through many extents takes many ops, from the beginning on. It also removes records that a truncation has left
// there.
func TestHugeHoleTakesManyOps(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.fillWithExtents(f, 5000)
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 2600 * 512})
	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 5000 * 512})
	if n := d.stat(f); n.Blocks != 2600 {
		t.Fatalf("%d blocks", n.Blocks)
	}

	rounds := 1
	for d.mustApply(PunchHole{Ino: f, Off: 100 * 512, N: 4900 * 512}).More {
		rounds++
		if m := d.extents(f); len(m) < 100 || (len(m) > 100 && m[100].Off == 100*512) {
			t.Fatalf("%d extents after %d rounds", len(m), rounds)
		}
	}
	if m := d.extents(f); len(m) != 100 || rounds < 4 || d.stat(f).Blocks != 100 {
		t.Fatalf("%d extents, %d blocks after %d rounds", len(m), d.stat(f).Blocks, rounds)
	}

	for d.mustApply(TrimTruncated{Ino: f}).More {
	}
	if u := d.usage(); u.Blocks != 100 || u.Extents != 100 {
		t.Fatalf("%+v", u)
	}
}

func TestInvalidPunchHolesAreRefused(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.mustApply(Create{Dir: Root, Name: "l", Type: Symlink, Target: "t"})
	for _, tc := range []struct {
		op   PunchHole
		want fault.Kind
	}{
		{PunchHole{Ino: 99, N: 512}, fault.Stale},
		{PunchHole{Ino: Root, N: 512}, fault.IsDir},
		{PunchHole{Ino: f + 1, N: 512}, fault.Invalid},
		{PunchHole{Ino: f}, fault.Invalid},
		{PunchHole{Ino: f, Off: 1, N: 512}, fault.Invalid},
		{PunchHole{Ino: f, N: 511}, fault.Invalid},
		{PunchHole{Ino: f, Off: -512, N: 512}, fault.Invalid},
		{PunchHole{Ino: f, Off: 512, N: -512}, fault.Invalid},
		{PunchHole{Ino: f, Off: SizeMax, N: 512}, fault.TooBig},
	} {
		if _, err := d.Apply(context.Background(), tc.op); !errors.Is(err, tc.want) {
			t.Errorf("%+v: %v, want %v", tc.op, err, tc.want)
		}
	}
}
