package sim

import "dfs/cluster/lease"

// releaseShortcut lets a proposer release the changes up to index, once it has acknowledged them under this lease.
type releaseShortcut struct{ index, lease uint64 }

// offerShortcut tells a proposer that the release of its change waits for no other mount.
func (l *leader) offerShortcut() {
	s := l.p.s
	a := l.offer
	if !s.opts.Shortcuts || a == nil {
		return
	}
	holders, _ := l.table.AllowShortcut(a.effect.Index)
	if len(holders) != 1 {
		return
	}
	l.offer = nil
	if q := s.peerByID(holders[0].Peer); q.session == a.session {
		s.send(l.p.n, q.n, func() {
			q.shortcut = releaseShortcut{a.effect.Index, holders[0].Lease}
			q.takeShortcut()
		})
	}
}

func (p *peer) takeShortcut() {
	if t := p.shortcut; t.index > 0 && p.holder.HasAcknowledged(p.clock(), t.lease, t.index) {
		p.s.tracef("mount %d releases %d by a shortcut", p.n, t.index)
		p.shortcut = releaseShortcut{}
		p.release(lease.NewLogIndexSet(t.index, nil))
	}
}
