package meta

import (
	"slices"
	"testing"

	"dfs/fs/extent"
	"dfs/net/fault"
)

func TestReplaceExtentsMovesReplicasAndChecksRanges(t *testing.T) {
	d := newDrive(t, 3)
	f := d.createFile("f")
	e := d.newExtent(0, 4, 1)
	d.write(f, e)

	if u := d.belowTarget(); u.Extents != 1 || u.Blocks != 4 {
		t.Fatalf("%+v", u)
	}

	replicated := e
	replicated.Location.Peers = d.peers[:2]
	before := d.stat(f)
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{e}, New: []extent.Extent{replicated}})
	if c := d.lastChange(); len(c.Freed) != 0 || len(c.Added) != 1 || len(c.Data) != 0 || d.stat(f) != before {
		t.Fatalf("%+v", c)
	}
	if u := d.belowTarget(); u.Extents != 0 || u.Blocks != 0 {
		t.Fatalf("%+v", u)
	}

	moved := e
	moved.Location.Peers = d.peers[1:]
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{replicated}, New: []extent.Extent{moved}})
	if c := d.lastChange(); len(c.Freed) != 1 || !slices.Equal(c.Freed[0].Peers, d.peers[:1]) ||
		c.Freed[0].Span != e.Span {
		t.Fatalf("%+v", c)
	}

	d.requireRefused(fault.Conflict, ReplaceExtents{Ino: f, Old: []extent.Extent{replicated}, New: []extent.Extent{e}})
	parts := []extent.Extent{d.newExtent(0, 1, 2), d.newExtent(1, 3, 2)}
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{moved}, New: parts})
	whole := d.newExtent(0, 4, 2)
	d.mustApply(ReplaceExtents{Ino: f, Old: parts, New: []extent.Extent{whole}})

	d.requireRefused(fault.Invalid, ReplaceExtents{
		Ino: f,
		Old: []extent.Extent{whole},
		New: []extent.Extent{d.newExtent(0, 3, 1)},
	})
	d.requireRefused(fault.Invalid, ReplaceExtents{Ino: f, Old: []extent.Extent{whole}})
	half, _ := whole.Clip(0, 1024)
	d.requireRefused(fault.Invalid, ReplaceExtents{
		Ino: f,
		Old: []extent.Extent{whole},
		New: []extent.Extent{half, d.newExtent(2, 2, 1)},
	})

	d.mustApply(SetAttr{Ino: f, Mask: SetSize, Size: 1300})
	cut := d.extents(f)[0]
	tailless := d.newExtent(0, 3, 1)
	d.requireRefused(fault.Invalid, ReplaceExtents{Ino: f, Old: []extent.Extent{cut}, New: []extent.Extent{tailless}})
	tailless.Tail = cut.Tail
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{cut}, New: []extent.Extent{tailless}})
}
