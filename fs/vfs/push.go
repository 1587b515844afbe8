package vfs

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"dfs/blockstore/hotspot"
	"dfs/fs/meta"
	"dfs/fs/vfs/readahead"
	"dfs/net/bufpool"
	"dfs/net/fault"
	"dfs/net/progress"
)

// A small read that misses the kernel's cache costs a request and a disk access or a round trip, some 50 to 200 us. A
// page in the cache costs half a microsecond. So if scattered reads keep returning to the same megabyte of a file (a
// stretch), the whole stretch is pushed into the kernel's cache (coherence.Driver.Push). That takes 1 to 2 ms. Reads
// are counted only for the last 1,024 stretches. So a program that reads at random from a huge file causes hardly any
// pushes.
//
// Pushed pages replace those in the cache, even if a program has changed them. So only files that no program here may
// write are pushed. A request that opens a file for writing, or changes its size, waits until no push is in progress,
// and stops those that are still reading.

const (
	pushBytes           = 1 << 20
	pushReadThreshold   = 4    // small reads of a stretch after which it is pushed
	countedStretchesMax = 1024 // stretches whose reads are counted
	pushesMax           = 4    // pushes at once
	pushTimeout         = 30 * time.Second
)

// fileStretch identifies the bytes from index*pushBytes to (index+1)*pushBytes of a file.
type fileStretch struct {
	ino   meta.Ino
	index int64
}

// cachePusher pushes pages of files into the kernel's cache. It counts the reads of stretches, and limits the pushes
// that run at once.
type cachePusher struct {
	fs         *FS
	readCounts *hotspot.Counter[fileStretch]

	activePushes atomic.Int32
}

// isSmallRead reports whether a read of n bytes is small. A read of one page always is, because the kernel reads whole
// pages even if a program asks for less.
func (f *FS) isSmallRead(n int) bool { return n < readahead.SmallReadBytes || n <= f.opts.PageBytes }

// noteRandomRead counts a small read that is not sequential. After pushReadThreshold such reads, their stretch is
// pushed.
func (c *cachePusher) noteRandomRead(h *openHandle, off int64, size int) {
	if c.fs.opts.Pusher == nil || h.mode.Uncached || !c.fs.isSmallRead(size) || h.sequences.IsSequential() {
		return
	}

	s := fileStretch{h.node.ino, off / pushBytes}
	if c.readCounts.CountRead(s) {
		c.fs.background.start(func() { c.push(s) })
	}
}

// push puts the whole pages of a stretch into the kernel's cache, unless there are too many pushes or programs here may
// write the file.
func (c *cachePusher) push(s fileStretch) {
	defer c.activePushes.Add(-1)
	if c.activePushes.Add(1) > pushesMax {
		return
	}

	buf := bufpool.Get(pushBytes)
	defer bufpool.Put(buf)
	c.pushWith(s.ino, func(ctx context.Context, n *node) (int64, []byte, error) {
		h := newFileHandle(n, OpenMode{Read: true, NoAtime: true})
		h.sequences.Suppress()
		got, err := c.fs.readFromMap(ctx, h, s.index*pushBytes, buf, nil, false)
		return s.index * pushBytes, buf[:got-got%c.fs.opts.PageBytes], err
	})
}

// pushWith pushes the whole pages that read returns, unless programs here may write the file.
func (c *cachePusher) pushWith(
	ino meta.Ino, read func(context.Context, *node) (off int64, p []byte, err error),
) {
	n := c.fs.files.pin(ino) // keep the node even if the file is closed, so that a new writer finds this push
	defer c.fs.files.unpin(n)

	pushCtx, ok := n.beginPush(true)
	if !ok {
		return
	}
	defer n.endPush()

	ctx, cancel := progress.WithIdleTimeout(pushCtx, pushTimeout)
	defer cancel()
	err := c.fs.opts.Pusher.Push(ino, func() (int64, []byte, error) {
		off, p, err := read(ctx, n)
		if err == nil && len(p) == 0 { // an empty push would set the size
			err = io.EOF
		}
		return off, p, err
	})
	if err != nil {
		c.fs.opts.Log.Debug("cannot push pages into the kernel's cache", "ino", ino, "err", err)
	}
}

// PushSize tries to tell the kernel the size of a file, and reports whether the file is in use on this mount. It does
// nothing for other files.
func (f *FS) PushSize(ctx context.Context, ino meta.Ino) (open bool) {
	n := f.files.pinExisting(ino)
	if n == nil {
		return false
	}
	defer f.files.unpin(n)
	if f.opts.Pusher != nil {
		if err := f.pushSize(ctx, n); err != nil {
			f.opts.Log.Debug("cannot push a size into the kernel's cache", "ino", ino, "err", err)
		}
	}
	return true
}

// pushSize gives the kernel the present size of n, without any pages.
func (f *FS) pushSize(ctx context.Context, n *node) error {
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	// This waits for the release of the last change. Until then the push would be discarded.
	if _, err := f.Getattr(ctx, n.ino); err != nil {
		return err
	}

	pushCtx, ok := n.beginPush(false)
	if !ok { // an open or a truncation is under way, for which the kernel gets the size anyway
		return nil
	}
	defer n.endPush()

	defer context.AfterFunc(pushCtx, cancel)()
	return f.opts.Pusher.Push(n.ino, func() (int64, []byte, error) {
		a, err := f.Getattr(ctx, n.ino)
		return a.Inode.Size, nil, err
	})
}

// filePushes has the running pushes of one file. node.mu guards it.
type filePushes struct {
	activePushes int
	done         chan struct{}      // closed when no push is in progress
	ctx          context.Context    // ends when somebody waits for done
	stop         context.CancelFunc // ends ctx
	blockers     int                // requests that are about to change the file
}

// beginPush registers a push of n: of pages if pages is true, and otherwise of the size. It returns false if pushes are
// blocked. For pages it also does if programs here can write the file or have uncommitted changes, which the push would
// replace. After true, endPush must follow, and the push must stop reading when pushCtx ends.
func (n *node) beginPush(pages bool) (pushCtx context.Context, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := &n.pushes
	if p.blockers > 0 || (pages && (n.writers > 0 || n.file.Unflushed())) {
		return nil, false
	}

	p.activePushes++
	if p.activePushes == 1 {
		p.done = make(chan struct{})
		p.ctx, p.stop = context.WithCancel(context.Background())
	}
	return p.ctx, true
}

func (n *node) endPush() {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := &n.pushes
	p.activePushes--
	if p.activePushes == 0 {
		p.stop()
		close(p.done)
	}
}

// blockPushes stops the pushes of n and waits for them. No new push begins until the caller calls unblock. After an
// error (fault.Timeout), the caller must not call unblock.
func (n *node) blockPushes(ctx context.Context) (unblock func(), err error) {
	unblock = func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.pushes.blockers--
	}

	n.mu.Lock()
	n.pushes.blockers++
	active := n.pushes.activePushes
	done := n.pushes.done
	stop := n.pushes.stop
	n.mu.Unlock()
	if active == 0 {
		return unblock, nil
	}

	stop()
	select {
	case <-done:
		return unblock, nil
	case <-ctx.Done():
		unblock()
		return nil, fault.WrapKind("wait for pages on their way to the kernel", fault.Timeout, ctx.Err())
	}
}
