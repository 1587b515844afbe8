package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// world is a drive with its model, and blocks with known bytes.
type world struct {
	*drive
	m      *model
	r      *rand.Rand
	blocks map[blockstore.ID][]byte
	held   map[held]bool // blocks that peers ever received
	freed  map[held]bool // blocks that peers were told to delete

	notes   map[blockstore.ID]blockstore.ExtentOwner // of the extents that were written for one file
	swept   map[blockstore.ID]bool                   // extents that a sweep has deleted
	limited map[Ino]bool                             // directories with a quota; nil: there never was one
}

func newWorld(t *testing.T, seed, run uint64) *world {
	return &world{drive: newDrive(t, 4), m: newModel(), r: rand.New(rand.NewPCG(seed, run)),
		blocks: map[blockstore.ID][]byte{}, held: map[held]bool{}, freed: map[held]bool{},
		notes: map[blockstore.ID]blockstore.ExtentOwner{}, swept: map[blockstore.ID]bool{}}
}

// store gives the peers of a new extent its bytes.
func (w *world) store(ino Ino, e extent.Extent, data []byte) {
	w.blocks[e.Span.Extent] = slices.Clone(data)
	w.notes[e.Span.Extent] = blockstore.ExtentOwner{Ino: uint64(ino), Off: e.Off}
	each(e.Span, e.Location.Peers, func(h held) { w.held[h] = true })
}

// held is one block on one peer.
type held struct {
	peer  cluster.PeerID
	id    blockstore.ID
	block uint32
}

// each calls fn for every block of s on every peer.
func each(s blockstore.Span, peers []cluster.PeerID, fn func(held)) {
	for _, p := range peers {
		for k := range s.Count {
			fn(held{p, s.Extent, s.First + k})
		}
	}
}

// TestTheMachineIsATree applies random histories to the machine and the model. Results, trees and bytes must be equal,
// and no named block may be freed.
func TestTheMachineIsATree(t *testing.T) {
	s := testenv.Seed(t)
	for i := range testenv.ByTier[uint64](2, 6, 6) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			w := newWorld(t, s, i)
			if i%2 == 0 {
				w.fact(state.RaiseFormatLevel{Level: level.Newest})
			}
			for n := range 1500 {
				if i == 1 && n == 1000 { // an update
					w.fact(state.RaiseFormatLevel{Level: level.Newest})
				}
				w.step()
				if n%100 == 99 {
					w.compare()
				}
			}
			w.settle()
		})
	}
}

// endsDelegation returns the flag of a removal.
func (w *world) endsDelegation() bool { return w.machine.Level() >= level.WayBack && w.r.IntN(2) == 0 }

func (w *world) ino() Ino {
	if w.r.IntN(20) == 0 {
		return Ino(w.r.Uint64N(uint64(w.m.next) + 3))
	}
	return w.pick(func(*mfile) bool { return true })
}

func (w *world) pick(ok func(*mfile) bool) Ino {
	var list []Ino
	for i, f := range w.m.files {
		if ok(f) {
			list = append(list, i)
		}
	}
	if len(list) == 0 {
		return Root
	}
	slices.Sort(list)
	return list[w.r.IntN(len(list))]
}

func (w *world) aDir() Ino {
	if w.r.IntN(15) == 0 {
		return w.ino()
	}
	return w.pick(func(f *mfile) bool { return f.typ == Dir && (f.links > 0 || f.parent == Root) })
}

func (w *world) aFile() Ino { return w.pick(func(f *mfile) bool { return f.typ == File }) }

func (w *world) name() string { return string(rune('a' + w.r.IntN(7))) }

func (w *world) renameFlags() uint32 {
	if w.machine.Level() >= level.Safety && w.r.IntN(6) == 0 {
		return RenameWhiteout
	}
	return uint32(w.r.IntN(3))
}

