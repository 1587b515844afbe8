package sim

import "dfs/cluster/lease"

// releaseShortcut lets a proposer release the changes up to index, once it has acknowledged them under this lease.
type releaseShortcut struct{ index, lease uint64 }

// offerShortcut tells a proposer that the release of its change waits for no other mount.
func (l *leader) offerShortcut() {
	s := l.peer.sim
	entry := l.shortcutEntry
	if !s.opts.Shortcuts || entry == nil {
		return
	}
	holders, _ := l.table.AllowShortcut(entry.effect.Index)
	if len(holders) != 1 {
		return
	}
	l.shortcutEntry = nil
	if q := s.peerByID(holders[0].Peer); q.session == entry.session {
		s.send(l.peer.number, q.number, func() {
			q.shortcut = releaseShortcut{entry.effect.Index, holders[0].Lease}
			q.takeShortcut()
		})
	}
}

func (p *peer) takeShortcut() {
	if shortcut := p.shortcut; shortcut.index > 0 &&
		p.holder.HasAcknowledged(p.clock(), shortcut.lease, shortcut.index) {
		p.sim.tracef("mount %d releases %d by a shortcut", p.number, shortcut.index)
		p.shortcut = releaseShortcut{}
		p.release(lease.NewLogIndexSet(shortcut.index, nil))
	}
}
