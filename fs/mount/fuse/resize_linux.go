package fuse

import (
	"time"

	"dfs/fs/meta"
)

// Before a read or a seek to the end, the kernel asks for the file's size. If a notify about the file arrives before
// the reply, the kernel ignores the reply and keeps its old size. Suppose that another mount has made the file longer.
// Then even a notify for a new access time could make a read end at the old size.
//
// Therefore, after another mount has changed a file's bytes, the file is unsettled until the kernel has accepted a
// reply with the new size. The kernel must not cache the attributes of an unsettled file. So notifies about these
// attributes are not needed, and are skipped.
//
// The kernel does not say whether it has accepted a reply. But it accepts the reply to every request that it sent after
// the last notify. So two requests settle a file. The first must be sent after the notify, and the second after the
// reply to the first. The daemon knows this order if one thread makes both requests, or if settleTime lies between
// them.

// settleTime is much longer than a request needs to reach the daemon, or a reply to reach the kernel.
const settleTime = time.Second

// kernelSizeFreshness says what is known about the kernel's size of a file.
type kernelSizeFreshness uint8

const (
	sizeSettled   kernelSizeFreshness = iota // the kernel has the size
	sizeNotifying                            // a notify about the bytes is being sent
	sizeNotified                             // no request is known to follow the notify
	sizeAnswered                             // a reply is on its way, and the kernel will take it
)

// kernelFileSizeTracker tracks the kernel's size of one file.
type kernelFileSizeTracker struct {
	phase       kernelSizeFreshness
	lastRequest requestStamp // the request that the next one must follow
	phaseStart  time.Time    // the begin of the phase
	skippedAt   time.Time    // when a notify was last skipped
}

// requestStamp describes the request that a reply answers.
type requestStamp struct {
	thread uint32 // 0 if unknown
	began  time.Time
}

// notifyBegins must be called before a notify about the bytes, and notifyEnded after it.
func (t *kernelFileSizeTracker) notifyBegins() { t.phase = sizeNotifying }

func (t *kernelFileSizeTracker) notifyEnded(now time.Time) {
	if t.phase != sizeSettled {
		t.phase = sizeNotified
		t.lastRequest = requestStamp{}
		t.phaseStart = now
	}
}

// mustSkipNotify reports whether a notify about the attributes must be skipped.
func (t *kernelFileSizeTracker) mustSkipNotify(now time.Time) bool {
	if t.phase < sizeNotified {
		return false
	}
	t.skippedAt = now
	return true
}

// noteReply notes a reply with the current size, and reports whether the kernel may cache it.
func (t *kernelFileSizeTracker) noteReply(request requestStamp, now time.Time) bool {
	if t.phase >= sizeNotified {
		follows := request.began.Sub(t.phaseStart) >= settleTime ||
			(request.thread != 0 && request.thread == t.lastRequest.thread && request.began.After(t.lastRequest.began))
		switch {
		case follows && t.phase == sizeNotified:
			t.phase = sizeAnswered
			t.lastRequest = request
			t.phaseStart = now
		case follows:
			t.phase = sizeSettled
		case t.phase == sizeNotified:
			t.lastRequest = request
		}
	}
	// A request that began before the last skipped notify may have read the state before that change.
	return t.phase == sizeSettled && request.began.After(t.skippedAt)
}

// withSizeTracker calls f with the kernelFileSizeTracker of ino, if others have changed the inode's bytes.
func (r *kernelRefs) withSizeTracker(ino meta.Ino, f func(z *kernelFileSizeTracker)) {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.byInode[ino].remoteChange; c != nil {
		f(&c.kernelFileSizeTracker)
	}
}

// skipNotify reports whether a notify about the attributes of ino must be skipped.
func (r *kernelRefs) skipNotify(ino meta.Ino) (skip bool) {
	r.withSizeTracker(ino, func(z *kernelFileSizeTracker) { skip = z.mustSkipNotify(time.Now()) })
	return skip
}

// markSizeSettled makes the kernel get all further notifies about ino.
func (r *kernelRefs) markSizeSettled(ino meta.Ino) {
	r.withSizeTracker(ino, func(z *kernelFileSizeTracker) { z.phase = sizeSettled })
}

// attrValidity is like remaining, for the attributes in a reply. It returns 0 while the file is unsettled.
func (r *rawFS) attrValidity(request requestStamp, st *meta.Inode, until time.Duration) time.Duration {
	left := r.remainingTTL(until)
	if st.Type == meta.Dir {
		r.hideLongNames(st)
		if !r.renames.noteDirReply(request.thread, st.Ino) {
			left = 0
		}
		r.refs.withDirTracker(st.Ino, func(p *dirReplyTracker) {
			if !p.noteReply(request, time.Now()) {
				left = 0
			}
		})
		if r.barriers != nil { // after the tracker exists, by which KnownDirs finds the directory
			left = min(left, r.remainingTTL(r.barriers.DirsUntil()))
		}
	}

	if left == 0 { // the size may be about to change
		return 0
	}

	left = r.extendAttrTTL(st, left)
	r.refs.withSizeTracker(st.Ino, func(z *kernelFileSizeTracker) {
		if st.Type != meta.File {
			z.phase = sizeSettled
		}
		if !z.noteReply(request, time.Now()) {
			left = 0
		}
	})
	return left
}