func (w *world) step() {
	now := Time(w.clock)
	switch n := w.r.IntN(100); {
	case n < 20:
		typ := []InodeType{File, File, Dir, Dir, Symlink}[w.r.IntN(5)]
		op := Create{Dir: w.aDir(), Name: w.name(), Type: typ, Mode: 0o644, Time: now, Delegate: w.r.IntN(2) == 0}
		if typ == Symlink {
			op.Target = "t"
		}
		w.both(op)
	case n < 25:
		w.both(Link{Ino: w.ino(), Dir: w.aDir(), Name: w.name(), Time: now})
	case n < 33:
		w.both(Unlink{Dir: w.aDir(), Name: w.name(), Time: now, EndDelegation: w.endsDelegation()})
	case n < 37:
		w.both(Rmdir{Dir: w.aDir(), Name: w.name(), Time: now, EndDelegation: w.endsDelegation()})
	case n < 52:
		w.both(Rename{OldDir: w.aDir(), OldName: w.name(), NewDir: w.aDir(),
			NewName: w.name(), Flags: w.renameFlags(), Time: now})
	case n < 55:
		w.xattr(now)
	case n < 60:
		if i := w.aFile(); i != Root {
			w.both(SetAttr{Ino: i, Mask: SetSize, Size: w.r.Int64N([]int64{300, 40 * 512}[w.r.IntN(2)]), Time: now})
		}
	case n < 63:
		w.punch()
	case n < 72:
		w.clone(w.aFile())
	case n < 75:
		w.replace()
	case n < 77:
		w.pack()
	case n < 90:
		w.write()
	case n < 93:
		w.both(ReapOrphans{Inos: []Ino{w.ino()}})
	case n < 96:
		w.do(MarkCommitsDurable{Marks: w.markAll(w.Index()-min(w.Index(), w.r.Uint64N(20)), w.peers...)})
	case n < 97:
		w.moveShard()
	case n < 98:
		w.do(ConfirmFreed{Peer: w.peers[w.r.IntN(3)], Index: w.Index()})
	default:
		w.do(EndDelegation{Session: w.Session()})
	}

	w.track()
}

func (w *world) xattr(now Time) {
	ino := w.ino()
	name := []string{"user.a", "user.b", "trusted.c", Capability, "nowhere.d"}[w.r.IntN(5)]
	if w.r.IntN(3) == 0 {
		w.both(RemoveXattr{Ino: ino, Name: name, Time: now})
		return
	}
	w.both(SetXattr{Ino: ino, Name: name, Value: []byte(w.name()), Flags: uint32(w.r.IntN(3)), Time: now})
}

// both applies op to the machine and the model.
func (w *world) both(op Op) {
	w.t.Helper()
	var err error
	if TraitsOf(op).Effect.ChangesNames() && w.r.IntN(4) == 0 {
		err = w.batched(op)
	} else if _, err = w.Apply(context.Background(), op); w.byQuota(err) {
		return
	}
	w.m.marksSaves, w.m.endsSave = w.machine.Level() >= level.NoSurprises, w.endedSave(op)
	w.m.thinsSaves = w.machine.Level() >= level.Everyday
	want := w.m.apply(op)
	if got := fault.KindOf(err); (err != nil) != (want != 0) || (err != nil && got != want) {
		w.t.Fatalf("%T%+v: %v, want %v", op, op, err, want)
	}
}

// byQuota reports whether a quota has refused an op. The model does not foresee that, but checks that nothing changed.
func (w *world) byQuota(err error) bool {
	return w.limited != nil && (errors.Is(err, fault.Quota) || errors.Is(err, fault.Cross))
}

// allowed applies an op that only a quota may refuse.
func (w *world) allowed(op Op) bool {
	w.t.Helper()
	_, err := w.Apply(context.Background(), op)
	if err != nil && !w.byQuota(err) {
		w.t.Fatalf("%T%+v: %v", op, op, err)
	}
	return err == nil
}

// batched applies op in a Batch, and returns its error.
func (w *world) batched(op Op) error {
	failed, err := w.ApplyBatch(Batch{For: w.Session(), Ops: []Op{op}})
	if len(failed) > 0 {
		return failed[0].Err
	}
	return err
}

