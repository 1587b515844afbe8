package meta

import (
	"testing"

	"dfs/fs/extent"
	"dfs/net/fault"
)

// The bytes in an inode follow a truncation like those on peers: the file is shortened until its end is written again.
func TestShortenedInline(t *testing.T) {
	d := newDrive(t, 1)
	ino := d.file("f")
	write := func(text string) {
		t.Helper()
		n := d.stat(ino)
		d.do(Commit{Ino: ino, TruncGen: n.TruncGen, Extents: []extent.Extent{extent.InInode(1, text)},
			End: int64(len(text)), Time: 5})
	}
	shortened := func(want bool) {
		t.Helper()
		v := d.view()
		defer v.Close()
		n, err := v.Stat(ino)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := v.Shortened(n); err != nil || got != want {
			t.Errorf("with %q it is shortened: %v (%v)", n.inline, got, err)
		}
	}
	write("hello")
	shortened(false)
	d.do(SetAttr{Ino: ino, Mask: SetSize, Size: 2, Time: 6})
	shortened(true)
	d.do(SetAttr{Ino: ino, Mask: SetSize, Size: 1, Time: 6})
	shortened(true)
	write("h!")
	shortened(false)
}

// A commit may bring at most 256 bytes, and only those of the first block.
func TestInlineCommitsAreChecked(t *testing.T) {
	d := newDrive(t, 1)
	ino := d.file("f")
	long := extent.InInode(1, string(make([]byte, extent.InlineMax+1)))
	if _, _, err := Try(Over(d.kv.At(d.kv.Newest()), Writes{}), 1, 1,
		Commit{Ino: ino, Extents: []extent.Extent{long}, End: 300}); fault.KindOf(err) != fault.Invalid {
		t.Errorf("257 bytes: %v", err)
	}
	second := extent.InInode(1, "x")
	second.Off = 512
	if _, _, err := Try(Over(d.kv.At(d.kv.Newest()), Writes{}), 1, 1,
		Commit{Ino: ino, Extents: []extent.Extent{second}, End: 600}); fault.KindOf(err) != fault.Invalid {
		t.Errorf("the second block: %v", err)
	}
}
