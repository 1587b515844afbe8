package upkeep

import (
	"bytes"
	"crypto/ed25519"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/disks"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/blockstore/segment"
	"dfs/blockstore/storetest"
	"dfs/cluster/identity"
	"dfs/cluster/statelog"
	"dfs/fs/drive"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

// Once the holders report a commit as synced, the leader frees the bytes that the commit has replaced.
func TestCommitReportedAsSyncedSurvivesPowerCut(t *testing.T) {
	ctx := t.Context()
	testDisk := disktest.Attach(t, t.TempDir())
	opts := disks.Options{
		Data:  testDisk.Root(),
		First: segment.Options{Capacity: 256 << 20},
		Free:  func(string) (int64, error) { return 1 << 40, nil },
	}
	store, err := disks.Open(opts)
	must(t, err)
	stored := storetest.Extent(1, 4)
	span := blockstore.Span{Extent: stored.ID, Count: 4}
	must(t, store.Put(ctx, stored))

	log := logWithUnsyncedCommit(t, span)
	id, _, err := identity.Create(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), time.Now)
	must(t, err)
	state := &drive.MetaStore{Client: &statelog.Client{Machine: log.Machine()}}
	maintainer := &StoreMaintainer{Dependencies: Dependencies{ID: id, Store: state}, Blocks: store}
	if !maintainer.syncLocalExtents(ctx, log.Index()) || maintainer.SyncedIndex.Load() != log.Index() {
		t.Errorf("commits up to %d are reported as synced, want %d", maintainer.SyncedIndex.Load(), log.Index())
	}

	testDisk.CutPower(func() { must(t, store.Close()) })
	store, err = disks.Open(opts)
	must(t, err)
	defer store.Close()
	got := make([]byte, len(stored.Data))
	if err := store.Get(ctx, span, got); err != nil || !bytes.Equal(got, stored.Data) {
		t.Errorf("the power cut has taken the extent: %v", err)
	}
}

func logWithUnsyncedCommit(t *testing.T, span blockstore.Span) *metatest.Local {
	log, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 1})
	must(t, err)
	created, err := log.Apply(t.Context(), meta.Create{Dir: meta.Root, Name: "f", Type: meta.File, Mode: 0o644})
	must(t, err)
	e := extent.Extent{Span: span, Location: placement.ExtentLocation{Data: 1, Peers: log.Peers()}}
	_, err = log.Apply(t.Context(), meta.Commit{Ino: created.Inode.Ino, Extents: []extent.Extent{e}, End: span.Bytes()})
	must(t, err)
	return log
}
