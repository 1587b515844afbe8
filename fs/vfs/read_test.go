package vfs

import (
	"bytes"
	"testing"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/vfs/readahead"
)

func TestReadAheadServesReadsUntilTheLastClose(t *testing.T) {
	const unit, played = 128 << 10, 1 << 20
	fs, handle := newReadingFS(&batchPeers{})
	fs.background.begin()
	defer fs.background.end()
	m := extent.Map{
		{Span: blockstore.Span{Extent: blockstore.ID{1}, Count: played / blockstore.Size}},
		{Off: played, Span: blockstore.Span{Extent: blockstore.ID{2}, Count: played / blockstore.Size}},
	}
	want := make([]byte, played)
	fillPattern(m[0].Span, want)

	lent := false
	for off := int64(0); off < played; off += unit {
		var loan readahead.Loan
		p := make([]byte, unit)
		sequence, _ := handle.sequences.NoteRead(off, unit)
		if err := fs.fillFromMap(t.Context(), handle, sequence, m, off, p, &loan); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(bytes.Join(loan.Parts(off, p), nil), want[off:off+unit]) {
			t.Fatalf("wrong bytes at %d", off)
		}
		lent = lent || !loan.Empty()
		loan.Return()
	}
	if !lent {
		t.Error("no read got its bytes from the cache")
	}
	if !fs.readAhead.HasAny(handle.node.ino, m[1:]) {
		t.Error("the next extent was not read ahead")
	}

	fs.files.unpin(handle.node)
	if fs.readAhead.HasAny(handle.node.ino, m) {
		t.Error("bytes of a closed file are kept")
	}
}
