package repair_test

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
)

// The data of moved files, and of the files in a moved directory, gets the copies or the parity of the new directory.
// Until then the state shows that work is left.
func TestMovedFilesGetRedundancyOfNewDirectory(t *testing.T) {
	for _, tc := range []struct {
		from, to      string
		wantTolerated int
	}{
		{"copies=1", "copies=3", 2}, {"copies=1", "ec=2+2", 2}, {"ec=2+1", "copies=3", 2}, {"ec=2+1", "ec=2+2", 2},
		{"copies=3", "copies=1", 2}, {"ec=2+2", "copies=2", 2}, {"ec=2+1", "ec=8+2", 1}, // too wide for these peers
	} {
		t.Run(tc.from+" to "+tc.to, func(t *testing.T) {
			r := newRig(t, 4)
			create := func(dir meta.Ino, name string, typ meta.InodeType) meta.Ino {
				return r.mustApply(meta.Create{Dir: dir, Name: name, Type: typ}).Inode.Ino
			}

			from, to := create(meta.Root, "from", meta.Dir), create(meta.Root, "to", meta.Dir)
			for dir, text := range map[meta.Ino]string{from: tc.from, to: tc.to} {
				layout, err := placement.ParseLayout(text)
				if err != nil {
					t.Fatal(err)
				}
				r.mustApply(meta.SetAttr{Ino: dir, Mask: meta.SetLayout, Layout: layout})
			}

			deep := create(create(from, "d", meta.Dir), "deep", meta.Dir)
			inos := []meta.Ino{create(from, "f", meta.File), create(deep, "g", meta.File)}
			want := map[meta.Ino][]byte{}
			for i, ino := range inos {
				want[ino] = testBlocks(16, byte(i))
				r.mustWrite(ino, 0, want[ino])
			}
			r.convert(inos...)

			for _, name := range []string{"f", "d"} {
				r.mustApply(meta.Rename{OldDir: from, OldName: name, NewDir: to, NewName: name})
			}

			toleratedFailures := func() int {
				least := placement.MaxCopies
				for _, ino := range inos {
					for _, e := range r.extents(ino) {
						least = min(least, len(e.Location.Peers)-max(1, int(e.Location.Data)))
					}
				}
				return least
			}

			seemsDone := func() bool {
				v := r.metaView()
				defer v.Close()
				moving, err := v.HasPendingMoves()
				if err != nil {
					t.Fatal(err)
				}
				return !moving && r.extentsBelowTarget() == 0
			}

			for _, step := range []func() error{
				func() error { return r.RelayoutMoved(ctx) },
				func() error { return r.ConvertMoved(ctx, 1<<40) },
				func() error { r.restoreCopies(); return nil },
			} {
				if seemsDone() && toleratedFailures() < tc.wantTolerated {
					t.Fatalf("nothing seems left to do, and the files survive %d failures", toleratedFailures())
				}
				if err := step(); err != nil {
					t.Fatal(err)
				}
			}

			if !seemsDone() || toleratedFailures() != tc.wantTolerated {
				t.Fatalf("done: %v; the files survive %d failures", seemsDone(), toleratedFailures())
			}
			r.runUntilIdle()
			r.checkStoresMatchMaps(inos...)
			r.requireContents(want)
		})
	}
}
