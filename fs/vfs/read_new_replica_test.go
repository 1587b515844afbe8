package vfs_test

import (
	"context"
	"errors"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// deadPeer is a data plane in which the peer that gets all writes does not answer reads.
type deadPeer struct {
	*fstest.Blocks
	reads int
}

func (d *deadPeer) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
	d.reads++
	if len(l.Peers) == 1 && l.Peers[0] == d.Peer {
		return fault.Unreachable
	}
	return d.Blocks.Read(ctx, s, l, p)
}

// A leader may commit a new replica, and die with the old one before a mount has learnt of it.
func TestReadFindsNewlyAddedReplica(t *testing.T) {
	for _, added := range []bool{false, true} {
		local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2})
		must(t, err)
		blocks := &deadPeer{Blocks: fstest.NewBlocks()}
		blocks.Peer = local.Peers()[0]

		var ino meta.Ino
		catchUp := func(ctx context.Context) error {
			if !added {
				return nil
			}
			old := extentMapOf(t, &fstest.Drive{Meta: local}, ino)
			next := old[0]
			next.Location.Peers = []cluster.PeerID{local.Peers()[0], local.Peers()[1]}
			_, err := local.Apply(ctx, meta.ReplaceExtents{Ino: ino, Old: old, New: []extent.Extent{next}})
			return err
		}

		fs := fstest.NewFS(local.Machine(), local, blocks, coherencetest.SingleMount{Store: local},
			vfs.Options{Session: local.Session(), CatchUp: catchUp})
		ino, h := createFile(t, fs, "f")
		_, err = fs.Write(bg, h, 0, make([]byte, 4096), false)
		must(t, err)
		must(t, fs.Fsync(bg, h))

		n, err := fs.Read(bg, h, 0, make([]byte, 4096))
		if (added && (n != 4096 || err != nil)) ||
			(!added && (!errors.Is(err, fault.Unreachable) || blocks.reads != 1)) {
			t.Errorf("replica added %v: %d bytes after %d reads, %v", added, n, blocks.reads, err)
		}
	}
}

// healingBlocks fails the first corruptReads reads, as if the replica were corrupt and the other holder away.
type healingBlocks struct {
	*fstest.Blocks
	corruptReads int
}

func (h *healingBlocks) Read(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, p []byte) error {
	h.corruptReads--
	if h.corruptReads >= 0 {
		return fault.WrapKind("read", fault.Unreachable, fault.Corrupt)
	}
	return h.Blocks.Read(ctx, s, l, p)
}

// While rotten bytes cross a slow link, their replica may be healed and the other holder may leave.
func TestReadFindsNewlyHealedReplica(t *testing.T) {
	for corruptReads, want := range map[int]error{1: nil, 2: fault.Unreachable} {
		local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2})
		must(t, err)
		blocks := &healingBlocks{Blocks: fstest.NewBlocks()}
		blocks.Peer = local.Peers()[0]
		fs := fstest.NewFS(local.Machine(), local, blocks, coherencetest.SingleMount{Store: local},
			vfs.Options{Session: local.Session(), CatchUp: func(context.Context) error { return nil }})

		_, h := createFile(t, fs, "f")
		_, err = fs.Write(bg, h, 0, make([]byte, 4096), false)
		must(t, err)
		must(t, fs.Fsync(bg, h))

		blocks.corruptReads = corruptReads
		if _, err := fs.Read(bg, h, 0, make([]byte, 4096)); !errors.Is(err, want) {
			t.Errorf("after %d rotten answers: %v, want %v", corruptReads, err, want)
		}
	}
}
