package meta

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/fault"
	"dfs/net/testenv"
)

func newQuotaDrive(t *testing.T) *driveFixture {
	d := newDrive(t, 2)
	d.applyFact(state.RaiseFormatLevel{Level: level.Newest})
	return d
}

func (d *driveFixture) createFilledFile(dir Ino, name string, blocks uint32) Ino {
	d.t.Helper()
	ino := d.mustApply(Create{Dir: dir, Name: name, Type: File, Mode: 0o644, Time: 1}).Inode.Ino
	if blocks > 0 {
		d.write(ino, d.newExtent(0, blocks, 1))
	}
	return ino
}

func (d *driveFixture) dirsAwaitingCount() []Ino {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	list, err := v.DirsAwaitingCount(0, ListMax)
	if err != nil {
		d.t.Fatal(err)
	}
	return list
}

// finishQuotaWalks applies CountQuotaTrees until no directory awaits its count.
func (d *driveFixture) finishQuotaWalks() {
	d.t.Helper()
	for range 1000 {
		list := d.dirsAwaitingCount()
		if len(list) == 0 {
			return
		}
		d.mustApply(CountQuotaTrees{Dirs: list})
	}
	d.t.Fatal("the walk does not end")
}

func (d *driveFixture) quotas() []Quota {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	list, err := v.Quotas()
	if err != nil {
		d.t.Fatal(err)
	}
	return list
}

func (d *driveFixture) requireQuotaUsage(dir Ino, blocks, files int64) {
	d.t.Helper()
	list := d.quotas()
	i := slices.IndexFunc(list, func(q Quota) bool { return q.Dir == dir })
	if i < 0 || list[i].Bytes != blocks*512 || list[i].Files != files {
		d.t.Fatalf("quotas %+v, want %d blocks and %d files in %d", list, blocks, files, dir)
	}
}

// applyBatched applies an op in a Batch, as a mount does after it has already answered the program.
func (d *driveFixture) applyBatched(op Op) error {
	d.t.Helper()
	failures, err := d.ApplyBatch(Batch{Ops: []Op{op}})
	if err != nil {
		d.t.Fatal(err)
	}
	if len(failures) > 0 {
		return failures[0].Err
	}
	return nil
}

func TestQuotaRefusesGrowth(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.createDir(Root, "top")
	inside := d.createFilledFile(top, "in", 4)
	big := d.createFilledFile(Root, "big", 7)
	small := d.createFilledFile(Root, "small", 6)
	d.mustApply(SetQuota{Dir: top, MaxBytes: 10 * 512, MaxFiles: 2})

	d.requireRefused(fault.Quota, Rename{OldDir: Root, OldName: "big", NewDir: top, NewName: "big"})
	d.requireRefused(fault.Quota, CloneRange{Src: big, Dst: inside, DstOff: 4 * 512, N: 7 * 512})
	d.mustApply(Rename{OldDir: Root, OldName: "small", NewDir: top, NewName: "small"})
	d.requireQuotaUsage(top, 10, 2)

	for _, typ := range []InodeType{File, Dir, Fifo} {
		d.requireRefused(fault.Quota, Create{Dir: top, Name: "more", Type: typ})
	}
	d.requireRefused(fault.Quota, Rename{OldDir: top, OldName: "in", NewDir: top, NewName: "x", Flags: RenameWhiteout})
	d.requireRefused(fault.Quota, Link{Ino: d.createFilledFile(top, Nameless, 0), Dir: top, Name: "more"})
	d.mustApply(Link{Ino: inside, Dir: top, Name: "again"})
	d.mustApply(CloneRange{Src: big, Dst: inside, N: 4 * 512})

	d.write(small, d.newExtent(6, 5, 1))
	if err := d.applyBatched(Create{Dir: top, Name: "answered", Type: File}); err != nil {
		t.Fatal(err)
	}
	d.requireQuotaUsage(top, 15, 3)
	d.mustApply(Rename{OldDir: Root, OldName: "big", NewDir: top, NewName: "small"}) // it is smaller than the old one
	d.mustApply(Unlink{Dir: top, Name: "answered"})
	d.requireQuotaUsage(top, 11, 2)

	d.mustApply(SetQuota{Dir: top, MaxBytes: SameLimit, MaxFiles: NoLimit})
	if got, want := d.quotas(), (Quota{top, 11 * 512, 2, 10 * 512, NoLimit}); len(got) != 1 || got[0] != want {
		t.Fatalf("%+v, want %+v", got, want)
	}
	d.requireRefused(fault.NotDir, SetQuota{Dir: inside})
	d.requireRefused(fault.Invalid, SetQuota{Dir: top, MaxBytes: -3})
}