// write writes random bytes at a random offset, like a file system: in whole blocks, with completed edges.
func (w *world) write() {
	i := w.aFile()
	f := w.m.files[i]
	if f.typ != File {
		return
	}

	off := w.r.IntN(36 * 512)
	if w.r.IntN(3) == 0 {
		off &^= 511
	}
	n := 1 + w.r.IntN(4*512)
	if len(f.data) <= extent.InlineMax && w.r.IntN(2) == 0 {
		off, n = w.r.IntN(200), 1+w.r.IntN(56)
	}
	bytes := make([]byte, n)
	for k := range bytes {
		bytes[k] = byte(1 + w.r.IntN(255))
	}

	first, end := int64(off)&^511, extent.Ceil(int64(off+n))
	buf := w.read(i, first, end-first)
	v := w.view()
	m, _ := v.Extents(i, first, end-first)
	v.Close()
	var edges []ReadModifyWriteBlock
	for _, at := range []int64{first, end - 512} {
		e := ReadModifyWriteBlock{Off: at}
		if x, ok := m.Find(at); ok {
			e.Span = x.Block(at)
		}
		edges = append(edges, e)
	}

	f.data = resize(f.data, max(len(f.data), off+n))
	copy(f.data[off:], bytes)
	copy(buf[off-int(first):], bytes)

	var list []extent.Extent
	if tiny := len(f.data) <= extent.InlineMax; tiny {
		list = []extent.Extent{extent.NewInline(w.r.Uint32(), string(buf[:len(f.data)]))}
		first = end
	}
	for at := first; at < end; {
		c := min(int64(1+w.r.IntN(4)), (end-at)/512)
		e := w.extent(at/512, uint32(c), 1+w.r.IntN(3))
		w.store(i, e, buf[at-first:][:c*512])
		list = append(list, e)
		at = e.End()
	}

	op := Commit{Ino: i, Edges: edges, TruncGen: f.gen, Extents: list, End: int64(off + n), Time: Time(w.clock),
		Synced: w.r.IntN(3) == 0, EndDelegation: w.r.IntN(2) == 0}
	w.do(op)
	if w.r.IntN(5) == 0 { // proposed again with an unknown outcome, perhaps after others have shared it
		w.clone(i)
		if op.TruncGen == f.gen && w.shows(i, list) {
			op.Edges = nil
			w.do(op)
		}
	}
}

// read returns the bytes of a file according to its map.
func (w *world) read(i Ino, off, n int64) []byte {
	w.t.Helper()
	v := w.view()
	defer v.Close()
	in, err := v.Stat(i)
	if err != nil {
		w.t.Fatal(err)
	}
	m, err := v.Extents(i, off, n)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := m.Check(); err != nil {
		w.t.Fatal(err)
	}

	b := make([]byte, n)
	for _, e := range m.Slice(off, n) {
		if e.Inline != "" {
			part := b[max(0, e.Off-off):]
			e.CopyInline(max(0, off), part[:min(len(part), 512)])
			continue
		}
		data := slices.Clone(w.blocks[e.Span.Extent][e.Span.First*512:][:e.Span.Bytes()])
		if e.Tail != 0 {
			clear(data[len(data)-512+int(e.Tail):])
		}
		each(e.Span, e.Holders(), func(h held) {
			if w.freed[h] || w.swept[h.id] || !w.held[h] {
				w.t.Fatalf("%+v is named by inode %d, and was freed or never there", h, i)
			}
		})
		copy(b[max(0, e.Off-off):], data)
	}

	if end := in.Size - off; end < n {
		clear(b[max(0, end):])
	}
	return b
}

// track checks the latest changes for blocks that were freed twice.
func (w *world) track() {
	for _, c := range w.changes {
		for _, f := range c.Freed {
			each(f.Span, f.Peers, func(h held) {
				if w.freed[h] {
					w.t.Fatalf("%+v freed twice", h)
				}
				w.freed[h] = true
			})
		}
	}
	w.changes = w.changes[:0]
}

// compare compares the whole state of the machine with the model.
func (w *world) compare() {
	w.t.Helper()
	v := w.view()
	defer v.Close()
	w.compareNames(v)
	w.compareTrash(v)

	var blocks, extents uint64
	for i, f := range w.m.files {
		n, err := v.Stat(i)
		if err != nil {
			w.t.Fatal(err)
		}
		if n.Type != f.typ {
			w.t.Fatalf("inode %d has type %d", i, n.Type)
		}
		w.compareXattrs(v, i, f)
		if f.typ == Dir {
			w.compareDir(v, i, n, f)
			continue
		}

		if int(n.Nlink) != f.links {
			w.t.Fatalf("inode %d: %d links, want %d", i, n.Nlink, f.links)
		}
		if f.typ != File {
			continue
		}
		if n.Size != int64(len(f.data)) || n.TruncGen != f.gen {
			w.t.Fatalf("inode %d: size %d gen %d, want %d and %d", i, n.Size, n.TruncGen, len(f.data), f.gen)
		}
		if got := w.read(i, 0, n.Size); string(got) != string(f.data) {
			for k := range got {
				if got[k] != f.data[k] {
					w.t.Fatalf("inode %d differs at %d of %d", i, k, n.Size)
				}
			}
		}

		m, _ := v.Extents(i, 0, SizeMax)
		if uint64(m.Bytes()/512) != n.Blocks {
			w.t.Fatalf("inode %d says %d blocks and holds %d", i, n.Blocks, m.Bytes()/512)
		}
		if k := len(m); k > 0 && m[k-1].End() > extent.Ceil(n.Size) {
			w.t.Fatalf("inode %d holds blocks beyond its end", i)
		}
		blocks += n.Blocks
		extents += uint64(len(m))
	}

	for _, i := range must(v.AllShadows(0, 1<<20)) {
		m := w.extents(i)
		blocks += uint64(m.Bytes() / 512)
		extents += uint64(len(m))
	}

	u, err := v.Usage()
	if err != nil || u.Inodes != uint64(len(w.m.files)) || u.Blocks != blocks || u.Extents != extents {
		w.t.Fatalf("usage %+v %v, want %d inodes %d blocks %d extents", u, err, len(w.m.files), blocks, extents)
	}

	short, _, done, err := v.Repairs(ExtentScanCursor{}, 1<<20)
	var below uint64
	for _, s := range short {
		below += uint64(s.Extent.Span.Count)
	}
	sum, serr := v.Safety()
	if err != nil || serr != nil || !done || sum.Below != (DataAmount{uint64(len(short)), below}) {
		w.t.Fatalf("%d extents of %d blocks below target, the sum is %+v (%v, %v)", len(short), below, sum, err, serr)
	}
}

