package vfs

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/writeback"
)

// flushTogether flushes closed files, and does not wait until other mounts see them. The bytes of a small file are
// usually a single writeback.Payload. All such files are stored together, with few requests to each peer. All
// files share one sync.
func (f *FS) flushTogether(ctx context.Context, files []closedFile) {
	var all []*flushRun
	var slow []func() error
	for _, c := range files {
		n := c.node
		if f.discardIfRemoved(n) {
			continue
		}
		if !n.tryTurn() { // another caller has just begun to flush or truncate the file
			slow = append(slow, func() error {
				_ = f.flushNode(ctx, n, flushOptions{skipRelease: true})
				return nil
			})
			continue
		}

		f.lockNode(n)
		fl := n.file.TakeFlush(writeback.FlushOptions{Together: true})
		f.unlockNode(n)
		n.endTurn()
		if fl == nil {
			continue
		}

		// Each flush stops before its first request to a peer, so that the files can share their requests.
		t := f.startFlush(n, fl)
		if _, look := t.next.(writeback.ReadFileState); look {
			f.stepFlush(&t, f.doAction(ctx, &t))
		}
		if a, place := t.next.(writeback.PlacePayloads); place {
			if p, ok := f.placeInline(n.ino, a); ok {
				f.stepFlush(&t, p)
			}
		}
		all = append(all, &t)
	}

	f.placeTogether(ctx, all)
	f.syncTogether(ctx, all)

	for _, t := range all {
		land := func() error {
			_ = f.finishFlush(ctx, t) // if it fails, the file's next close or fsync reports the error
			return nil
		}
		if _, propose := t.next.(writeback.ProposeCommit); propose && f.inNewDir(t.n) {
			_ = land() // the op only enters the local queue, which is too fast to be worth a goroutine
		} else {
			slow = append(slow, land)
		}
	}

	_ = inParallel(slow)
}

// requestBytes limits the bytes of the files that share one request.
const requestBytes = 1 << 20

// placeTogether stores the bytes of all flushes that are ready for that.
func (f *FS) placeTogether(ctx context.Context, all []*flushRun) {
	type request struct {
		flushes []*flushRun
		bytes   int64
	}

	var puts []func() error
	filling := map[placement.Layout]*request{}
	for _, t := range all {
		p, ok := t.next.(writeback.PlacePayloads)
		if !ok {
			continue
		}

		r := filling[p.Layout]
		bytes := p.Size
		if len(p.Payloads) > 1 {
			bytes = requestBytes // it goes alone
		}
		if r == nil || r.bytes+bytes > requestBytes {
			r = &request{}
			filling[p.Layout] = r
			puts = append(puts, func() error { f.placeInOneRequest(ctx, r.flushes, p.Layout); return nil })
		}
		r.flushes = append(r.flushes, t)
		r.bytes = r.bytes + bytes
	}

	_ = inParallel(puts)
}

// placeInOneRequest stores the bytes of one flush, or those of several with one payload each. If their shared request
// fails, these flushes later store their bytes separately.
func (f *FS) placeInOneRequest(ctx context.Context, some []*flushRun, layout placement.Layout) {
	if len(some) == 1 {
		f.stepFlush(some[0], f.doAction(ctx, some[0]))
		return
	}

	since := f.blocks.RestartMark()
	data := make([][]byte, len(some))
	notes := make([]blockstore.ExtentOwner, len(some))
	for i, t := range some {
		p := t.next.(writeback.PlacePayloads)
		data[i] = p.Payloads[0].Bytes()
		notes[i] = f.extentOwner(t.n.ino, p.Payloads[0], p.Session)
	}

	placed, err := f.blocks.WriteAll(ctx, data, notes, layout)
	if err != nil {
		return
	}

	for i, t := range some {
		f.stepFlush(t, writeback.PlaceResult{Payloads: [][]extent.Extent{placed[i]}, Notes: notes[i : i+1],
			Since: since})
	}
}

// syncTogether answers the Sync actions of all flushes with one sync. If that fails, each flush later syncs alone.
func (f *FS) syncTogether(ctx context.Context, all []*flushRun) {
	var waiting []*flushRun
	var sum writeback.SyncExtents
	for _, t := range all {
		if a, ok := t.next.(writeback.SyncExtents); ok {
			waiting = append(waiting, t)
			sum = sum.With(a)
		}
	}
	if len(waiting) == 0 {
		return
	}

	if synced, ok := f.doAction(ctx, &flushRun{next: sum}).(writeback.SyncResult); ok {
		for _, t := range waiting {
			f.stepFlush(t, synced)
		}
	}
}