func TestQuotaBoundaryRefusesLinksAndDirectoryMoves(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.createDir(Root, "top")
	a, b := d.createDir(top, "a"), d.createDir(top, "b")
	deep := d.createDir(b, "deep")
	d.createDir(a, "moving")
	linkedFile := d.createFilledFile(Root, "both", 3)
	d.mustApply(Link{Ino: linkedFile, Dir: a, Name: "both"})
	d.mustApply(SetQuota{Dir: top, MaxBytes: 1 << 20, MaxFiles: NoLimit})
	if d.stat(deep).Tree == d.stat(a).Tree {
		t.Fatal("the walk has ended too early for this test")
	}

	d.mustApply(Rename{OldDir: a, OldName: "moving", NewDir: deep, NewName: "moving"})
	d.requireRefused(fault.Cross, Rename{OldDir: top, OldName: "b", NewDir: Root, NewName: "b"})
	d.finishQuotaWalks()
	d.requireQuotaUsage(top, 3, 5)

	d.requireRefused(fault.Cross, Link{Ino: linkedFile, Dir: Root, Name: "third"})
	d.requireRefused(fault.Cross, Link{Ino: d.createFilledFile(Root, "out", 1), Dir: a, Name: "out"})
	d.requireRefused(fault.Cross, Rename{OldDir: a, OldName: "both", NewDir: Root, NewName: "x"})
	d.requireRefused(fault.Cross,
		Rename{OldDir: Root, OldName: "out", NewDir: top, NewName: "b", Flags: RenameExchange})
	d.mustApply(Rename{OldDir: Root, OldName: "both", NewDir: Root, NewName: "renamed"})
	d.mustApply(Rename{OldDir: Root, OldName: "top", NewDir: d.createDir(Root, "other"), NewName: "top"})
	d.requireQuotaUsage(top, 3, 5)
	d.mustApply(Unlink{Dir: a, Name: "both"})
	d.requireQuotaUsage(top, 0, 4)
}

func TestOuterQuotaCountsAndLimitsInnerTree(t *testing.T) {
	d := newQuotaDrive(t)
	outer := d.createDir(Root, "outer")
	inner := d.createDir(d.createDir(outer, "between"), "inner")
	d.createFilledFile(inner, "f", 5)
	d.mustApply(SetQuota{Dir: inner, MaxBytes: NoLimit, MaxFiles: 100})
	d.mustApply(SetQuota{Dir: outer, MaxBytes: NoLimit, MaxFiles: 3})
	d.finishQuotaWalks()

	d.requireQuotaUsage(inner, 5, 1)
	d.requireQuotaUsage(outer, 5, 3)
	d.requireRefused(fault.Quota, Create{Dir: inner, Name: "g", Type: File})
	d.mustApply(Rename{OldDir: inner, OldName: "f", NewDir: outer, NewName: "f"})
	d.requireQuotaUsage(inner, 0, 0)
	d.requireQuotaUsage(outer, 5, 3)
}

// Two batched moves swap an outer and an inner quota tree, before the walk has seen the first move.
func TestQuotaCountsSurviveSwapOfNestedTrees(t *testing.T) {
	d := newQuotaDrive(t)
	a := d.createDir(Root, "a")
	b := d.createDir(d.createDir(a, "between"), "b")
	d.createFilledFile(b, "f", 5)
	for _, dir := range []Ino{a, b} {
		d.mustApply(SetQuota{Dir: dir, MaxBytes: NoLimit, MaxFiles: 100})
		d.finishQuotaWalks()
	}

	err := errors.Join(d.applyBatched(Rename{OldDir: a, OldName: "between", NewDir: Root, NewName: "between"}),
		d.applyBatched(Rename{OldDir: Root, OldName: "a", NewDir: b, NewName: "a"}))
	if err != nil {
		t.Fatal(err)
	}

	d.finishQuotaWalks()
	d.requireQuotaUsage(a, 0, 0)
	d.requireQuotaUsage(b, 5, 2)
}