func (w *world) compareXattrs(v *MaintenanceQueryView, i Ino, f *mfile) {
	w.t.Helper()
	names, err := v.Xattrs(i)
	got := map[string]string{}
	for _, name := range names {
		value, err := v.Xattr(i, name)
		if err != nil {
			w.t.Fatal(err)
		}
		got[name] = string(value)
	}
	if err != nil || !maps.Equal(got, f.xattrs) {
		w.t.Fatalf("inode %d has %v (%v), want %v", i, got, err, f.xattrs)
	}
}

func (w *world) compareDir(v *MaintenanceQueryView, i Ino, n Inode, f *mfile) {
	w.t.Helper()
	subdirs := 0
	for _, c := range f.names {
		if w.m.files[c].typ == Dir {
			subdirs++
		}
	}

	want := 2 + subdirs
	if i != Root && f.links == 0 {
		want = 0
	} else if n.Parent != f.parent {
		w.t.Fatalf("directory %d has parent %d, want %d", i, n.Parent, f.parent)
	}
	if int(n.Nlink) != want || n.Size != int64(len(f.names)) {
		w.t.Fatalf("directory %d: %d links, %d entries, want %d and %d", i, n.Nlink, n.Size, want, len(f.names))
	}

	got := map[string]Ino{}
	var after DirCursor
	for {
		list, err := v.List(i, after, 3)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, e := range list {
			got[e.Name] = e.Inode.Ino
			after = e.Cursor
		}
		if len(list) < 3 {
			break
		}
	}
	if !maps.Equal(got, f.names) {
		w.t.Fatalf("directory %d lists %v, want %v", i, got, f.names)
	}
}

// settle finishes all waiting work and checks that nothing is left: no lists of freed or unsynced extents, and no
// orphans. Every block must be either named or freed.
func (w *world) settle() {
	w.t.Helper()
	for w.machine.Level() >= level.Safety && w.do(AddBacklinks{}).More {
	}
	for {
		v := w.view()
		orphans, _ := v.Orphans(0, 100)
		v.Close()
		if len(orphans) == 0 {
			break
		}
		w.both(ReapOrphans{Inos: orphans})
		w.track()
	}

	w.do(MarkCommitsDurable{Marks: w.markAll(w.Index(), w.peers...)})
	w.track()
	w.compare()

	for _, p := range w.peers {
		v := w.view()
		list, err := v.FreedFor(p, 0, 1<<20)
		v.Close()
		if err != nil {
			w.t.Fatal(err)
		}
		for _, f := range list {
			for _, s := range f.Spans {
				if !w.freed[held{p, s.Extent, s.First}] {
					w.t.Fatalf("%v is on a list and was never freed", s)
				}
			}
		}
		for w.do(ConfirmFreed{Peer: p, Index: w.Index()}).More {
		}
	}

	w.do(EndDelegation{Session: w.Session()})
	for k := range w.dump() {
		if strings.IndexByte("otgvwf", k[1]) >= 0 || (k[1] == 's' && !w.isNamed(k)) {
			w.t.Fatalf("%q is left", k)
		}
	}

	named := map[held]bool{}
	for i, f := range w.m.files {
		if f.typ != File {
			continue
		}
		for _, e := range w.extents(i) {
			each(e.Span, e.Holders(), func(h held) { named[h] = true })
		}
	}
	w.nameShards(named)
	for h := range w.held {
		if named[h] == w.freed[h] {
			w.t.Fatalf("%+v: named %v, freed %v", h, named[h], w.freed[h])
		}
	}
}
