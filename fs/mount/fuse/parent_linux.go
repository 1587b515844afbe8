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

// parent tracks the replies with the attributes of one directory, since this mount last changed a name in it.
type parent struct {
	replies  int
	thread   uint32    // of all these replies; 0 if they had several, or it is unknown
	last     time.Time // of the last one
	changed  time.Time
	notified bool // a notify followed that change
}

// reply notes a reply with the attributes, and reports whether the kernel may cache it.
func (p *parent) reply(to requester, now time.Time) bool {
	if p.replies > 0 && p.thread != to.thread {
		p.thread = 0
	} else {
		p.thread = to.thread
	}
	p.replies++
	p.last = now
	return to.began.After(p.changed) // an earlier request may have read the state before the change
}

// change notes that a thread has changed a name, and reports whether a notify must follow.
func (p *parent) change(thread uint32, now time.Time) (notify bool) {
	arrived := p.replies == 0 || (thread != 0 && thread == p.thread) || now.Sub(p.last) >= settleTime ||
		(p.replies == 1 && p.notified)
	*p = parent{changed: now, notified: !arrived}
	return p.notified
}

// parentOf calls f with the parent of a directory that the kernel knows.
func (r *refs) parentOf(dir meta.Ino, f func(p *parent)) {
	s := &r.shards[dir%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	c, there := s.counts[dir]
	if !there {
		return
	}
	if c.parent == nil {
		c.parent = &parent{}
		s.counts[dir] = c
	}
	f(c.parent)
}

var _ coherence.NameChange = (*call)(nil)

// ReplyInvalidates implements coherence.NameChange.
func (c *call) ReplyInvalidates(dir meta.Ino) (enough bool) {
	if dir != c.node {
		return false
	}
	c.raw.refs.parentOf(dir, func(p *parent) { enough = !p.change(c.thread, time.Now()) })
	return enough && c.raw.listings.Changed(dir) == nil
}
