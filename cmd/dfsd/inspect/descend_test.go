package inspect

import (
	"fmt"
	"maps"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/fs/meta"
)

func TestDescentOfADeepAndWideTree(t *testing.T) {
	d := newTree(t, mem.New())
	want, dir, at := map[string]meta.Ino{"/top": meta.Root}, meta.Root, "/top"
	for depth := range 3 * descendKept {
		for i := range max(3, descendPage+9-depth*descendPage) {
			want[fmt.Sprint(at, "/", i)] = d.do(meta.Create{Dir: dir, Name: fmt.Sprint(i), Type: meta.File})
		}
		dir, at = d.dir(dir, "d", 0o755, 0), at+"/d"
		want[at] = dir
	}
	v, err := d.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	walk, got := descent{list: v.List}, map[string]meta.Ino{}
	top := meta.Dentry{Name: "/top", Inode: meta.Inode{Ino: meta.Root, Type: meta.Dir}}
	whole, err := walk.run(top, func(e meta.Dentry) (bool, error) {
		got[walk.path(e.Name)] += e.Inode.Ino // an entry that comes twice gets a wrong number
		for depth, l := range walk.levels[:max(0, len(walk.levels)-descendKept)] {
			if l.read != nil {
				t.Fatalf("level %d of %d keeps its entries", depth, len(walk.levels))
			}
		}
		return true, nil
	})
	if err != nil || !whole || !maps.Equal(got, want) {
		t.Errorf("%d entries, want %d (%v, %v)", len(got), len(want), whole, err)
	}
}
