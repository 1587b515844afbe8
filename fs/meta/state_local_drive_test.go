package meta

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// driveFixture is a Local under test. It records the changes of all applied entries.
type driveFixture struct {
	*Local
	t            *testing.T
	kv           *mem.Store
	clock        int64
	changes      []Change
	lastExtentID uint64
}

func newDrive(t *testing.T, peers int) *driveFixture {
	t.Helper()
	d := &driveFixture{t: t, kv: mem.New()}
	l, err := NewLocal(d.kv, LocalOptions{
		Peers: peers,
		Now:   func() time.Time { d.clock++; return time.Unix(0, d.clock) },
	})
	if err != nil {
		t.Fatal(err)
	}
	d.Local = l
	l.machine.Subscribe(d)
	return d
}

func (d *driveFixture) Applied(a state.AppliedEntry) { d.changes = append(d.changes, ChangeOf(a)) }
func (d *driveFixture) Reset(uint64)                 {}

func (d *driveFixture) lastChange() Change { return d.changes[len(d.changes)-1] }

func (d *driveFixture) mustApply(op Op) Result {
	d.t.Helper()
	r, err := d.Apply(context.Background(), op)
	if err != nil {
		d.t.Fatalf("%T%+v: %v", op, op, err)
	}
	return r
}

// requireRefused applies op, which must fail with kind and change nothing.
func (d *driveFixture) requireRefused(kind fault.Kind, op Op) {
	d.t.Helper()
	before := d.dumpKeys()
	_, err := d.Apply(context.Background(), op)
	if !errors.Is(err, kind) {
		d.t.Fatalf("%T%+v: %v, want %v", op, op, err, kind)
	}
	if after := d.dumpKeys(); len(before) != len(after) {
		d.t.Fatalf("%T%+v failed and changed something", op, op)
	} else {
		for k, v := range before {
			if after[k] != v {
				d.t.Fatalf("%T%+v failed and changed %q", op, op, k)
			}
		}
	}
}

// dumpKeys returns all keys and values of the metadata.
func (d *driveFixture) dumpKeys() map[string]string {
	d.t.Helper()
	m := map[string]string{}
	r := d.kv.At(d.kv.Newest())
	defer r.Close()
	if err := r.Scan([]byte{tag}, nil, func(k, v []byte) bool {
		m[string(k)] = string(v)
		return true
	}); err != nil {
		d.t.Fatal(err)
	}
	return m
}

func (d *driveFixture) view() *StateView {
	v, err := d.At(0)
	if err != nil {
		d.t.Fatal(err)
	}
	return v.(*StateView)
}

func (d *driveFixture) stat(ino Ino) Inode {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	n, err := v.Stat(ino)
	if err != nil {
		d.t.Fatal(err)
	}
	return n
}

func (d *driveFixture) createFile(name string) Ino {
	d.t.Helper()
	return d.mustApply(Create{Dir: Root, Name: name, Type: File, Mode: 0o644, Time: 1}).Inode.Ino
}

func (d *driveFixture) createDir(parent Ino, name string) Ino {
	d.t.Helper()
	return d.mustApply(Create{Dir: parent, Name: name, Type: Dir, Mode: 0o755, Time: 1}).Inode.Ino
}

// newExtent returns a new extent of count blocks at a block offset, on the first peers.
func (d *driveFixture) newExtent(block int64, count uint32, copies int) extent.Extent {
	d.lastExtentID++
	var id blockstore.ID
	appendUint64(id[:0], d.lastExtentID)
	return extent.Extent{
		Off:      block * 512,
		Span:     blockstore.Span{Extent: id, Count: count},
		Location: placement.ExtentLocation{Data: 1, Peers: d.peers[:copies]},
	}
}

// write commits whole blocks.
func (d *driveFixture) write(ino Ino, extents ...extent.Extent) Result {
	d.t.Helper()
	return d.mustApply(Commit{
		Ino:      ino,
		Extents:  extents,
		End:      extents[len(extents)-1].End(),
		TruncGen: d.stat(ino).TruncGen,
		Time:     5,
		Mtime:    5,
	})
}

// belowTarget returns the amount of data with less redundancy than its layout asks for.
func (d *driveFixture) belowTarget() DataAmount {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	s, err := v.Safety()
	if err != nil {
		d.t.Fatal(err)
	}
	return s.Below
}

func (d *driveFixture) usage() Usage {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	u, err := v.Usage()
	if err != nil {
		d.t.Fatal(err)
	}
	return u
}

// applyEntry applies several proposals as one entry.
func (d *driveFixture) applyEntry(proposals ...raft.Proposal) [][]byte {
	d.t.Helper()
	results, err := d.machine.Apply(d.Skip(), proposals)
	if err != nil {
		d.t.Fatal(err)
	}
	return results
}

// applyFact applies an op on the cluster's own state, such as its members or its format level.
func (d *driveFixture) applyFact(f state.ClusterFactOp) []byte {
	d.t.Helper()
	raw, err := d.Propose(state.Encode(f))
	if err == nil {
		raw, err = state.DecodeResult(raw)
	}
	if err != nil {
		d.t.Fatal(err)
	}
	return raw
}

func (d *driveFixture) syncMarks(index uint64, peers ...cluster.PeerID) (marks []PeerSyncedIndex) {
	for _, p := range peers {
		marks = append(marks, PeerSyncedIndex{p, index})
	}
	return marks
}

func TestLocalDriveStoresFiles(t *testing.T) {
	d := newDrive(t, 2)
	a := d.createDir(Root, "a")
	f := d.mustApply(Create{Dir: a, Name: "f", Type: File, Mode: 0o600, UID: 7, GID: 8, Time: 9, Delegate: true}).Inode
	if f.Nlink != 1 || f.Mode != 0o600 || f.UID != 7 || f.DelegatedTo != d.Session() ||
		f.Changed != d.lastChange().Index {
		t.Fatalf("%+v", f)
	}

	d.write(f.Ino, d.newExtent(0, 4, 2))
	v := d.view()
	defer v.Close()
	got, err := v.Lookup(a, "f")
	if err != nil || got.Size != 2048 || got.Blocks != 4 || got.DataGen != v.Index() {
		t.Fatalf("%+v %v", got, err)
	}

	list, err := v.List(Root, 0, 10)
	if err != nil || len(list) != 1 || list[0].Name != "a" || list[0].Inode.Ino != a {
		t.Fatalf("%+v %v", list, err)
	}
	m, err := v.Extents(f.Ino, 100, 1)
	if err != nil || len(m) != 1 || m[0].Span.Count != 4 {
		t.Fatalf("%+v %v", m, err)
	}

	if _, err := v.Lookup(f.Ino, "x"); !errors.Is(err, fault.NotDir) {
		t.Fatal(err)
	}
	if _, err := v.Lookup(a, "x"); !errors.Is(err, fault.NotExist) {
		t.Fatal(err)
	}
}
