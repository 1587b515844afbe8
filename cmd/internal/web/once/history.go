package once

import (
	"context"
	"time"
)

// change is a request with an ID.
type change struct {
	history *history
	id      digest
	request digest        // its fingerprint
	done    chan struct{} // closed when reply is set
	reply   *reply
}

// await returns the reply when the change has ended.
func (c *change) await(ctx context.Context) *reply {
	select {
	case <-c.done:
		return c.reply
	case <-ctx.Done():
		return replyUnknown
	}
}

// history has the changes of one login. Store.mu guards it.
type history struct {
	changes    map[digest]*change // by ID
	finished   []*change          // oldest first; only these can be evicted
	size       int                // bytes
	lastFinish time.Time
}

func (h *history) isIdle() bool {
	return len(h.changes) == len(h.finished) && time.Since(h.lastFinish) > idleMax
}

// add records a running change. It returns nil if running changes take all the room.
func (h *history) add(id, request digest) *change {
	if !h.makeRoom(changeCost) {
		return nil
	}
	c := &change{history: h, id: id, request: request, done: make(chan struct{})}
	h.changes[id] = c
	h.size += changeCost
	return c
}

// finish stores the reply of a change, and wakes its repeats.
func (h *history) finish(c *change, r *reply) {
	if !h.makeRoom(len(r.body)) {
		r = replyNotKept
	}
	c.reply = r
	close(c.done)

	h.finished = append(h.finished, c)
	h.size += len(r.body)
	h.lastFinish = time.Now()
}

// makeRoom evicts the oldest results until n more bytes fit, and reports whether they do.
func (h *history) makeRoom(n int) bool {
	for h.size+n > loginMax && len(h.finished) > 0 {
		oldest := h.finished[0]
		h.finished[0] = nil
		h.finished = h.finished[1:]
		delete(h.changes, oldest.id)
		h.size -= changeCost + len(oldest.reply.body)
	}
	return h.size+n <= loginMax
}
