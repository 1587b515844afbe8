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
	ctx context.Context, data []byte, note blockstore.ExtentOwner, w placement.Layout, hard bool,
) ([]extent.Extent, error) {
	if w.Copies != 1 {
		return nil, fault.NoSpace
	}
	b.stored.Add(1)
	return b.Blocks.Write(ctx, data, note, w, hard)
}

// The drive fills up after a close has returned. These bytes are kept as one copy, and others are refused.
func TestClosedFileGetsOneCopyOnAFullDrive(t *testing.T) {
	r := newMount(t, t.TempDir())
	r.startJournaledTree(t)
	b := &singleCopyBlocks{Blocks: r.blocks}
	fs := fstest.NewFS(r.log.Machine(), r.manager, b, r.manager, fsOptions(r.manager, r.log.Session(), r.journal))
	tree := subtree{fstest.Paths(fs), "own"}

	writeFile(t, tree, "closed", "kept")
	if b.stored.Load() != 0 {
		t.Fatal("the flush was not delayed")
	}

	fs.FlushAll(t.Context())
	if got := readText(t, r.otherMount(), "closed"); got != "kept" {
		t.Errorf("another mount reads %q", got)
	}

	f, err := tree.Open("large", fstest.Flags{Write: true, Create: true})
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(make([]byte, 13<<20), 0)
	if err = errors.Join(err, f.Close()); !errors.Is(err, fault.NoSpace) || b.stored.Load() != 1 {
		t.Errorf("a file that does not fit: %v; %d writes with one copy", err, b.stored.Load())
	}
}

// Neither the drive nor the new journal takes the bytes of a replay.
func TestReplayWithoutRoomKeepsItsRecords(t *testing.T) {
	dir := t.TempDir()
	r := newMount(t, dir)
	r.blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	writeFile(t, r.startJournaledTree(t), "f", "the only copy")

	next := r.startSuccessor(dir)
	next.journal.Disable()
	replayJournal(t, next, next.leftovers)
	must(t, next.journal.Forget())

	left, err := next.journal.ReadUnsealed(r.log.Session())
	must(t, err)
	if files, err := next.manager.UnsentFilesIn(left, next.fs); err != nil || len(files) != 1 {
		t.Errorf("%d files wait for a rescue: %v", len(files), err)
	}
}
