package meta

import (
	"cmp"
	"context"
	"hash/crc32"
	"math"

	"dfs/blockstore"
	"dfs/net/fault"
)

// HistoryUsage is the bytes that only snapshots and the trash hold, counted without replicas. They count for no limit.
type HistoryUsage struct {
	ByQuota map[Ino]int64 // by the directories of Quotas; each includes the quotas inside
	Outside int64         // bytes outside of all quotas
	Total   int64
}

// historyRefsMax is about the most reference counts that CountHistory remembers. It is a variable for tests.
var historyRefsMax int64 = 1 << 19

// CountHistory predicts what the removal of all snapshots and of the whole trash would free, and divides that among the
// quotas. Bytes belong to the directory in which their file was, or else to the nearest one above it that still has a
// name. A block that the histories of several quotas share counts for one of them. progress is called for each file.
func (v *StateView) CountHistory(
	ctx context.Context, progress func(done, total int64),
) (HistoryUsage, error) {
	c := &historyCounter{
		ctx:         ctx,
		view:        v,
		progress:    progress,
		bytesByTree: map[Ino]int64{},
		trees:       map[dirInSnapshot]Ino{},
	}
	err := c.plan()
	for ; err == nil && c.pass < c.passes; c.pass++ {
		err = c.countPass()
	}
	if err != nil {
		return HistoryUsage{}, err
	}
	return c.sumByQuota()
}

// historyCounter is the state of CountHistory. It must remember the references to each shared extent that it meets. To
// bound that memory, it divides the extents among several passes.
type historyCounter struct {
	ctx      context.Context
	view     *StateView
	progress func(done, total int64)

	pass, passes int64
	done, total  int64 // shadows, orphans and entries of the trash, in all passes
	forecast     *FreeingForecast
	trees        map[dirInSnapshot]Ino // a cache for treeOfDir
	bytesByTree  map[Ino]int64
}

// plan finds the number of passes, and the total for the progress.
func (c *historyCounter) plan() error {
	sharedExtents, sharedErr := c.countKeys('s')
	shadows, shadowsErr := c.countKeys('Y')
	orphans, orphansErr := c.countKeys('o')
	trash, trashErr := c.view.Trash()
	c.passes = 1 + sharedExtents/historyRefsMax
	c.total = c.passes * (shadows + orphans + int64(trash.Entries))
	return cmp.Or(sharedErr, shadowsErr, orphansErr, trashErr)
}

// countKeys returns the number of keys of a kind; see state_keys.go.
func (c *historyCounter) countKeys(kind byte) (n int64, err error) {
	err = scan(c.view.r, keyPrefix(kind), nil, func(_, _ []byte) (bool, error) {
		n++
		return true, c.checkContext()
	})
	return n, err
}

func (c *historyCounter) checkContext() error {
	if c.ctx.Err() == nil {
		return nil
	}
	return fault.WrapKind("count history", fault.KindOfContext(c.ctx), c.ctx.Err())
}

// advance reports the progress before the next file. It returns an error if the context has ended.
func (c *historyCounter) advance() error {
	c.done++
	c.progress(c.done, c.total)
	return c.checkContext()
}

// countPass counts the extents of the current pass in all shadows, orphans and entries of the trash.
func (c *historyCounter) countPass() (err error) {
	c.forecast, err = c.view.NewFreeingForecast(nil)
	if err != nil {
		return err
	}

	err = scan(c.view.r, keyPrefix('Y'), nil, func(k, b []byte) (bool, error) {
		s, err := decodeShadow(k, b)
		if err = cmp.Or(err, c.advance()); err != nil {
			return false, err
		}
		return true, c.countShadow(s)
	})
	if err != nil {
		return err
	}

	// An orphan's pieces move to a shadow only when it is reaped, which takes a while after a large removal.
	err = scan(c.view.r, keyPrefix('o'), nil, func(k, _ []byte) (bool, error) {
		if err := c.advance(); err != nil {
			return false, err
		}
		ino := Ino(uint64At(k, 2))
		return true, c.countShadow(shadowIndexEntry{file: ino, ino: ino, number: math.MaxUint64})
	})
	if err != nil {
		return err
	}
	return c.countTrash()
}

// countShadow counts the bytes of a shadow, or of an orphan, for the directory in which a snapshot has its file. It
// leaves out the pieces that no listed snapshot needs: they wait for pruning, or belong to a far state.
func (c *historyCounter) countShadow(s shadowIndexEntry) error {
	shadow, found, err := getInode(c.view.r, s.ino)
	if err != nil || !found || shadow.Type != File || shadow.InTrash() {
		return err
	}
	seenBy, err := c.forecast.keptSnapshots.newestContaining(s.file, 0, s.number)
	if err != nil {
		return err
	}
	bytes, err := c.release(&shadow, seenBy)
	if err != nil || bytes == 0 {
		return err
	}

	atSnapshot := snapshotReader{c.view.r, seenBy}
	file, _, err := getInode(atSnapshot, s.file)
	if err != nil {
		return err
	}
	links, _, err := backlinks(atSnapshot, &file)
	if err != nil {
		return err
	}
	if len(links) == 0 { // the name is older than backlinks
		c.bytesByTree[file.Tree] += bytes
		return nil
	}
	return c.addToDir(dirInSnapshot{seenBy, links[0].dir}, bytes)
}

