package planehost

import (
	"fmt"

	"dfs/blockstore/kv"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/sched/plane"
)

const (
	lockFilesMax = 1000   // maximum of files in the wait-for graph
	lockEdgesMax = 10_000 // maximum of edges
)

// fileLocks returns the file locks for the wait-for graph, from the same state as its other parts. Each waiting request
// points to the locks that block it. Processes have the same names as in the other parts, so that mixed cycles are
// found.
func (p *SidecarBackend) fileLocks(r kv.Reader, index uint64) (locks []plane.Lock, err error) {
	v := meta.NewView(r, index) // closed with r
	inos, err := v.Locked(0, lockFilesMax)
	if err != nil || len(inos) == 0 {
		return nil, err
	}

	sessions, err := state.NewView(r).Sessions()
	if err != nil {
		return nil, err
	}
	peerBySession := map[uint64]cluster.PeerID{}
	for _, s := range sessions {
		peerBySession[s.ID] = s.Peer
	}

	processName := func(session uint64, pid uint32) string {
		id := peerBySession[session]
		name := id.Short()
		if m, ok := p.Roster.Member(id); ok {
			name = m.Name
		}
		return fmt.Sprintf("%s/%d", name, pid)
	}

	for _, ino := range inos {
		t, err := v.Locks(ino)
		if err != nil {
			return nil, err
		}
		for _, w := range t.Waits {
			waiter := processName(w.Owner.Session, w.PID)
			for _, h := range t.Blockers(w.Lock) {
				if len(locks) >= lockEdgesMax {
					return locks, nil
				}
				holder := processName(h.Owner.Session, h.PID)
				resource := fmt.Sprintf("lock of inode %d, %s before %s", ino, holder, waiter)
				locks = append(locks, plane.Lock{Process: holder, Resource: resource},
					plane.Lock{Process: waiter, Resource: resource, Waits: true})
			}
		}
	}
	return locks, nil
}
