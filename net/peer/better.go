package peer

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

// A link may begin with a relay because the other peer has not dialled this one yet. And a person may open a port. So
// this side goes on looking for a better way, and then replaces the connections of the link.

const (
	betterFirst = 50              // pings of a control link until the first look; twice as many until the next
	betterLast  = 1200            // no more than these
	leaveTime   = 5 * time.Second // for the calls on a connection that is to be replaced
	finishTime  = time.Minute     // the same for a connection that gets no new calls
	leaveCheck  = 20 * time.Millisecond
)

var (
	errBetter   = fault.New("link", fault.Closed, "a better way was found")
	errReplaced = fault.New("link", fault.Closed, "the link has changed its relay")
)

// improve replaces the connections of a link once there is a better way than that of c, the control connection.
func (p *pipe) improve(ctx context.Context, c *conn) {
	pings := betterFirst
	next := time.NewTimer(time.Duration(pings) * p.net.o.Ping)
	defer next.Stop()
	for due := false; ; {
		called := p.net.calls()
		came := c.way == Relayed && p.net.caller(p.peer) != nil // now it can be asked to dial
		if (due || came) && p.reachable(ctx, c.way-1) {
			break
		}
		due = false
		select {
		case <-c.ctx.Done():
			return
		case <-called:
		case <-next.C:
			due = true
			pings = min(2*pings, betterLast)
			next.Reset(time.Duration(pings) * p.net.o.Ping)
		}
	}
	for _, q := range append([]*pipe{p}, p.link.bulks()...) {
		q.mu.Lock()
		old := q.conn
		q.mu.Unlock()
		if old != nil && old.way >= c.way {
			old.leave(errBetter, leaveTime)
		}
	}
	p.peek()
}

// reachable reports whether a connection to the peer can be opened by the worst way given, or a better one.
func (p *pipe) reachable(ctx context.Context, worst Way) bool {
	ctx, cancel := context.WithTimeout(ctx, p.net.Stretch(p.net.o.Handshake))
	defer cancel()
	raw, err := p.net.pass(ctx, p.peer, p.peer, worst)
	if err != nil {
		return false
	}
	raw.Close()
	return true
}

func (l *link) bulks() (all []*pipe) {
	for i := range l.bulk {
		all = append(all, &l.bulk[i])
	}
	return all
}

// leave closes the connection when no call waits for an answer, or when no bytes have moved for the limit.
func (c *conn) leave(why error, limit time.Duration) {
	tick := time.NewTicker(leaveCheck)
	defer tick.Stop()
	for began := c.net.clock(); time.Duration(c.net.clock()-max(began, c.moved.Load())) < limit && c.busy(); {
		if !clock.Await(c.ctx, tick.C) {
			return
		}
	}
	c.close(why)
}

// busy reports whether calls wait for answers.
func (c *conn) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) > 0
}
