package delegate_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/fstest"
	"dfs/net/fault"
)

// singleCopyBlocks is a drive that has room for only one copy.
type singleCopyBlocks struct {
	*fstest.Blocks
	stored atomic.Int32
}

func (b *singleCopyBlocks) Write(
	ctx context.Context, data []byte, owner blockstore.ExtentOwner, layout placement.Layout, synced bool,
) ([]extent.Extent, error) {
	if layout.Copies != 1 {
		return nil, fault.NoSpace
	}
	b.stored.Add(1)
	return b.Blocks.Write(ctx, data, owner, layout, synced)
}

// The drive fills up after a close has returned. These bytes are kept as one copy, and others are refused.
func TestClosedFileGetsOneCopyOnAFullDrive(t *testing.T) {
	mount := newMount(t, t.TempDir())
	mount.startJournaledTree(t)
	blocks := &singleCopyBlocks{Blocks: mount.blocks}
	fs := fstest.NewFS(mount.log.Machine(), mount.manager, blocks, mount.manager,
		fsOptions(mount.manager, mount.log.Session(), mount.journal))
	tree := subtree{fstest.Paths(fs), "own"}

	writeFile(t, tree, "closed", "kept")
	if blocks.stored.Load() != 0 {
		t.Fatal("the flush was not delayed")
	}

	fs.FlushAll(t.Context())
	if got := readText(t, mount.otherMount(), "closed"); got != "kept" {
		t.Errorf("another mount reads %q", got)
	}

	f, err := tree.Open("large", fstest.Flags{Write: true, Create: true})
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(make([]byte, 13<<20), 0)
	if err = errors.Join(err, f.Close()); !errors.Is(err, fault.NoSpace) || blocks.stored.Load() != 1 {
		t.Errorf("a file that does not fit: %v; %d writes with one copy", err, blocks.stored.Load())
	}
}

// Neither the drive nor the new journal takes the bytes of a replay.
func TestReplayWithoutRoomKeepsItsRecords(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	mount.blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	writeFile(t, mount.startJournaledTree(t), "f", "the only copy")

	successor := mount.startSuccessor(dir)
	successor.journal.Disable()
	replayJournal(t, successor, successor.leftovers)
	must(t, successor.journal.Forget())

	left, err := successor.journal.ReadUnsealed(mount.log.Session())
	must(t, err)
	if files, err := successor.manager.UnsentFilesIn(left, successor.fs); err != nil || len(files) != 1 {
		t.Errorf("%d files wait for a rescue: %v", len(files), err)
	}
}
