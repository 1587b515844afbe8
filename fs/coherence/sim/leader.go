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
	peer          *peer
	term          uint64
	table         *lease.HolderTable
	firstIndex    uint64 // index of the first entry of the term; 0 if it is not committed
	busyUntil     time.Duration
	accepted      map[proposalID]bool // proposals of this term that are committed or being appended
	shortcutEntry *logEntry           // the newest committed change, until its proposer has got a shortcut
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
		connected := q == p || (s.reaches(p.number, q.number) && s.reaches(q.number, p.number))
		if connected && !q.inbox.frozen && q.term <= term {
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
		if q == p || (s.reaches(p.number, q.number) && s.reaches(q.number, p.number) && !q.inbox.frozen) {
			q.observeTerm(term, -1)
		}
	}

	var members []cluster.PeerID
	for _, q := range s.peers {
		members = append(members, q.id)
	}
	l := &leader{peer: p, term: term, accepted: map[proposalID]bool{}}
	l.table = lease.NewHolderTable(p.clock(), members, false)
	if s.opts.Break == NoHoldOff {
		l.table = lease.NewHolderTable(p.clock(), nil, false)
	}

	p.leadership = l
	p.observeTerm(term, p.number)
	s.tracef("peer %d leads term %d", p.number, term)
	s.append(l, &change{kind: opNone})
	s.start(func() { l.run() })
}

// append sends a change to the log. The change is lost if its leader is no longer the leader when its turn comes.
func (s *sim) append(l *leader, c *change) {
	id := proposalID{c.session, c.seq}
	if c.kind != opNone {
		// The real machine recognises repeats.
		if l.accepted[id] || (s.committedProposals[id] && !s.opts.RealMachine) {
			return
		}
		l.accepted[id] = true
	}

	l.busyUntil = max(l.busyUntil, s.now) + s.between(200*time.Microsecond, s.commitDelayMax)
	// The entry is on the disks of a majority before any peer knows that.
	at := l.busyUntil
	prepareLead := time.Duration(0)
	if s.opts.Prepare {
		prepareLead = s.between(200*time.Microsecond, s.commitDelayMax)
		l.busyUntil += prepareLead
	}

	s.after(at-s.now, func() {
		if l.term != s.term || !s.hasMajority(l.peer, l.term) || l.peer.inbox.frozen {
			delete(l.accepted, id)
			// Only after a new term: within one term an index belongs to one entry.
			if s.opts.Prepare && c.kind != opNone && !l.peer.inbox.frozen && l.term != s.term {
				l.prepare(phantomChange(c, s.committed+1))
			}
			return
		}

		if c.kind != opNone {
			s.committedProposals[id] = true
		}
		entry := s.history.apply(c)
		if s.history.mismatchErr != nil {
			s.checker.fail("the machine differs from the world: %v", s.history.mismatchErr)
			return
		}
		if s.opts.RealMachine {
			delete(l.accepted, id)
		}

		index := entry.effect.Index
		s.tracef("%d: %v by %d, failed %v", index, c, c.session, entry.failed)
		if !s.opts.Prepare {
			s.commit(l, entry)
			return
		}
		l.prepare(entry)
		s.after(prepareLead, func() { s.commit(l, entry) })
	})
}

// commit tells the peers that entry is committed.
func (s *sim) commit(l *leader, entry *logEntry) {
	index := entry.effect.Index
	s.committed = max(s.committed, index)
	if l.term != s.term {
		return // the next leader has the entry and reports it
	}
	if entry.change.kind == opNone {
		l.firstIndex = index
		l.learnLimit()
	}
	l.table.Committed(l.peer.clock(), index, l.firstIndex)
	l.shortcutEntry = entry
	for _, q := range s.peers {
		s.send(l.peer.number, q.number, func() { q.deliver(index) })
	}
	l.sendLeaseMessages()
}

