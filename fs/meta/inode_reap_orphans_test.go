package meta

import "testing"

func TestReapingAHugeFileTakesManyOps(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.fillWithExtents(f, 3000)
	d.mustApply(Unlink{Dir: Root, Name: "f"})

	rounds := 1
	for d.mustApply(ReapOrphans{Inos: []Ino{f}}).More {
		rounds++
	}
	if rounds != 3 || d.usage() != (Usage{Inodes: 1}) {
		t.Fatalf("%d rounds, %+v", rounds, d.usage())
	}

	var freed uint32
	for _, c := range d.changes {
		for _, fr := range c.Freed {
			freed += fr.Span.Count
		}
	}
	if freed != 3000 {
		t.Fatalf("%d blocks freed", freed)
	}
}
