package fuse

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
)

const (
	closesPollInterval = 200 * time.Microsecond
	closesPause        = 10 * time.Millisecond // replaces the look into the inboxes if there is no ledger
	// after this number of requests, a queue that is never empty counts as read
	queuedMax = 1024
)

// drainCloses waits until the RELEASE requests for ino that the kernel has queued so far are carried out. A worker may
// lose its processor right after it has read one, but the kernel has then put the request into an inbox.
func (l *requestLoop) drainCloses(ctx context.Context, ino meta.Ino) {
	waitWhile := func(busy func() bool) {
		for l.pauseGate.Load() == nil && busy() && clock.Sleep(ctx, closesPollInterval) {
		}
	}

	requestsBefore := l.workers.requestCount()
	waitWhile(func() (queued bool) {
		_ = l.withDevice(func(int) error { queued = l.hasPending(); return nil }) // fails if the loop has ended
		return queued && l.workers.requestCount()-requestsBefore < queuedMax
	})

	if l.ledger == nil {
		clock.Sleep(ctx, closesPause)
		return
	}
	for _, unique := range l.pendingReleases(ino) {
		waitWhile(func() bool { return slices.Contains(l.pendingReleases(ino), unique) })
	}
}

// pendingReleases returns the numbers of the RELEASE and RELEASEDIR requests for ino that are in the inboxes.
func (l *requestLoop) pendingReleases(ino meta.Ino) (uniques []uint64) {
	native := binary.NativeEndian
	for _, request := range l.ledger.Inboxes() {
		op := native.Uint32(request[4:])
		if (op == opRelease || op == opReleaseDir) && native.Uint64(request[16:]) == uint64(ino) {
			uniques = append(uniques, native.Uint64(request[8:]))
		}
	}
	return uniques
}

// requestCount returns the number of requests so far.
func (w *workerScheduler) requestCount() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.receivedCount
}
