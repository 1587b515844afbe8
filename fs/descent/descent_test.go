package descent

import (
	"fmt"
	"maps"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

func TestWalkerVisitsEachEntryOnceWithBoundedBuffers(t *testing.T) {
	d, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 1})
	if err != nil {
		t.Fatal(err)
	}

	create := func(op meta.Create) meta.Ino {
		res, err := d.Apply(t.Context(), op)
		if err != nil {
			t.Fatal(err)
		}
		return res.Inode.Ino
	}

	want := map[string]meta.Ino{"/top": meta.Root}
	dir := meta.Root
	at := "/top"
	for depth := range 3 * bufferedLevels {
		for i := range max(3, pageSize+9-depth*pageSize) {
			want[fmt.Sprint(at, "/", i)] = create(meta.Create{Dir: dir, Name: fmt.Sprint(i), Type: meta.File})
		}
		dir = create(meta.Create{Dir: dir, Name: "d", Type: meta.Dir})
		at = at + "/d"
		want[at] = dir
	}

	v, err := d.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()

	walk := Walker{List: v.List}
	got := map[string]meta.Ino{}
	top := meta.Dentry{Name: "/top", Inode: meta.Inode{Ino: meta.Root, Type: meta.Dir}}
	whole, err := walk.Run(top, func(e meta.Dentry) (bool, error) {
		got[walk.Path(e.Name)] += e.Inode.Ino // an entry that comes twice gets a wrong number
		for depth, l := range walk.levels[:max(0, len(walk.levels)-bufferedLevels)] {
			if l.buffered != nil {
				t.Fatalf("level %d of %d keeps its entries", depth, len(walk.levels))
			}
		}
		return true, nil
	})
	if err != nil || !whole || !maps.Equal(got, want) {
		t.Errorf("%d entries, want %d (%v, %v)", len(got), len(want), whole, err)
	}
}
