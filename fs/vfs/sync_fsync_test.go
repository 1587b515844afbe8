package vfs_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// mapReadCounter counts the reads of maps in a store.
type mapReadCounter struct {
	meta.Store
	reads *atomic.Int64
}

type countingView struct {
	meta.View
	reads *atomic.Int64
}

func (s mapReadCounter) At(index uint64) (meta.View, error) {
	v, err := s.Store.At(index)
	return countingView{v, s.reads}, err
}

func (v countingView) Extents(ino meta.Ino, off, n int64) (extent.Map, error) {
	v.reads.Add(1)
	return v.View.Extents(ino, off, n)
}

func (v countingView) ExtentsFrom(ino meta.Ino, off int64, limit int) (extent.Map, error) {
	v.reads.Add(1)
	return v.View.ExtentsFrom(ino, off, limit)
}

// downPeers is a data plane in which some peers do not sync.
type downPeers struct {
	*fstest.Blocks
	down []cluster.PeerID
}

func (d *downPeers) Sync(
	ctx context.Context, at []placement.ExtentLocation, patient bool,
) (failed []cluster.PeerID, err error) {
	for _, l := range at {
		if !slices.ContainsFunc(l.Peers, func(p cluster.PeerID) bool { return !slices.Contains(d.down, p) }) {
			return d.down, fault.Unreachable
		}
	}
	_, err = d.Blocks.Sync(ctx, at, patient)
	return d.down, err
}

// An fsync reads the file's map only for unsynced bytes of older mounts. Their holders must sync.
func TestFsyncReadsTheMapOnlyForUnsyncedBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	store := mapReadCounter{d.Meta, new(atomic.Int64)}
	blocks := &downPeers{Blocks: d.Blocks}
	fs := d.NewPlainFSOn(store, blocks, coherencetest.SingleMount{Store: store}, vfs.Options{})
	ino, h := createFile(t, fs, "f")
	writeString(t, fs, h, 0, "bytes")
	must(t, fs.Flush(bg, h))

	store.reads.Store(0)
	must(t, fs.Fsync(bg, h))
	if n := store.reads.Load(); n != 0 {
		t.Errorf("%d reads of the map", n)
	}

	d.Blocks.CutPower()
	if readContent(t, fs, ino) != "bytes" {
		t.Error("the bytes were not synced")
	}

	downPeer := cluster.PeerID{9}
	blocks.down = []cluster.PeerID{downPeer}
	v, err := d.Meta.At(0)
	must(t, err)
	defer v.Close()
	m, err := v.Extents(ino, 0, 1)
	must(t, err)
	e := m[0]
	e.Location.Peers = []cluster.PeerID{d.Blocks.Peer, downPeer}
	_, err = d.Meta.Apply(bg, meta.Commit{Ino: ino, Extents: extent.Map{e}})
	must(t, err)
	must(t, fs.Fsync(bg, h))

	d.Blocks.Peer, blocks.down = d.Meta.Peers()[0], []cluster.PeerID{d.Blocks.Peer}
	ino, _ = createUnsynced(t, d, "older", "only on the peer that is down")
	if err := fsyncWithNewHandle(t, fs, ino); !errors.Is(err, fault.Unreachable) {
		t.Errorf("fsync without the only peer of an extent: %v", err)
	}
}

// All fsyncs that arrive during another one share the next, and each covers its own bytes.
func TestConcurrentFsyncsShareOneSync(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		ino, h := createFile(t, d.FS, "f")
		proceed := make(chan struct{})
		d.Blocks.OnWrite = func([]byte) error { <-proceed; return nil }

		var fsyncs sync.WaitGroup
		for i := range int64(8) {
			writeString(t, d.FS, h, i*4096, "x")
			fsyncs.Go(func() {
				if err := d.FS.Fsync(bg, h); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}

		close(proceed)
		fsyncs.Wait()
		if n := d.Blocks.SyncedWrites(); n != 2 {
			t.Errorf("%d syncs, want 2", n)
		}

		d.Blocks.CutPower()
		for i, c := range readContent(t, d.FS, ino) {
			if (c == 'x') != (i%4096 == 0) {
				t.Fatalf("%q at %d", c, i)
			}
		}
	})
}
