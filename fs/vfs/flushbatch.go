package vfs

import (
	"context"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/writeback"
)

// flushTogether flushes closed files, and does not wait until other mounts see them. The bytes of a small file are
// usually a single writeback.Payload. All such files are stored together, with one request to each peer.
func (f *FS) flushTogether(ctx context.Context, files []closedFile) {
	var all []*flushRun
	var slow []func() error
	for _, c := range files {
		n := c.node
		if f.discard(n) {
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
		fl := n.file.Take(writeback.How{})
		f.unlockNode(n)
		n.endTurn()
		if fl == nil {
			continue
		}
		t := f.start(n, fl)
		if _, look := t.next.(writeback.Look); look {
			f.step(&t, f.do(ctx, &t))
		}
		if a, place := t.next.(writeback.Place); place {
			if p, ok := f.inline(n.ino, a); ok {
				f.step(&t, p)
			}
		}
		all = append(all, &t)
	}
	f.placeTogether(ctx, all)
	for _, t := range all {
		land := func() error {
			_ = f.finish(ctx, t) // if it fails, the file's next close or fsync reports the error
			return nil
		}
		if _, propose := t.next.(writeback.Propose); propose && f.inNewDir(t.n) {
			_ = land() // the op only enters the local queue, which is too fast to be worth a goroutine
		} else {
			slow = append(slow, land)
		}
	}
	_ = inParallel(slow)
}

// placeTogether stores the bytes of all flushes that have only one payload, with one WriteAll for each layout. If
// WriteAll fails, these flushes later store their bytes separately.
func (f *FS) placeTogether(ctx context.Context, all []*flushRun) {
	shared := map[placement.Layout][]*flushRun{}
	for _, t := range all {
		if p, ok := t.next.(writeback.Place); ok && len(p.Payloads) == 1 && !p.Hard {
			shared[p.Layout] = append(shared[p.Layout], t)
		}
	}
	for layout, some := range shared {
		if len(some) == 1 {
			continue
		}
		since := f.blocks.Moment()
		data, notes := make([][]byte, len(some)), make([]blockstore.Note, len(some))
		for i, t := range some {
			p := t.next.(writeback.Place)
			data[i], notes[i] = p.Payloads[0].Bytes(), f.note(t.n.ino, p.Payloads[0], p.Session)
		}
		placed, err := f.blocks.WriteAll(ctx, data, notes, layout)
		if err != nil {
			continue
		}
		for i, t := range some {
			f.step(t, writeback.Placed{
				Payloads: [][]extent.Extent{placed[i]}, Notes: notes[i : i+1], Since: since,
			})
		}
	}
}
