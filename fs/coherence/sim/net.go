package sim

import "time"

// directedLink is one direction between two peers.
type directedLink struct{ from, to int }

// network delivers messages late, and sometimes not at all, but in order for each direction.
type network struct {
	*eventLoop
	cut      map[directedLink]bool
	last     map[directedLink]time.Duration
	delayMax time.Duration // longest delay of a message
	inboxOf  func(to int) *inbox
}

// inbox holds the messages for a frozen peer.
type inbox struct {
	frozen bool
	held   []func()
}

func (n *network) reaches(from, to int) bool { return !n.cut[directedLink{from, to}] }

// send calls deliver at the other peer, or never.
func (n *network) send(from, to int, deliver func()) {
	link := directedLink{from, to}
	if n.cut[link] {
		return
	}

	at := max(n.now+n.between(50*time.Microsecond, n.delayMax), n.last[link])
	if from == to {
		at = n.now
	}

	n.last[link] = at
	n.after(at-n.now, func() {
		if n.cut[link] {
			return
		}
		if box := n.inboxOf(to); box.frozen {
			box.held = append(box.held, deliver)
			return
		}
		deliver()
	})
}

// isolate cuts one peer off from all others, in one or both directions.
func (n *network) isolate(peers, isolated int, in, out bool) {
	for p := range peers {
		if p != isolated {
			n.cut[directedLink{p, isolated}] = in
			n.cut[directedLink{isolated, p}] = out
		}
	}
}
