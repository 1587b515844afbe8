package writeback

import (
	"bytes"
	"testing"
)

// Reads may still put the uncommitted bytes on top of the file as it was before both writes. If the second merge
// dropped the bytes that equal the first write, those reads would get a word that nobody has stored.
func TestSecondMergeKeepsACollidingWordWhole(t *testing.T) {
	pageWith := func(word ...byte) []byte { return append(word, make([]byte, PageBytes-len(word))...) }
	ours := []byte{2, 7, 7, 7, 7, 7, 7, 7}
	theirs := pageWith(1, 7, 7, 7, 7, 7, 7, 7)
	versions := [][]byte{pageWith(), theirs, theirs}

	f := &File{Ino: 2}
	f.WriteMapped(EventContext{}, 0, pageWith(ours...))
	for index := uint64(1); index <= 2; index++ {
		f.OutdatePages(index, []Range{{End: PageBytes}}, true)
		m, ok := f.NextMerge()
		if !ok {
			t.Fatalf("write %d needs no merge", index)
		}
		f.Merge(m, PageBytesAt{m.Base, PageBytes, versions[m.Base:index]},
			PageBytesAt{index, PageBytes, versions[index : index+1]})
	}

	read := pageWith()
	f.ForEachWrite(func(off int64, p []byte) { copy(read[off:], p) })
	if got := read[:wordBytes]; !bytes.Equal(got, ours) {
		t.Errorf("got the word %x, want %x", got, ours)
	}
}