func (c *historyCounter) countTrash() error {
	const pageSize = 256
	retentions, err := c.view.TrashRetentions()
	if err != nil {
		return err
	}

	counted := map[Ino]bool{} // only files with several entries
	for _, retention := range retentions {
		for after, more := (TrashKey{Keep: retention}), true; more; {
			page, err := c.view.TrashAfter(after, pageSize)
			if err != nil {
				return err
			}
			for _, e := range page {
				if err := cmp.Or(c.advance(), c.countTrashEntry(e, counted)); err != nil {
					return err
				}
				after = e.Key
			}
			more = len(page) == pageSize
		}
	}
	return nil
}

// countTrashEntry counts the bytes of a file that only the trash keeps for the directory of e. counted has the files
// with several entries that are done.
func (c *historyCounter) countTrashEntry(e TrashEntry, counted map[Ino]bool) error {
	if e.Type != File || counted[e.Ino] {
		return nil
	}
	file, found, err := getInode(c.view.r, e.Ino)
	if err != nil || !found || !file.InTrash() || file.isAllInline() {
		return err
	}
	if file.TrashEntries() > 1 {
		counted[e.Ino] = true
	}

	bytes, err := c.release(&file, math.MaxUint64)
	if err != nil || bytes == 0 {
		return err
	}
	return c.addToDir(dirInSnapshot{dir: e.Dir}, bytes)
}

// release drops, in the forecast, the references of those records of n that belong to this pass. It returns the bytes
// that thereby lose their last reference, and that were written before the given snapshot.
func (c *historyCounter) release(n *Inode, snapshot uint64) (bytes int64, err error) {
	err = c.forecast.eachRecordBornSince(n, 0, func(rec extentRecord) error {
		if int64(crc32.ChecksumIEEE(rec.Span.Extent[:]))%c.passes != c.pass {
			return nil
		}

		var blocks uint32
		for _, p := range rec.holders() {
			gone, err := c.forecast.dropRefs(rec, p)
			if err != nil {
				return err
			}
			blocks = max(blocks, gone.Len())
		}
		if rec.bornAfter < snapshot {
			bytes += int64(blocks) * blockstore.Size
		}
		return c.checkContext()
	})
	return bytes, err
}

// addToDir adds bytes to the quota tree of a directory.
func (c *historyCounter) addToDir(at dirInSnapshot, bytes int64) (err error) {
	tree, known := c.trees[at]
	if !known {
		if tree, err = c.treeOfDir(at.dir, at.snapshot); err != nil {
			return err
		}
		if len(c.trees) > membershipCacheMax {
			clear(c.trees)
		}
		c.trees[at] = tree
	}
	c.bytesByTree[tree] += bytes
	return nil
}

// treeOfDir returns the present quota tree of a directory in a snapshot, or in the trash if snapshot is 0. It walks up
// to the nearest directory that still has a name. The tree numbers in old inodes would not do: they miss quotas that
// were set since, and versions have none.
func (c *historyCounter) treeOfDir(ino Ino, snapshot uint64) (tree Ino, _ error) {
	for range depthMax {
		dir, found, err := getInode(c.view.r, ino)
		if err != nil || (found && dir.Nlink > 0) {
			return dir.Tree, err
		}
		if snapshot != 0 {
			dir, found, err = getInode(snapshotReader{c.view.r, snapshot}, ino)
		}
		if err != nil || !found {
			return tree, err
		}
		tree = dir.Tree
		ino = dir.Parent
	}
	return tree, nil
}

// sumByQuota returns the result: the bytes of each tree count for all quotas around it.
func (c *historyCounter) sumByQuota() (HistoryUsage, error) {
	usage := HistoryUsage{ByQuota: map[Ino]int64{}}
	quotas, err := c.view.Quotas()
	if err != nil {
		return usage, err
	}
	for _, q := range quotas {
		usage.ByQuota[q.Dir] = 0
	}

	for tree, bytes := range c.bytesByTree {
		enclosing, err := c.view.QuotasOf(Inode{Tree: tree})
		if err != nil {
			return usage, err
		}

		isOutside := true
		for _, q := range enclosing {
			if _, isListed := usage.ByQuota[q.Dir]; isListed {
				usage.ByQuota[q.Dir] += bytes
				isOutside = false
			}
		}
		if isOutside {
			usage.Outside += bytes
		}
		usage.Total += bytes
	}
	return usage, nil
}
