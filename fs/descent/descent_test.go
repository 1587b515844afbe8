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
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 1})
	if err != nil {
		t.Fatal(err)
	}

	create := func(op meta.Create) meta.Ino {
		res, err := local.Apply(t.Context(), op)
		if err != nil {
			t.Fatal(err)
		}
		return res.Inode.Ino
	}

	want := map[string]meta.Ino{"/top": meta.Root}
	dir := meta.Root
	dirPath := "/top"
	for depth := range 3 * bufferedLevels {
		for i := range max(3, pageSize+9-depth*pageSize) {
			want[fmt.Sprint(dirPath, "/", i)] = create(meta.Create{Dir: dir, Name: fmt.Sprint(i), Type: meta.File})
		}
		dir = create(meta.Create{Dir: dir, Name: "d", Type: meta.Dir})
		dirPath = dirPath + "/d"
		want[dirPath] = dir
	}

	v, err := local.At(0)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()

	walker := Walker{List: v.List}
	got := map[string]meta.Ino{}
	top := meta.Dentry{Name: "/top", Inode: meta.Inode{Ino: meta.Root, Type: meta.Dir}}
	complete, err := walker.Run(top, func(e meta.Dentry) (bool, error) {
		got[walker.Path(e.Name)] += e.Inode.Ino // an entry that comes twice gets a wrong number
		for depth, level := range walker.levels[:max(0, len(walker.levels)-bufferedLevels)] {
			if level.buffered != nil {
				t.Fatalf("level %d of %d keeps its entries", depth, len(walker.levels))
			}
		}
		return true, nil
	})
	if err != nil || !complete || !maps.Equal(got, want) {
		t.Errorf("%d entries, want %d (%v, %v)", len(got), len(want), complete, err)
	}
}
