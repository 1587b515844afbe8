package vfs

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// Every call that promises something about earlier writes waits at the flush barrier in this file. The callers differ
// only in their scope and target, which write_order.go chooses. DESIGN.md lists them.

const (
	concurrentFlushesMax = 16 // of one barrier
	// bulkBytes is the size of a buffer whose flush may take seconds on a slow link. Calls wait for such a file only if
	// they are certain to depend on it.
	bulkBytes = 256 << 10
)

// flushTarget says how far a barrier brings changes. Targets can be combined.
type flushTarget uint8

const (
	// visible means that every mount sees the changes. A file with write-back caching needs no flush for that, because
	// another mount recalls it first. Snapshots recall nothing, so the writerTable remembers the file for them.
	visible flushTarget = 1 << iota
	// inLog means that the log has the changes, so they do not depend on this machine any more. Without visible, the
	// barrier waits for no release.
	inLog
)

// flushScope selects the changes that a barrier waits for.
type flushScope struct {
	files     []meta.Ino // their buffers, and their queued ops
	allOps    bool       // also the queued ops of all other inodes
	withStuck bool       // also stuck bytes, although another try can take long
	skipBusy  bool       // stop waiting for a file with over bulkBytes while a write to it is in progress
}

// bufferState describes the buffer of a file. A file without a node has the zero value.
type bufferState struct {
	bytes     int64
	isDirty   bool // it has changes that are uncommitted or unreleased
	isDelayed bool // a close has left its flush to the background
	isFailing bool
	isStuck   bool
	isBusy    bool // see flushScope.skipBusy
}

func (f *FS) bufferOf(ino meta.Ino) (state bufferState) {
	f.files.withNode(ino, func(n *node) {
		_, unreleased := n.file.Unreleased()
		state = bufferState{
			bytes:     n.file.Cost(),
			isDirty:   n.file.Unflushed() || unreleased != 0,
			isDelayed: n.file.Recorded(),
			isFailing: n.file.Failing(),
			isStuck:   n.file.Stuck(),
			isBusy:    n.isBusyLocked(),
		}
	})
	return state
}

// hasQueuedOps reports whether changes of ino wait in the queue of ops. The caller may hold node.mu.
func (f *FS) hasQueuedOps(ino meta.Ino) bool {
	return f.delegations != nil && f.delegations.HasQueuedOps(ino)
}

// barrier tries once to bring the changes in scope to target, and returns the first error. When ctx ends, the flushes
// continue in the background.
func (f *FS) barrier(ctx context.Context, scope flushScope, target flushTarget) error {
	files := f.planFlushes(scope, target)
	if len(files) == 0 && !scope.allOps {
		return nil
	}

	// Delayed flushes store many files together, so they get the first try.
	var queueErr error
	if delayed := f.selectDelayed(files); len(delayed) > 0 {
		f.FlushClosed()
		queueErr = f.awaitQueue(ctx, delayed, scope.allOps)
	}

	var flushes errgroup.Group
	flushes.SetLimit(concurrentFlushesMax)
	for _, ino := range files {
		flushes.Go(func() error { return f.flushForBarrier(ctx, ino, scope, target) })
	}
	err := flushes.Wait()

	if scope.allOps {
		queueErr = cmp.Or(queueErr, f.awaitQueue(ctx, nil, true))
	}
	return cmp.Or(err, queueErr)
}

// tryBarrier is barrier for a call that must not fail because of the data of other files. Their writers get the error
// from the next close or fsync. tryBarrier fails only if ctx ends, and does not wait while the mount is disconnected.
func (f *FS) tryBarrier(ctx context.Context, scope flushScope, target flushTarget) error {
	if f.opts.CutOff() == nil && f.barrier(ctx, scope, target) != nil && ctx.Err() != nil {
		return fault.WrapKind("wait for a flush", fault.KindOfContext(ctx), ctx.Err())
	}
	return nil
}

