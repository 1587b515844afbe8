package fuse

import (
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// When a request changes a name, the kernel drops the times, size and link count of the parent directory by itself. But
// it would still accept them from an earlier reply that is on its way, so normally a notify must follow. A notify also
// drops the mode, and the next change then needs a GETATTR for its permission check. That doubles the requests of
// `rm -rf`.
//
// So the notify is left out if no earlier reply can be on its way. A reply has arrived in three cases:
//   - Its thread has made the request that changes the name.
//   - It is older than settleTime.
//   - It is the only reply since the notify of the previous change. The kernel has checked the permissions after that
//     change, and has needed the reply for it.

// dirReplyTracker tracks the replies with the attributes of one directory, since this mount last changed a name in it.
type dirReplyTracker struct {
	replies   int
	thread    uint32    // of all these replies; 0 if they had several, or it is unknown
	lastReply time.Time // of the last one
	changedAt time.Time
	notified  bool // a notify followed that change
}

// noteReply notes a reply with the attributes, and reports whether the kernel may cache it.
func (t *dirReplyTracker) noteReply(request requestStamp, now time.Time) bool {
	if t.replies > 0 && t.thread != request.thread {
		t.thread = 0
	} else {
		t.thread = request.thread
	}
	t.replies++
	t.lastReply = now
	return request.began.After(t.changedAt) // an earlier request may have read the state before the change
}

// noteChange notes that a thread has changed a name, and reports whether a notify must follow.
func (t *dirReplyTracker) noteChange(thread uint32, now time.Time) (notify bool) {
	repliesArrived := t.replies == 0 || (thread != 0 && thread == t.thread) || now.Sub(t.lastReply) >= settleTime ||
		(t.replies == 1 && t.notified)
	*t = dirReplyTracker{changedAt: now, notified: !repliesArrived}
	return t.notified
}

// withDirTracker calls f with the tracker of a directory that the kernel knows.
func (r *kernelRefs) withDirTracker(dir meta.Ino, f func(p *dirReplyTracker)) {
	s := &r.shards[dir%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	c, found := s.byInode[dir]
	if !found {
		return
	}
	if c.dirReplies == nil {
		c.dirReplies = &dirReplyTracker{}
		s.byInode[dir] = c
	}
	f(c.dirReplies)
}

var _ coherence.InvalidatingReplyContext = (*requestCtx)(nil)

// ReplyInvalidates implements coherence.InvalidatingReplyContext.
func (c *requestCtx) ReplyInvalidates(dir meta.Ino) (enough bool) {
	if dir != c.node {
		return false
	}
	c.raw.refs.withDirTracker(dir, func(p *dirReplyTracker) { enough = !p.noteChange(c.thread, time.Now()) })
	return enough && c.raw.listings.Changed(dir) == nil
}
