package meta

import (
	"fmt"
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
)

// driveOfCopies returns a drive with the directories "1", "2" and "3", which ask for so many copies.
func driveOfCopies(t *testing.T, at uint32) (*drive, [4]Ino) {
	d := newDrive(t, 3)
	d.fact(state.RaiseFormatLevel{Level: at})
	var dirs [4]Ino
	for n := 1; n <= 3; n++ {
		dirs[n] = d.dir(Root, fmt.Sprint(n))
		d.setLayout(dirs[n], placement.Layout{Copies: uint8(n)})
	}
	return d, dirs
}

func (d *drive) fileIn(dir Ino, name string) Ino {
	return d.do(Create{Dir: dir, Name: name, Type: File}).Inode.Ino
}

func (d *drive) move(from, to Ino, name string) {
	d.do(Rename{OldDir: from, OldName: name, NewDir: to, NewName: name})
}

// followMoves carries out the Relayouts that moves have left.
func (d *drive) followMoves() {
	d.t.Helper()
	for again := true; again; {
		again = false
		for _, stage := range []PostRenameWorkQueue{MovedDirs, MovedFiles} {
			v := d.view()
			list, err := v.Moved(stage, 0, 1)
			v.Close()
			if err != nil {
				d.t.Fatal(err)
			}
			for _, ino := range list {
				d.do(PropagateLayout{Dir: ino})
				again = true
			}
		}
	}
}

func (d *drive) wantCopies(want uint8, what string, inos ...Ino) {
	d.t.Helper()
	for _, ino := range inos {
		if got := d.stat(ino).Layout.Copies; got != want {
			d.t.Fatalf("%s: inode %d has copies=%d, want %d", what, ino, got, want)
		}
	}
}

func TestMovedFileGetsTheSaferLayout(t *testing.T) {
	d, dirs := driveOfCopies(t, level.Safety)
	f := d.fileIn(dirs[1], "f")
	d.fill(f, DropMax+100)
	d.move(dirs[1], dirs[2], "f")
	d.wantCopies(2, "moved up", f)
	d.followMoves()
	if n := d.below().Extents; n != DropMax+100 {
		t.Fatalf("%d extents wait for repair", n)
	}

	d.move(dirs[2], dirs[1], "f")
	d.relayout()
	d.wantCopies(2, "moved down", f)
	d.move(dirs[1], dirs[3], "f")
	d.wantCopies(3, "moved on", f)

	g := d.fileIn(dirs[1], "g")
	d.do(Rename{OldDir: dirs[3], OldName: "f", NewDir: dirs[1], NewName: "g", Flags: RenameExchange})
	d.wantCopies(3, "exchanged", f, g)
}

func TestMovedDirectoryTakesItsEntriesAlong(t *testing.T) {
	d, dirs := driveOfCopies(t, level.Safety)
	tree, own := d.dir(dirs[2], "tree"), d.dir(dirs[2], "own")
	sub, scratch := d.dir(tree, "sub"), d.dir(tree, "scratch")
	for _, dir := range []Ino{own, scratch} {
		d.setLayout(dir, placement.Layout{Copies: 1})
	}

	files := []Ino{d.fileIn(tree, "large")}
	d.fill(files[0], DropMax+5)
	for i := range DropMax + 10 {
		files = append(files, d.fileIn(sub, fmt.Sprint(i)))
	}
	d.fill(files[1], 1)
	apart := []Ino{own, scratch, d.fileIn(own, "f"), d.fileIn(scratch, "f")}

	d.move(dirs[2], dirs[3], "tree")
	d.move(dirs[2], dirs[3], "own")
	d.followMoves()
	d.wantCopies(3, "inherited", append(files, tree, sub)...)
	d.wantCopies(1, "set separately", apart...)

	v := d.view()
	defer v.Close()
	err := eachBucket(v.r, func(b extentCountByPeerSet) {
		if b.goal.Copies != 3 {
			t.Errorf("%d extents want %d copies", b.extents, b.goal.Copies)
		}
	})
	if err != nil {
		t.Fatal(err)
	}

	d.move(dirs[3], dirs[1], "tree")
	d.relayout()
	d.wantCopies(3, "moved down", append(files, tree, sub)...)
}

// Moves meet directories whose entries have not followed their new layout yet.
func TestMoveDuringARelayout(t *testing.T) {
	d, dirs := driveOfCopies(t, level.Safety)
	sub := d.dir(dirs[1], "sub")
	d.setLayout(dirs[1], placement.Layout{Copies: 2})
	d.move(dirs[1], dirs[3], "sub")
	d.wantCopies(3, "moved before it followed", sub)

	old, arrived := d.fileIn(dirs[3], "old"), d.fileIn(sub, "arrived")
	d.setLayout(dirs[3], placement.Layout{Copies: 1})
	d.move(sub, dirs[3], "arrived")
	d.relayout()
	d.wantCopies(1, "there before the change", old)
	d.wantCopies(3, "moved in after the change", arrived)
	v := d.view()
	defer v.Close()
	if list, err := v.scanInos(keyPrefix('n'), nil, 10, 1); len(list) > 0 || err != nil {
		t.Errorf("notes of %v remain: %v", list, err)
	}
}

func TestLinkedFileKeepsTheSafestLayout(t *testing.T) {
	d, dirs := driveOfCopies(t, level.Safety)
	f, g := d.fileIn(dirs[1], "f"), d.fileIn(dirs[3], "g")
	d.do(Link{Ino: f, Dir: dirs[3], Name: "f"})
	d.do(Link{Ino: g, Dir: dirs[1], Name: "g"})
	d.wantCopies(3, "linked", f, g)
	for _, copies := range []uint8{3, 1} {
		d.setLayout(dirs[1], placement.Layout{Copies: copies})
		d.relayout()
	}
	d.wantCopies(3, "one of their directories asks for less", f, g)
}

func TestMovesKeepLayoutsAtAnEarlierLevel(t *testing.T) {
	d, dirs := driveOfCopies(t, level.Packs)
	f := d.fileIn(dirs[1], "f")
	d.move(dirs[1], dirs[3], "f")
	d.wantCopies(1, "moved", f)
}

func TestLayoutAfterAMove(t *testing.T) {
	for _, c := range []struct {
		own, dir string
		inherits bool
		want     string
	}{
		{"copies=1,unit=64K", "copies=auto,commit=close", false, "copies=auto,unit=64K"},
		{"copies=auto", "copies=1", true, "copies=auto"},
		{"copies=3", "ec=4+2", true, "ec=4+2"},
		{"copies=3", "ec=4+2", false, "copies=3"},
		{"copies=3", "ec=4+1", true, "copies=3"},
		{"copies=3", "copies=2,zones=2", true, "copies=3,zones=2"},
		{"copies=2,zones=2", "copies=3", true, "copies=3,zones=2"},
		{"copies=2", "copies=2,zones=1", true, "copies=2"},
		{"copies=2,zones=1", "copies=2", true, "copies=2"},
		{"copies=2,zones=2", "ec=8+2", true, "copies=3,zones=2"},
	} {
		parse := func(text string) placement.Layout {
			l, err := placement.ParseLayout(text)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		if got := parse(c.own).MovedTo(parse(c.dir), c.inherits); got != parse(c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
