package trash

import (
	"fmt"
	"maps"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

func TestSizeReadsOnlyNewEntries(t *testing.T) {
	const files = 100
	r := newKept(t)
	var size Size
	agrees := func(after string) (reads int) {
		t.Helper()
		v := metatest.Counting(r.Machine(), &reads)
		defer v.Close()
		var whole Size
		r.must(size.recount(t.Context(), v, meta.Amount{}))
		r.must(whole.recount(t.Context(), r.view(), meta.Amount{}))
		if got, want := size.last.Load(), whole.last.Load(); !maps.Equal(got.freed, want.freed) ||
			got.again != want.again {
			t.Fatalf("after %s: %+v, want %+v", after, got, want)
		}
		return reads
	}
	for i := range files {
		path := fmt.Sprint("/", i)
		r.fill(path, 1)
		r.remove(path)
		if reads := agrees("a removal"); reads > files/2 {
			t.Fatalf("removal %d costs %d reads", i, reads)
		}
	}
	r.fill("/film", 20)
	if reads := agrees("a write"); reads > files/2 {
		t.Errorf("a write costs %d reads", reads)
	}
	r.clone("/film", "/copy")
	r.remove("/film")
	agrees("the removal of a shared file")
	r.remove("/copy")
	agrees("the removal of its clone")

	r.fill("/film", 20)
	r.clone("/film", "/copy")
	r.remove("/film")
	agrees("the removal of a shared file")
	r.do(meta.SetAttr{Ino: r.stat("/copy").Ino, Mask: meta.SetSize})
	agrees("the truncation of its clone")
}
