package repair_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/crypt"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
)

func (r *rig) startTrash() {
	r.fact(state.SetLevel{Level: level.Newest})
	r.do(meta.SetTrash{Dir: meta.Root, Keep: 60})
}

func (r *rig) emptyTrash() {
	v := r.image()
	defer v.Close()
	list, err := v.TrashAfter(meta.TrashKey{Keep: 60}, 1000)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, e := range list {
		r.do(meta.DropTrash{Keys: []meta.TrashKey{e.Key}})
	}
}

// Files in the trash are encrypted, put into stripes and repaired like all others. Their blocks go with their entries.
func TestBackgroundWorkCoversTheTrash(t *testing.T) {
	var sealed atomic.Bool
	ring := crypt.NewRing(func() (map[uint32]crypt.Key, error) {
		return map[bool]map[uint32]crypt.Key{true: {1: {1}}}[sealed.Load()], nil
	})
	r := newRigWith(t, 4, ring)
	r.startTrash()
	var inos []meta.Ino
	for i := range 8 {
		inos = append(inos, r.file(fmt.Sprint(i), two))
		if i%2 == 1 {
			r.do(meta.SetAttr{Ino: inos[i], Mask: meta.SetLayout, Layout: twoAndOne})
		}
		r.mustWrite(inos[i], 0, blocks(40, byte(i)))
		r.do(meta.Unlink{Dir: meta.Root, Name: fmt.Sprint(i)})
	}
	r.quiet()
	sealed.Store(true)
	ring.Changed()
	r.encrypt(func() error { return nil })
	if _, err := r.Convert(ctx, rewrite.Conversion{Before: time.Now().Add(time.Hour), Rate: 1 << 40}); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	r.exact(inos...)
	r.remove(r.ids[1])
	r.quiet()
	for i, ino := range inos {
		r.same(ino, blocks(40, byte(i)))
		for _, e := range r.extents(ino) {
			if !e.Location.Sealed() || e.Location.Striped() != (i%2 == 1) {
				t.Errorf("file %d is at %+v", i, e.Location)
			}
		}
	}
	if n := r.below(); n > 0 {
		t.Errorf("%d extents lack copies", n)
	}
	r.emptyTrash()
	r.quiet()
	r.exact()
}

// A mount that goes away does not keep the files that it had already reported as closed.
func TestAbsentMountDoesNotKeepOldTrash(t *testing.T) {
	r := newRig(t, 2)
	r.startTrash()
	removed := func() meta.Ino {
		ino := r.file("f", two)
		r.do(meta.Unlink{Dir: meta.Root, Name: "f"})
		return ino
	}
	_, open, later := removed(), removed(), r.file("later", two)
	last := repair.PeerReport{Session: 2, Acked: r.now(), Held: []meta.Ino{open}}
	r.do(meta.Unlink{Dir: meta.Root, Name: "later"})
	r.emptyTrash()
	for range 2 {
		words := []repair.PeerReport{{Session: 1, Acked: r.now()}, last}
		absent := repair.Absent{Session: 2, Unseen: last.Acked + 1}
		if err := r.ReapOrphans(ctx, words, []uint64{1, 2}, absent); err != nil {
			t.Fatal(err)
		}
	}
	if got := r.orphans(); !slices.Equal(got, []meta.Ino{open, later}) {
		t.Errorf("the orphans are %v", got)
	}
}
