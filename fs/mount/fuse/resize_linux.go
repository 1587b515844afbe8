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

// phase says what is known about the kernel's size of a file.
type phase uint8

const (
	settled   phase = iota // the kernel has the size
	notifying              // a notify about the bytes is being sent
	notified               // no request is known to follow the notify
	answered               // a reply is on its way, and the kernel will take it
)

// resize tracks the kernel's size of one file.
type resize struct {
	phase   phase
	last    requester // the request that the next one must follow
	since   time.Time // the begin of the phase
	skipped time.Time // when a notify was last skipped
}

// requester describes the request that a reply answers.
type requester struct {
	thread uint32 // 0 if unknown
	began  time.Time
}

// notifyBegins must be called before a notify about the bytes, and notifyEnded after it.
func (z *resize) notifyBegins() { z.phase = notifying }

func (z *resize) notifyEnded(now time.Time) {
	if z.phase != settled {
		z.phase = notified
		z.last = requester{}
		z.since = now
	}
}

// skip reports whether a notify about the attributes must be skipped.
func (z *resize) skip(now time.Time) bool {
	if z.phase < notified {
		return false
	}
	z.skipped = now
	return true
}

// reply notes a reply with the current size, and reports whether the kernel may cache it.
func (z *resize) reply(to requester, now time.Time) bool {
	if z.phase >= notified {
		follows := to.began.Sub(z.since) >= settleTime ||
			(to.thread != 0 && to.thread == z.last.thread && to.began.After(z.last.began))
		switch {
		case follows && z.phase == notified:
			z.phase = answered
			z.last = to
			z.since = now
		case follows:
			z.phase = settled
		case z.phase == notified:
			z.last = to
		}
	}
	// A request that began before the last skipped notify may have read the state before that change.
	return z.phase == settled && to.began.After(z.skipped)
}

// resized calls f with the resize of ino, if others have changed the inode's bytes.
func (r *refs) resized(ino meta.Ino, f func(z *resize)) {
	s := &r.shards[ino%refShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.counts[ino].change; c != nil {
		f(&c.resize)
	}
}

// skipNotify reports whether a notify about the attributes of ino must be skipped.
func (r *refs) skipNotify(ino meta.Ino) (skip bool) {
	r.resized(ino, func(z *resize) { skip = z.skip(time.Now()) })
	return skip
}

// settle makes the kernel get all further notifies about ino.
func (r *refs) settle(ino meta.Ino) { r.resized(ino, func(z *resize) { z.phase = settled }) }

// attrsLeft is like left, for the attributes in a reply. It returns 0 while the file is unsettled.
func (r *raw) attrsLeft(to requester, st *meta.Inode, until time.Duration) time.Duration {
	left := r.remaining(until)
	if st.Type == meta.Dir {
		r.hideLongNames(st)
		if r.gates != nil {
			left = min(left, r.remaining(r.gates.DirsUntil()))
		}
		r.refs.parentOf(st.Ino, func(p *parent) {
			if !p.reply(to, time.Now()) {
				left = 0
			}
		})
	}

	if left == 0 { // the size may be about to change
		return 0
	}

	left = r.lengthenAttrs(st, left)
	r.refs.resized(st.Ino, func(z *resize) {
		if st.Type != meta.File {
			z.phase = settled
		}
		if !z.reply(to, time.Now()) {
			left = 0
		}
	})
	return left
}