// A directory of long symbolic links does not fit into one op.
func TestQuotaWalkSplitsLargeDirectoryIntoOps(t *testing.T) {
	d := newQuotaDrive(t)
	top := d.createDir(Root, "top")
	for i := range 480 {
		d.mustApply(Create{Dir: top, Name: fmt.Sprint(i), Type: Symlink, Target: strings.Repeat("x", TargetMax)})
	}
	d.mustApply(SetQuota{Dir: top, MaxBytes: NoLimit, MaxFiles: 1})
	d.finishQuotaWalks()
	d.requireQuotaUsage(top, 0, 480)
}

// treeListing is the drive as a walk over all names finds it.
type treeListing struct {
	dirs    []Ino
	entries []NameInDir
	inos    []Ino
	inodes  map[Ino]Inode
	parents map[Ino][]Ino // for each inode, the directories of its names
}

func (d *driveFixture) listTree() treeListing {
	v := d.view()
	defer v.Close()
	listing := treeListing{dirs: []Ino{Root}, inodes: map[Ino]Inode{Root: d.stat(Root)}, parents: map[Ino][]Ino{}}
	for i := 0; i < len(listing.dirs); i++ {
		list, err := v.List(listing.dirs[i], 0, 1<<20)
		if err != nil {
			d.t.Fatal(err)
		}
		for _, e := range list {
			ino := e.Inode.Ino
			listing.entries = append(listing.entries, NameInDir{listing.dirs[i], e.Name})
			listing.inos = append(listing.inos, ino)
			listing.inodes[ino] = e.Inode
			listing.parents[ino] = append(listing.parents[ino], listing.dirs[i])
			if e.Inode.Type == Dir {
				listing.dirs = append(listing.dirs, ino)
			}
		}
	}
	return listing
}

// requireQuotasMatchRecount compares the counters with a plain count of the trees. quotaDirs has the directories that
// were given a quota.
func (d *driveFixture) requireQuotasMatchRecount(quotaDirs map[Ino]bool) {
	d.t.Helper()
	listing := d.listTree()
	quotasAbove := func(dir Ino) (tops []Ino) { // the quotas of dir and above, the innermost first
		for ; ; dir = listing.parents[dir][0] {
			if quotaDirs[dir] {
				tops = append(tops, dir)
			}
			if dir == Root {
				return append(tops, 0)
			}
		}
	}

	want := map[Ino]Quota{}
	for ino, n := range listing.inodes {
		dirs := listing.parents[ino]
		if n.Type == Dir {
			dirs = []Ino{ino}
		}
		i := slices.IndexFunc(dirs, func(dir Ino) bool { return quotasAbove(dir)[0] == n.Tree })
		if i < 0 || (n.Tree == 0 && slices.ContainsFunc(dirs, func(dir Ino) bool { return quotasAbove(dir)[0] != 0 })) {
			d.t.Fatalf("inode %d counts for %d, and has names in %v; quotas: %v", ino, n.Tree, dirs, quotaDirs)
		}

		for _, top := range quotasAbove(dirs[i]) {
			q := want[top]
			if top != ino {
				q.Bytes += int64(n.Blocks) * 512
				q.Files++
			}
			want[top] = q
		}
	}
	delete(want, 0)

	got := d.quotas()
	for _, q := range got {
		if w, ok := want[q.Dir]; !ok || q.Bytes != w.Bytes || q.Files != w.Files {
			d.t.Fatalf("%+v, want %+v (%v)", q, w, ok)
		}
	}
	if len(got) != len(want) {
		d.t.Fatalf("quotas %+v, want %+v", got, want)
	}
}

