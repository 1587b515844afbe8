package vfs

import (
	"context"
	"errors"

	"dfs/blockstore"
	"dfs/cluster/fault"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

const (
	triesMax  = 100 // limit on the tries of a look-up, create or copy that conflicts with other mounts
	placesMax = 4   // limit on the extents that one flush writes, or one read reads, in parallel
)

// flushRun is a flush that is being carried out.
type flushRun struct {
	n        *node
	flush    *writeback.Flush
	next     writeback.Action // the action to carry out next
	progress <-chan struct{}  // for writeback.Await: closed when another flush has made progress
}

// runFlush carries out a flush, and returns when its commit is applied here. It never waits for the release.
func (f *FS) runFlush(ctx context.Context, n *node, fl *writeback.Flush) error {
	t := f.start(n, fl)
	return f.finish(ctx, &t)
}

// start begins to carry out a flush.
func (f *FS) start(n *node, fl *writeback.Flush) flushRun {
	t := flushRun{n: n, flush: fl}
	f.step(&t, nil)
	return t
}

// finish carries out the rest of a flush.
func (f *FS) finish(ctx context.Context, t *flushRun) error {
	for {
		if e, ended := t.next.(writeback.End); ended {
			return f.afterFlush(t.n, e)
		}
		f.step(t, f.do(ctx, t))
	}
}

// do carries out the next action of a flush, with the time limit FlushTimeout. Two actions have no such limit. Place
// may take long on a slow link, and the pool aborts a transfer that stalls. Await ends when the other flush ends.
func (f *FS) do(ctx context.Context, t *flushRun) (answer writeback.Answer) {
	switch a := t.next.(type) {
	case writeback.Await:
		if err := await(ctx, t.progress); err != nil {
			return writeback.Stopped{Err: err}
		}
		return nil
	case writeback.Place:
		return f.place(ctx, t.n.ino, a)
	}
	ctx, cancel := context.WithTimeout(ctx, f.o.FlushTimeout)
	defer cancel()
	switch a := t.next.(type) {
	case writeback.Ask:
		happened, index, err := a.Commit.Outcome(ctx)
		return writeback.Asked{Happened: happened, Index: index, Err: err}
	case writeback.Look:
		return f.look(ctx, t.n.ino, a)
	case writeback.Fetch:
		return f.fetchOldBlocks(ctx, t.n.ino, a.Blocks)
	case writeback.Sync:
		o, err := f.sync(ctx, a.At, a.Since)
		if err != nil {
			return writeback.Stopped{Err: err}
		}
		return writeback.Synced{Outcome: o}
	case writeback.Propose:
		return f.propose(ctx, t.n.ino, a)
	}
	return nil
}

// step passes an answer to a flush, and records its next action.
func (f *FS) step(t *flushRun, answer writeback.Answer) {
	n := t.n
	var fragmented []int64
	defer func() {
		for _, off := range fragmented {
			f.o.Fragmented(n.ino, off)
		}
	}()
	at := f.lockNode(n)
	defer f.unlockNode(n)
	proposed, ok := answer.(writeback.Proposed)
	if ok && proposed.Err == nil {
		if proposed.Visible {
			f.merged.add(n.ino) // before the overlay is dropped: see merges
		}
		if p, is := t.next.(writeback.Propose); is && f.o.Fragmented != nil {
			fragmented = n.countFragmentsLocked(p.Op.Extents, f.o.FragmentsMax)
		}
	}
	t.next = n.file.Step(at, t.flush, answer)
	switch a := t.next.(type) {
	case writeback.Await:
		t.progress = n.progress.C()
	case writeback.End:
		f.noteUnsynced(n.ino, a.Unsynced) // before n.unflushed returns false: see syncRecent
		n.progress.Send()
	default:
		if ok { // wake the readers that wait for the outcome of this op
			n.progress.Send()
		}
	}
}

// afterFlush deletes unused extents, drops overlays and logs errors after a flush.
func (f *FS) afterFlush(n *node, e writeback.End) error {
	for _, s := range e.Discard {
		f.blocks.Discard(s.Span, s.Note, s.Location.Peers)
	}
	f.forgetReleased(n)
	switch {
	case e.Dropped:
		f.lostBytes.Store(true)
		f.o.Log.Error("flush failed; its bytes are dropped", "ino", n.ino, "err", e.Err)
	case e.Err != nil:
		f.o.Log.Warn("flush failed; the bytes stay in memory", "ino", n.ino, "err", e.Err)
	}
	return e.Err
}

// look reads the newest attributes of a file, and the blocks that the flush changes in part.
func (f *FS) look(ctx context.Context, ino meta.Ino, a writeback.Look) writeback.Answer {
	var l writeback.Looked
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		l = writeback.Looked{Index: v.Index()}
		if l.Inode, err = v.Stat(ino); err != nil {
			return err
		}
		if l.Shortened, err = v.Shortened(l.Inode); err != nil {
			return err
		}
		for _, off := range a.Partial(l.Inode.Size) {
			m, err := v.Extents(ino, off, blockstore.Size)
			if err != nil {
				return err
			}
			e, _ := blockAt(m, off)
			l.Blocks = append(l.Blocks, e)
		}
		return nil
	})
	switch {
	case errors.Is(err, fault.NotExist):
		return writeback.Stopped{Err: fault.Because("vfs flush", fault.Stale, err), Gone: true}
	case err != nil:
		return writeback.Stopped{Err: err}
	}
	return l
}

// place stores the bytes of a flush on peers. It writes the payloads, which become extents, in parallel.
func (f *FS) place(ctx context.Context, ino meta.Ino, a writeback.Place) writeback.Answer {
	if p, ok := f.inline(ino, a); ok {
		return p
	}
	p := writeback.Placed{
		Payloads: make([][]extent.Extent, len(a.Payloads)), Notes: make([]blockstore.Note, len(a.Payloads)),
		Since: f.blocks.Moment(),
	}
	puts := make([]func() error, len(a.Payloads))
	for i, l := range a.Payloads {
		p.Notes[i] = f.note(ino, l, a.Session)
		puts[i] = func() (err error) {
			p.Payloads[i], err = f.blocks.Write(ctx, l.Bytes(), p.Notes[i], a.Layout, a.Hard)
			return err
		}
	}
	if len(puts) == 1 {
		p.Err = puts[0]()
	} else {
		p.Err = inParallel(puts)
	}
	return p
}

// note returns the note that is stored with the extents of a payload. It says for which file, offset and session they
// were written.
func (f *FS) note(ino meta.Ino, l writeback.Payload, session uint64) blockstore.Note {
	return blockstore.Note{Ino: uint64(ino), Off: l.Off(), Session: session, Time: int64(f.now())}
}

// propose commits an op in the flush's session, or not at all.
func (f *FS) propose(ctx context.Context, ino meta.Ino, a writeback.Propose) writeback.Answer {
	var r writeback.Proposed
	r.Result, r.Err = f.proposer.ApplyUnder(ctx, a.Session, a.Op)
	r.Visible = r.Result.Index == 0
	r.Gone = errors.Is(r.Err, fault.Stale) && f.gone(ino)
	return r
}

// gone reports whether a file no longer exists.
func (f *FS) gone(ino meta.Ino) bool {
	return errors.Is(f.newest(func(v meta.View) error {
		_, err := v.Stat(ino)
		return err
	}), fault.NotExist)
}

// blockAt returns the one-block extent of m at off.
func blockAt(m extent.Map, off int64) (extent.Extent, bool) {
	for _, e := range m {
		if e.Off <= off && off < e.End() {
			return e.Clip(off, off+1)
		}
	}
	return extent.Extent{}, false
}
