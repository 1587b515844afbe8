package trash

import (
	"context"
	"math"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// Each retention has a queue of entries of its own. This file reads the queues in pages, and merges them.

// pageSize is the number of entries that are read at once.
const pageSize = 256

// keptBytesMax limits the entries that a UserView keeps in memory, which is enough for half a million. It reads the
// others again whenever it needs them. It is a variable for tests.
var keptBytesMax = 64 << 20

// page holds consecutive entries of one queue, the oldest first.
type page = []meta.StoredTrashEntry

// pageSource returns the next page of a queue, or an empty one at its end.
type pageSource func() (page, error)

// order is a direction through the trash.
type order int

const (
	oldestFirst order = 1
	newestFirst order = -1
)

// visitor gets one entry after the other, until it returns false or an error.
type visitor func(meta.StoredTrashEntry) (more bool, err error)

// decoded returns a visitor that passes whole entries to fn.
func decoded(fn func(meta.TrashEntry) (more bool, err error)) visitor {
	return func(stored meta.StoredTrashEntry) (bool, error) {
		e, err := stored.Decode()
		if err != nil {
			return false, err
		}
		return fn(e)
	}
}

// forEachOldestFirst calls fn for the entries of the trash from a log index on, in the order of their removal, until it
// returns false.
func forEachOldestFirst(
	ctx context.Context, v *meta.StateView, from uint64, fn func(meta.TrashEntry) (more bool, err error),
) error {
	retentions, err := v.TrashRetentions()
	if err != nil {
		return err
	}

	var sources []pageSource
	for _, keep := range retentions {
		after := keyBefore(keep, from)
		sources = append(sources, func() (page, error) {
			entries, err := v.StoredTrashAfter(after, pageSize)
			if len(entries) > 0 {
				after = entries[len(entries)-1].Key
			}
			return entries, err
		})
	}
	return mergeQueues(ctx, sources, oldestFirst, decoded(fn))
}

// keyBefore returns the key after which the entries of a queue from a log index on begin.
func keyBefore(keep meta.TrashRetention, index uint64) meta.TrashKey {
	return meta.TrashKey{Keep: keep, Index: max(index, 1) - 1, Op: math.MaxUint32}
}

// cursor is a position in a queue.
type cursor struct {
	source  pageSource
	entries page
	at      int
}

// turnPage moves to the beginning of the next page. The cursor has no entries at the end of its queue.
func (c *cursor) turnPage(ctx context.Context, o order) (err error) {
	if err := contextError(ctx); err != nil {
		return err
	}
	c.entries, err = c.source()
	c.at = 0
	if o == newestFirst {
		c.at = len(c.entries) - 1
	}
	return err
}

func contextError(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return fault.WrapKind("trash", fault.KindOfContext(ctx), ctx.Err())
}

// mergeQueues visits the entries of all queues in an order. The sources give their pages in the same order.
func mergeQueues(ctx context.Context, sources []pageSource, o order, visit visitor) error {
	var cursors []*cursor
	for _, source := range sources {
		c := &cursor{source: source}
		if err := c.turnPage(ctx, o); err != nil {
			return err
		}
		cursors = append(cursors, c)
	}

	for {
		var first *cursor
		for _, c := range cursors {
			if len(c.entries) == 0 {
				continue
			}
			if first == nil || c.entries[c.at].Key.Compare(first.entries[first.at].Key)*int(o) < 0 {
				first = c
			}
		}
		if first == nil {
			return nil
		}

		if more, err := visit(first.entries[first.at]); err != nil || !more {
			return err
		}

		first.at += int(o)
		if first.at < 0 || first.at == len(first.entries) {
			if err := first.turnPage(ctx, o); err != nil {
				return err
			}
		}
	}
}

// loadedPageSize is pageSize for a UserView, which always reads to the end.
const loadedPageSize = 1024

// loadedPage is a page that a UserView has read.
type loadedPage struct {
	after   meta.TrashKey
	entries page // nil beyond keptBytesMax
}

// load reads the whole trash, unless it has done so. An entry's path may lead through directories that were removed
// after it, so no path is known before the end.
func (v *UserView) load(ctx context.Context) error {
	if v.queues != nil {
		return nil
	}
	retentions, err := v.view.TrashRetentions()
	if err != nil {
		return err
	}

	queues := make([][]loadedPage, len(retentions))
	room := keptBytesMax
	for i, keep := range retentions {
		for after := keyBefore(keep, 0); ; {
			entries, err := v.readPage(ctx, after)
			if err != nil {
				return err
			}
			if len(entries) == 0 {
				break
			}

			loaded := loadedPage{after: after}
			room -= memoryOf(entries)
			if room >= 0 {
				loaded.entries = entries
			}
			queues[i] = append(queues[i], loaded)
			after = entries[len(entries)-1].Key
		}
	}

	v.queues = queues
	clear(v.dirs) // Find describes directories without knowing the removed ones
	return nil
}

// readPage reads a page for the first time, and notes its directories.
func (v *UserView) readPage(ctx context.Context, after meta.TrashKey) (page, error) {
	if err := contextError(ctx); err != nil {
		return nil, err
	}
	entries, err := v.view.StoredTrashAfter(after, loadedPageSize)
	if err != nil {
		return nil, err
	}

	for _, stored := range entries {
		head, err := stored.Head()
		if err != nil {
			return nil, err
		}
		if head.Type != meta.Dir {
			continue
		}
		e, err := stored.Decode()
		if err != nil {
			return nil, err
		}
		v.removedDirs[e.Ino] = e
	}
	return entries, nil
}

func memoryOf(entries page) int {
	const entryBytes = 48 // without the value
	size := cap(entries) * entryBytes
	for _, e := range entries {
		size += e.Size()
	}
	return size
}

// forEachStored visits all entries of the trash in an order.
func (v *UserView) forEachStored(ctx context.Context, o order, visit visitor) error {
	if err := v.load(ctx); err != nil {
		return err
	}

	var sources []pageSource
	for _, pages := range v.queues {
		if o == newestFirst {
			pages = slices.Clone(pages)
			slices.Reverse(pages)
		}
		sources = append(sources, func() (page, error) {
			if len(pages) == 0 {
				return nil, nil
			}
			next := pages[0]
			pages = pages[1:]
			if next.entries != nil {
				return next.entries, nil
			}
			return v.view.StoredTrashAfter(next.after, loadedPageSize)
		})
	}
	return mergeQueues(ctx, sources, o, visit)
}