// randomQuotaOp returns an op on the drive that listing describes.
func (d *driveFixture) randomQuotaOp(r *rand.Rand, listing treeListing) Op {
	dir := listing.dirs[r.IntN(len(listing.dirs))]
	name := string(rune('a' + r.IntN(5)))
	n := r.IntN(100)
	if n < 25 || len(listing.entries) == 0 {
		return Create{Dir: dir, Name: name, Type: []InodeType{File, Dir}[r.IntN(2)]}
	}

	i := r.IntN(len(listing.entries))
	e := listing.entries[i]
	ino := listing.inos[i]
	other := listing.inos[r.IntN(len(listing.inos))]
	switch {
	case n < 33:
		return Link{Ino: ino, Dir: dir, Name: name}
	case n < 40:
		return Unlink{Dir: e.Dir, Name: e.Name}
	case n < 46:
		return Rmdir{Dir: e.Dir, Name: e.Name}
	case n < 68:
		return Rename{
			OldDir:  e.Dir,
			OldName: e.Name,
			NewDir:  dir,
			NewName: name,
			Flags:   []uint32{0, 0, RenameExchange, RenameWhiteout}[r.IntN(4)],
		}
	case n < 76:
		written := d.newExtent(r.Int64N(20), 1+r.Uint32N(8), 1)
		return Commit{
			Ino:      ino,
			Extents:  []extent.Extent{written},
			End:      written.End(),
			TruncGen: listing.inodes[ino].TruncGen,
		}
	case n < 79:
		return SetAttr{Ino: ino, Mask: SetSize, Size: r.Int64N(20 * blockstore.Size)}
	case n < 81:
		return PunchHole{Ino: ino, Off: r.Int64N(20) * 512, N: 2048}
	case n < 84:
		return CloneRange{Src: other, Dst: ino, N: extent.Floor(listing.inodes[other].Size)}
	case n < 86:
		v := d.view()
		defer v.Close()
		orphans, _ := v.Orphans(0, 10)
		return ReapOrphans{Inos: orphans}
	case n < 90:
		return SetQuota{Dir: dir, MaxBytes: 512 * r.Int64N(200), MaxFiles: r.Int64N(100)}
	case n < 94:
		return SetQuota{Dir: max(Root, listing.inodes[ino].Tree), MaxBytes: NoLimit, MaxFiles: NoLimit}
	}

	if list := d.dirsAwaitingCount(); len(list) > 0 {
		dir = list[r.IntN(len(list))]
	}
	return CountQuotaTrees{Dirs: []Ino{dir}}
}

// Random histories change the drive during unfinished walks, also with ops that the log may not refuse. When the walks
// have ended, the counters equal a plain count. After the removal of all quotas nothing is left of them.
func TestQuotasAgreeWithARecount(t *testing.T) {
	seed := testenv.Seed(t)
	for i := range testenv.ByTier[uint64](1, 3, 3) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			d := newQuotaDrive(t)
			r := rand.New(rand.NewPCG(seed, i))
			quotaDirs := map[Ino]bool{}

			for step := range 500 {
				op := d.randomQuotaOp(r, d.listTree())
				var err error
				if TraitsOf(op).Route == Batched && r.IntN(2) == 0 {
					if err = d.applyBatched(op); errors.Is(err, fault.Quota) || errors.Is(err, fault.Cross) {
						t.Fatalf("%T%+v was answered, and is refused: %v", op, op, err)
					}
				} else if _, err = d.Apply(context.Background(), op); errors.Is(err, fault.Corrupt) {
					t.Fatal(err)
				}

				if q, ok := op.(SetQuota); ok && err == nil {
					quotaDirs[q.Dir] = q.MaxBytes != NoLimit
				}
				if step%100 == 99 {
					d.finishQuotaWalks()
				}
				if step%5 == 4 && len(d.dirsAwaitingCount()) == 0 {
					d.requireQuotasMatchRecount(quotaDirs)
				}
			}

			for _, q := range d.quotas() {
				d.mustApply(SetQuota{Dir: q.Dir, MaxBytes: NoLimit, MaxFiles: NoLimit})
			}
			d.finishQuotaWalks()
			d.requireQuotasMatchRecount(nil)

			v := d.view()
			defer v.Close()
			orphans, _ := v.Orphans(0, ListMax)
			for d.mustApply(ReapOrphans{Inos: orphans}).More {
			}
			for k := range d.dumpKeys() {
				if k[1] == 'Q' || k[1] == 'y' {
					t.Fatalf("%q is left", k)
				}
			}
		})
	}
}