// prepare sends an entry to the other peers, most of which can prepare it.
func (l *leader) prepare(entry *logEntry) {
	s := l.peer.sim
	for _, q := range s.peers {
		if q != l.peer && entry.change.kind != opNone && !s.chance(5) {
			s.send(l.peer.number, q.number, func() { q.prepare(l, entry) })
		}
	}
}

// phantomChange is a change that is prepared but never committed, because its leader is no longer the leader.
func phantomChange(c *change, index uint64) *logEntry {
	entry := &logEntry{change: c, effect: meta.Change{Index: index, Session: c.session}}
	if c.ino != 0 {
		entry.effect.Attrs = append(entry.effect.Attrs, c.ino)
	}
	for _, n := range []meta.NameChange{{Dir: c.dir, Name: c.name}, {Dir: c.dir2, Name: c.name2}} {
		if n.Dir != 0 {
			entry.effect.Attrs = append(entry.effect.Attrs, n.Dir)
			entry.effect.Names = append(entry.effect.Names, n)
		}
	}
	return entry
}

// run is the leader's loop. It ends when the peer has heard of a later term.
func (l *leader) run() {
	s := l.peer.sim
	var nextHeartbeat time.Duration
	for l.peer.leadership == l {
		l.table.Tick(l.peer.clock())
		l.varyLeases()
		l.sendLeaseMessages()

		if s.now >= nextHeartbeat {
			nextHeartbeat = s.now + heartbeat
			commit := s.committed
			if l.term != s.term {
				commit = 0 // an old leader does not know the newest entries
			}
			for _, q := range s.peers {
				s.send(l.peer.number, q.number, func() {
					q.observeTerm(l.term, l.peer.number)
					q.deliver(commit)
					if term := q.term; term > l.term {
						s.send(q.number, l.peer.number, func() { l.peer.observeTerm(term, -1) })
					}
				})
			}
		}
		l.peer.sleep(10 * time.Millisecond)
	}
}

// sendLeaseMessages sends the messages of the lease table.
func (l *leader) sendLeaseMessages() {
	s := l.peer.sim
	if l.peer.leadership != l || l.peer.inbox.frozen {
		return
	}

	if n, wanted := l.table.NextRound(l.peer.clock()); wanted {
		l.startQuorumRound(n)
	}
	for _, outgoing := range l.table.TakeGrants() {
		g := outgoing.Grant
		to := s.peerByID(outgoing.To)
		s.send(l.peer.number, to.number, func() { to.handleGrant(g) })
	}
	l.offerShortcut()
	if released, grown := l.table.Released(); grown {
		for _, q := range s.peers {
			s.send(l.peer.number, q.number, func() { q.release(released) })
		}
	}
}

// startQuorumRound asks all peers whether l is still the leader.
func (l *leader) startQuorumRound(round uint64) {
	s := l.peer.sim
	commit := s.committed
	if l.term != s.term {
		commit = l.firstIndex
	}
	if s.opts.Break == NoQuorumRound {
		l.table.RoundConfirmed(l.peer.clock(), round, commit)
		return
	}

	confirmations := 1
	for _, q := range s.peers {
		if q == l.peer {
			continue
		}
		s.send(l.peer.number, q.number, func() {
			if q.term > l.term {
				return
			}
			s.send(q.number, l.peer.number, func() {
				confirmations++
				if confirmations == len(s.peers)/2+1 && l.peer.leadership == l {
					l.table.RoundConfirmed(l.peer.clock(), round, commit)
					l.sendLeaseMessages()
				}
			})
		})
	}
}

// watchLeader elects another leader when the current one was not heard for long.
func (s *sim) watchLeader() {
	lastHeard := s.now
	timeout := s.between(electionLo, electionHi)
	for {
		s.sleep(50 * time.Millisecond)
		for _, p := range s.peers {
			if l := p.leadership; l != nil && l.term == s.term && !p.inbox.frozen && s.hasMajority(p, l.term) {
				lastHeard = s.now
			}
		}
		if s.now-lastHeard > timeout {
			s.elect(s.peers[s.rng.IntN(len(s.peers))])
			timeout = s.between(electionLo, electionHi)
		}
	}
}
