package meta

import (
	"testing"

	"dfs/fs/extent"
	"dfs/net/fault"
)

// A commit may bring at most 256 bytes, and only those of the first block.
func TestInvalidInlineCommitsAreRefused(t *testing.T) {
	d := newDrive(t, 1)
	ino := d.createFile("f")
	long := extent.NewInline(1, string(make([]byte, extent.InlineMax+1)))
	if _, _, err := TryOp(NewWriteLayer(d.kv.At(d.kv.Newest()), WriteSet{}), 1, 1,
		Commit{Ino: ino, Extents: []extent.Extent{long}, End: 300}); fault.KindOf(err) != fault.Invalid {
		t.Errorf("257 bytes: %v", err)
	}
	second := extent.NewInline(1, "x")
	second.Off = 512
	if _, _, err := TryOp(NewWriteLayer(d.kv.At(d.kv.Newest()), WriteSet{}), 1, 1,
		Commit{Ino: ino, Extents: []extent.Extent{second}, End: 600}); fault.KindOf(err) != fault.Invalid {
		t.Errorf("the second block: %v", err)
	}
}