// planFlushes returns the files in scope that need a flush to reach target. It settles or postpones the others.
func (f *FS) planFlushes(scope flushScope, target flushTarget) (files []meta.Ino) {
	for _, ino := range scope.files {
		mark := f.writers.mark()
		switch buffer := f.bufferOf(ino); {
		case !buffer.isDirty && !(f.writers.has(ino) && f.hasQueuedOps(ino)):
			f.writers.settleAll(ino, mark)
		case buffer.isStuck && !scope.withStuck:
			f.writers.settleNames(ino, mark)
		case buffer.isBusy && scope.skipBusy:
		case target == visible && !buffer.isFailing && f.tryPostpone(ino): // a recall does not wait for a full drive
			f.writers.settleNames(ino, mark)
		default:
			files = append(files, ino)
		}
	}
	return files
}

// tryPostpone leaves the flush of a file with write-back caching to its recall or the next snapshot. It returns false
// if the file must be flushed now.
func (f *FS) tryPostpone(ino meta.Ino) bool {
	if f.delegations == nil || !f.delegations.HasWriteBack(ino) {
		return false
	}
	f.writers.postpone(ino, nil, f.opts.Now())
	return !f.isWriteThrough() // only now, so that a snapshot either finds the record or is noticed here
}

func (f *FS) selectDelayed(files []meta.Ino) (delayed []meta.Ino) {
	for _, ino := range files {
		if f.bufferOf(ino).isDelayed {
			delayed = append(delayed, ino)
		}
	}
	return delayed
}

// awaitQueue returns when the log has the queued ops of files, or those of all inodes.
func (f *FS) awaitQueue(ctx context.Context, files []meta.Ino, all bool) error {
	switch {
	case f.delegations == nil:
		return nil
	case all:
		return f.delegations.WaitLogged(ctx)
	}
	return f.delegations.WaitLoggedFor(ctx, files...)
}

// flushForBarrier brings one file to target, and settles its record.
func (f *FS) flushForBarrier(ctx context.Context, ino meta.Ino, scope flushScope, target flushTarget) (err error) {
	mark := f.writers.mark()
	if n := f.files.pinExisting(ino); n != nil {
		defer f.files.unpin(n)
		flushCtx := ctx
		if scope.skipBusy {
			var cancel context.CancelFunc
			flushCtx, cancel = n.untilBusy(ctx)
			defer cancel()
		}

		err = f.flushNode(flushCtx, n, flushOptions{skipRelease: target&visible == 0})
		switch {
		case err != nil && flushCtx.Err() != nil && ctx.Err() == nil: // the file stays unpublished
			return nil
		case err != nil && !scope.withStuck && (n.isStuck() || !f.bufferOf(ino).isDirty):
			f.writers.settleNames(ino, mark)
			return nil
		}
	}

	if err == nil { // the commit of a delegated file is only queued
		err = f.awaitQueue(ctx, []meta.Ino{ino}, false)
	}

	switch {
	case err == nil && target&visible != 0:
		f.writers.settleAll(ino, mark)
	case err == nil:
		f.writers.settleSnapshots(ino, mark)
	case ctx.Err() == nil && target&visible != 0 && !scope.withStuck: // no later call waits for the same failure again
		f.writers.settleNames(ino, mark)
		f.writers.postpone(ino, nil, f.opts.Now())
	}
	return err
}

// beginWrite records that a write call is in progress, until the caller calls endWrite.
func (n *node) beginWrite() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.activeWrites++
	if n.isBusyLocked() {
		n.becameBusy.Send()
	}
}

func (n *node) endWrite() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.activeWrites--
}

func (n *node) isBusyLocked() bool { return n.activeWrites > 0 && n.file.Cost() > bulkBytes }

// untilBusy returns a context that ends when n is busy; see flushScope.skipBusy.
func (n *node) untilBusy(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isBusyLocked() {
		cancel()
		return ctx, cancel
	}

	becameBusy := n.becameBusy.C()
	go func() {
		defer cancel()
		_ = await(ctx, becameBusy)
	}()
	return ctx, cancel
}
