package sim

import (
	"time"

	"dfs/cluster/lease"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// The log is idealised. An entry that a leader with a majority has appended is committed after a while, in order, and
// once. The rest is real: which peer believes to be leader, for how long, and how its lease table reacts.

// leader is one peer's time as leader of a term. It may continue after another leader was elected.
type leader struct {
	p     *peer
	term  uint64
	table *lease.HolderTable
	own   uint64 // index of the first entry of the term; 0 if it is not committed
	busy  time.Duration
	taken map[proposalID]bool // proposals of this term that are committed or being appended
	offer *logEntry           // the newest committed change, until its proposer has got a shortcut
}

// proposalID identifies an op for ever.
type proposalID struct{ session, seq uint64 }

const (
	heartbeat    = 100 * time.Millisecond
	electionLo   = 1000 * time.Millisecond
	electionHi   = 1500 * time.Millisecond
	retryPropose = 250 * time.Millisecond
)

// hasMajority reports whether p can exchange messages with a majority of the running peers whose term is not newer than
// term.
func (s *sim) hasMajority(p *peer, term uint64) bool {
	n := 0
	for _, q := range s.peers {
		both := q == p || (s.reaches(p.n, q.n) && s.reaches(q.n, p.n))
		if both && !q.inbox.frozen && q.term <= term {
			n++
		}
	}
	return n > len(s.peers)/2
}

// elect makes p the leader of a new term if a majority hears it.
func (s *sim) elect(p *peer) {
	term := s.term + 1
	if p.inbox.frozen || !s.hasMajority(p, term) {
		return
	}

	s.term = term
	for _, q := range s.peers {
		if q == p || (s.reaches(p.n, q.n) && s.reaches(q.n, p.n) && !q.inbox.frozen) {
			q.observeTerm(term, -1)
		}
	}

	var members []cluster.PeerID
	for _, q := range s.peers {
		members = append(members, q.id)
	}
	l := &leader{p: p, term: term, taken: map[proposalID]bool{}}
	l.table = lease.NewHolderTable(p.clock(), members, false)
	if s.opts.Break == NoHoldOff {
		l.table = lease.NewHolderTable(p.clock(), nil, false)
	}

	p.leads = l
	p.observeTerm(term, p.n)
	s.tracef("peer %d leads term %d", p.n, term)
	s.append(l, &change{kind: opNone})
	s.start(func() { l.run() })
}

// append sends a change to the log. The change is lost if its leader is no longer the leader when its turn comes.
func (s *sim) append(l *leader, c *change) {
	id := proposalID{c.session, c.seq}
	if c.kind != opNone {
		if l.taken[id] || (s.done[id] && !s.opts.Machine) { // with Machine, the machine recognises repeats
			return
		}
		l.taken[id] = true
	}

	l.busy = max(l.busy, s.now) + s.between(200*time.Microsecond, s.commitDelayMax)
	// The entry is on the disks of a majority before any peer knows that.
	at := l.busy
	lead := time.Duration(0)
	if s.opts.Prepare {
		lead = s.between(200*time.Microsecond, s.commitDelayMax)
		l.busy += lead
	}

	s.after(at-s.now, func() {
		if l.term != s.term || !s.hasMajority(l.p, l.term) || l.p.inbox.frozen {
			delete(l.taken, id)
			// Only after a new term: within one term an index belongs to one entry.
			if s.opts.Prepare && c.kind != opNone && !l.p.inbox.frozen && l.term != s.term {
				l.prepare(phantomChange(c, s.committed+1))
			}
			return
		}

		if c.kind != opNone {
			s.done[id] = true
		}
		a := s.world.apply(c)
		if s.world.differs != nil {
			s.checker.fail("the machine differs from the world: %v", s.world.differs)
			return
		}
		if s.opts.Machine {
			delete(l.taken, id)
		}

		index := a.effect.Index
		s.tracef("%d: %v by %d, failed %v", index, c, c.session, a.failed)
		if !s.opts.Prepare {
			s.commit(l, a)
			return
		}
		l.prepare(a)
		s.after(lead, func() { s.commit(l, a) })
	})
}

// commit makes it known that a is committed.
func (s *sim) commit(l *leader, a *logEntry) {
	index := a.effect.Index
	s.committed = max(s.committed, index)
	if l.term != s.term {
		return // the next leader has the entry and reports it
	}
	if a.change.kind == opNone {
		l.own = index
		l.learnLimit()
	}
	l.table.Committed(l.p.clock(), index, l.own)
	l.offer = a
	for _, q := range s.peers {
		s.send(l.p.n, q.n, func() { q.deliver(index) })
	}
	l.sendLeaseMessages()
}

// prepare sends an entry to the other peers, most of which can prepare it.
func (l *leader) prepare(a *logEntry) {
	s := l.p.s
	for _, q := range s.peers {
		if q != l.p && a.change.kind != opNone && !s.chance(5) {
			s.send(l.p.n, q.n, func() { q.prepare(l, a) })
		}
	}
}

// phantomChange is a change that is prepared but never committed, because its leader is no longer the leader.
func phantomChange(c *change, index uint64) *logEntry {
	a := &logEntry{change: c, effect: meta.Change{Index: index, Session: c.session}}
	if c.ino != 0 {
		a.effect.Attrs = append(a.effect.Attrs, c.ino)
	}
	for _, n := range []meta.NameChange{{Dir: c.dir, Name: c.name}, {Dir: c.dir2, Name: c.name2}} {
		if n.Dir != 0 {
			a.effect.Attrs = append(a.effect.Attrs, n.Dir)
			a.effect.Names = append(a.effect.Names, n)
		}
	}
	return a
}

// run is the leader's loop. It ends when the peer has heard of a later term.
func (l *leader) run() {
	s := l.p.s
	var beat time.Duration
	for l.p.leads == l {
		l.table.Tick(l.p.clock())
		l.varyLeases()
		l.sendLeaseMessages()

		if s.now >= beat {
			beat = s.now + heartbeat
			commit := s.committed
			if l.term != s.term {
				commit = 0 // an old leader does not know the newest entries
			}
			for _, q := range s.peers {
				s.send(l.p.n, q.n, func() {
					q.observeTerm(l.term, l.p.n)
					q.deliver(commit)
					if term := q.term; term > l.term {
						s.send(q.n, l.p.n, func() { l.p.observeTerm(term, -1) })
					}
				})
			}
		}
		l.p.sleep(10 * time.Millisecond)
	}
}

// sendLeaseMessages sends the messages of the lease table.
func (l *leader) sendLeaseMessages() {
	s := l.p.s
	if l.p.leads != l || l.p.inbox.frozen {
		return
	}

	if n, wanted := l.table.NextRound(l.p.clock()); wanted {
		l.startQuorumRound(n)
	}
	for _, letter := range l.table.TakeGrants() {
		g := letter.Grant
		to := s.peerByID(letter.To)
		s.send(l.p.n, to.n, func() { to.handleGrant(g) })
	}
	l.offerShortcut()
	if seen, grown := l.table.Released(); grown {
		for _, q := range s.peers {
			s.send(l.p.n, q.n, func() { q.release(seen) })
		}
	}
}

// startQuorumRound asks all peers whether l is still the leader.
func (l *leader) startQuorumRound(n uint64) {
	s := l.p.s
	commit := s.committed
	if l.term != s.term {
		commit = l.own
	}
	if s.opts.Break == NoQuorumRound {
		l.table.RoundConfirmed(l.p.clock(), n, commit)
		return
	}

	yes := 1
	for _, q := range s.peers {
		if q == l.p {
			continue
		}
		s.send(l.p.n, q.n, func() {
			if q.term > l.term {
				return
			}
			s.send(q.n, l.p.n, func() {
				yes++
				if yes == len(s.peers)/2+1 && l.p.leads == l {
					l.table.RoundConfirmed(l.p.clock(), n, commit)
					l.sendLeaseMessages()
				}
			})
		})
	}
}

// watchLeader elects another leader when the current one was not heard for long.
func (s *sim) watchLeader() {
	lost := s.now
	timeout := s.between(electionLo, electionHi)
	for {
		s.sleep(50 * time.Millisecond)
		for _, p := range s.peers {
			if l := p.leads; l != nil && l.term == s.term && !p.inbox.frozen && s.hasMajority(p, l.term) {
				lost = s.now
			}
		}
		if s.now-lost > timeout {
			s.elect(s.peers[s.rng.IntN(len(s.peers))])
			timeout = s.between(electionLo, electionHi)
		}
	}
}
