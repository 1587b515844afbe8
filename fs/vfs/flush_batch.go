package vfs

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/writeback"
)

// flushBatch flushes closed files together, and does not wait until other mounts see them. The bytes of a small file
// are usually a single writeback.Payload, and many of those share one request to each peer. All files share one sync.
func (f *FS) flushBatch(ctx context.Context, files []closedFile) {
	var runs []*flushRun
	var slowFlushes []func() error
	for _, c := range files {
		n := c.node
		if f.discardIfRemoved(n) {
			continue
		}
		if !n.tryLockFlush() { // another caller has just begun to flush or truncate the file
			slowFlushes = append(slowFlushes, func() error {
				_ = f.flushNode(ctx, n, flushOptions{skipRelease: true})
				return nil
			})
			continue
		}

		f.lockNode(n)
		fl := n.file.TakeFlush(writeback.FlushOptions{SharesSync: true})
		f.unlockNode(n)
		n.unlockFlush()
		if fl == nil {
			continue
		}

		// Each flush stops before its first request to a peer, so that the files can share their requests.
		run := f.startFlush(n, fl)
		if _, readsState := run.nextAction.(writeback.ReadFileState); readsState {
			f.stepFlush(&run, f.doAction(ctx, &run))
		}
		runs = append(runs, &run)
	}

	f.fetchBatch(ctx, runs)
	for _, run := range runs {
		if a, isPlace := run.nextAction.(writeback.PlacePayloads); isPlace {
			if p, ok := f.placeInline(run.node.ino, a); ok {
				f.stepFlush(run, p)
			}
		}
	}
	f.placeBatch(ctx, runs)
	f.syncBatch(ctx, runs)

	for _, run := range runs {
		finish := func() error {
			_ = f.finishFlush(ctx, run) // if it fails, the file's next close or fsync reports the error
			return nil
		}
		if _, isPropose := run.nextAction.(writeback.ProposeCommit); isPropose && f.hasWriteBack(run.node) {
			_ = finish() // the op only enters the local queue, which is too fast to be worth a goroutine
		} else {
			slowFlushes = append(slowFlushes, finish)
		}
	}

	_ = inParallel(slowFlushes)
}

// batchFetchTimeout limits the time for which a batch waits for old blocks.
const batchFetchTimeout = 100 * time.Millisecond

// fetchBatch carries out the action FetchBlocks for all flushes that wait for it, so that appends can share their
// requests and their sync too. A flush whose read fails or is slow later goes on alone.
func (f *FS) fetchBatch(ctx context.Context, runs []*flushRun) {
	ctx, cancel := context.WithTimeout(ctx, batchFetchTimeout)
	defer cancel()

	var reads []func() error
	for _, run := range runs {
		if _, fetches := run.nextAction.(writeback.FetchBlocks); !fetches {
			continue
		}
		reads = append(reads, func() error {
			if fetched, ok := f.doAction(ctx, run).(writeback.FetchResult); ok {
				f.stepFlush(run, fetched)
			}
			return ctx.Err()
		})
	}

	_ = inParallel(reads)
}

// batchRequestMax limits the bytes of the files that share one request to a peer.
const batchRequestMax = 1 << 20

// placeBatch carries out the action PlacePayloads for all flushes that wait for it. Flushes with the same layout share
// requests of up to batchRequestMax bytes, which run in parallel.
func (f *FS) placeBatch(ctx context.Context, runs []*flushRun) {
	type request struct {
		flushes []*flushRun
		bytes   int64
	}

	var writes []func() error
	openRequests := map[placement.Layout]*request{}
	for _, run := range runs {
		p, ok := run.nextAction.(writeback.PlacePayloads)
		if !ok {
			continue
		}

		r := openRequests[p.Layout]
		bytes := p.Size
		if len(p.Payloads) > 1 {
			bytes = batchRequestMax // it goes alone
		}
		if r == nil || r.bytes+bytes > batchRequestMax {
			r = &request{}
			openRequests[p.Layout] = r
			writes = append(writes, func() error { f.placeInOneRequest(ctx, r.flushes, p.Layout); return nil })
		}
		r.flushes = append(r.flushes, run)
		r.bytes += bytes
	}

	_ = inParallel(writes)
}

// placeInOneRequest stores the bytes of one flush, or those of several with one payload each. If their shared request
// fails, these flushes later store their bytes separately.
func (f *FS) placeInOneRequest(ctx context.Context, runs []*flushRun, layout placement.Layout) {
	if len(runs) == 1 {
		f.stepFlush(runs[0], f.doAction(ctx, runs[0]))
		return
	}

	restartMark := f.blocks.RestartMark()
	data := make([][]byte, len(runs))
	owners := make([]blockstore.ExtentOwner, len(runs))
	for i, run := range runs {
		p := run.nextAction.(writeback.PlacePayloads)
		data[i] = p.Payloads[0].Bytes()
		owners[i] = f.extentOwner(run.node.ino, p.Payloads[0], p.Session)
	}

	placed, err := f.blocks.WriteAll(ctx, data, owners, layout)
	if err != nil {
		return
	}

	for i, run := range runs {
		f.stepFlush(run, writeback.PayloadPlacementResult{
			Payloads:    [][]extent.Extent{placed[i]},
			Notes:       owners[i : i+1],
			RestartMark: restartMark,
		})
	}
}

// syncBatch answers the Sync actions of all flushes with one sync. If that fails, each flush later syncs alone.
func (f *FS) syncBatch(ctx context.Context, runs []*flushRun) {
	var waiting []*flushRun
	var combined writeback.SyncExtents
	for _, run := range runs {
		if a, ok := run.nextAction.(writeback.SyncExtents); ok {
			waiting = append(waiting, run)
			combined = combined.With(a)
		}
	}
	if len(waiting) == 0 {
		return
	}

	if synced, ok := f.doAction(ctx, &flushRun{nextAction: combined}).(writeback.SyncResult); ok {
		for _, run := range waiting {
			f.stepFlush(run, synced)
		}
	}
}
