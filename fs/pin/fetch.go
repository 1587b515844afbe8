package pin

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	fetchConcurrency = 6   // extents that are fetched at once; each takes up to 12 MiB of memory
	batchFiles       = 256 // of one tree; then the other trees have their turn

	retryFirst   = time.Second
	retryMax     = 8 * time.Second
	retryPerFile = 200 * time.Microsecond // more for each failed file, so that many tries keep no processor busy
)

// fetchAttempt is one attempt to get all blocks of a file.
type fetchAttempt struct {
	tree *pinnedTree
	ino  meta.Ino
	err  error
}

// runFetcher fetches the wanted files, and repeats failed attempts.
func (set *Set) runFetcher(ctx context.Context) {
	var retryTimer <-chan time.Time // nil if no try has failed since the last repetition
	pause := retryFirst
	failedFiles := 0
	warned := false

	for ctx.Err() == nil {
		attempts := set.nextAttempts(ctx)
		set.runAttempts(ctx, attempts)
		n, err := set.recordResults(ctx, attempts)
		failedFiles += n
		if err != nil && !warned && ctx.Err() == nil {
			set.opts.Log.Warn("pinned files cannot be fetched yet; see dfsctl pin list", "err", err)
			warned = true
		}

		if len(attempts) == 0 {
			_ = set.opts.Cache.Sync(ctx) // after a failure the cache doubts its pieces
		} else {
			clock.Wake(set.fetcherWake)
		}

		switch {
		case retryTimer != nil:
		case failedFiles > 0:
			retryTimer = time.After(pause + time.Duration(failedFiles)*retryPerFile)
			pause = min(2*pause, retryMax)
			failedFiles = 0
		case len(attempts) == 0:
			pause = retryFirst
			warned = false
		}

		select {
		case <-set.fetcherWake:
		case <-retryTimer:
			retryTimer = nil
			_ = set.withTrees(ctx, func() error { set.requeueFiles(false); return nil })
		case <-set.opts.Cache.Unverified():
			_ = set.withTrees(ctx, func() error { set.requeueFiles(true); return nil })
		case <-ctx.Done():
		}
	}
}

// requeueFiles queues the files that are known to lack blocks, or looks at all files.
func (set *Set) requeueFiles(all bool) {
	for _, t := range set.trees {
		if all {
			for ino := range t.nodes {
				t.queueFetch(ino)
			}
			continue
		}
		for ino := range t.incompleteFiles {
			t.queueFetch(ino)
		}
	}
}

// forgetFailures makes the files that lack blocks count as untried.
func (set *Set) forgetFailures() {
	for _, t := range set.trees {
		for ino := range t.incompleteFiles {
			t.incompleteFiles[ino] = nil
		}
	}
	set.requeueFiles(false)
}

// nextAttempts takes some wanted files of each tree. It takes none before the cache may evict, because room could be
// missing only for that reason.
func (set *Set) nextAttempts(ctx context.Context) (attempts []*fetchAttempt) {
	_ = set.withTrees(ctx, func() error {
		for _, t := range set.trees {
			for i := 0; set.firstScanDone && i < batchFiles && len(t.fetchQueue) > 0; i++ {
				if n := t.nodes[t.fetchQueue[0]]; n != nil {
					n.isQueued = false
					attempts = append(attempts, &fetchAttempt{tree: t, ino: t.fetchQueue[0]})
				}
				t.fetchQueue = t.fetchQueue[1:]
			}
		}
		return nil
	})
	return attempts
}

// runAttempts carries the attempts out. It reads the maps again, because replicas move without a change of the spans.
func (set *Set) runAttempts(ctx context.Context, attempts []*fetchAttempt) {
	var group errgroup.Group
	group.SetLimit(fetchConcurrency)
	var mu sync.Mutex // guards the errors of the tries

	for _, attempt := range attempts {
		fail := func(err error) {
			mu.Lock()
			defer mu.Unlock()
			attempt.err = cmp.Or(attempt.err, err)
		}

		for from := int64(0); from >= 0 && ctx.Err() == nil; {
			m, next, err := set.readExtents(attempt.ino, from)
			from = next

			// A file that was deleted meanwhile needs no blocks.
			if !errors.Is(err, fault.NotExist) {
				fail(err)
			}
			for _, e := range m {
				group.Go(func() error {
					fail(set.opts.Cache.Ensure(ctx, e.Span,
						func(ctx context.Context, s blockstore.Span, dst []byte) error {
							return set.opts.Fetch(ctx, s, e.Location, dst)
						}))
					return nil
				})
			}
		}
	}

	group.Wait()
}

func (set *Set) readExtents(ino meta.Ino, from int64) (m extent.Map, next int64, err error) {
	v, err := set.opts.View()
	if err != nil {
		return nil, -1, err
	}
	defer v.Close()
	return storedExtents(v, ino, from)
}

// recordResults notes the results of attempts. It returns the number of files that still lack blocks, and one of their
// errors.
func (set *Set) recordResults(ctx context.Context, attempts []*fetchAttempt) (failed int, firstErr error) {
	_ = set.withTrees(ctx, func() error {
		for _, attempt := range attempts {
			switch n := attempt.tree.nodes[attempt.ino]; {
			case n == nil:
			case attempt.tree.isCached(n):
				delete(attempt.tree.incompleteFiles, attempt.ino)
			case !n.isQueued: // otherwise its map has changed, and the error may concern the old one
				attempt.tree.incompleteFiles[attempt.ino] = attempt.err
				set.lackedRoom = set.lackedRoom || errors.Is(attempt.err, fault.NoSpace)
				failed++
				firstErr = cmp.Or(firstErr, attempt.err)
			}
		}
		return nil
	})
	return failed, firstErr
}
