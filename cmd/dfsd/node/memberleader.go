package node

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"dfs/cluster"
	"dfs/cluster/identity"
	"dfs/cluster/voters"
	"dfs/net/peer"
)

// memberLeader is the leader's work on the members: votes, the ends of memberships, the format level and keys.
type memberLeader struct {
	id         *identity.Identity
	log        *slog.Logger
	store      *stateLog
	roster     *roster
	net        *peer.Net
	holdings   dependents
	levels     *levels
	voterGrace time.Duration // a voter that has been away for this time is replaced

	// Used only by round and follow.
	voting        voters.Watch
	noLeaderSince map[cluster.PeerID]time.Time // members that only others hear, and since when
	handed        time.Time                    // when this peer last handed over leadership

	mu             sync.Mutex
	leading        bool
	ledSince       time.Time
	acked          map[cluster.PeerID]uint64 // index up to which each mount has acknowledged changes in this term
	hasUnsent      map[cluster.PeerID]bool   // reports whether a leaving member still has changes to send
	leavingMembers map[cluster.PeerID]leavingMember
	readmits       map[cluster.PeerID]*readmission
}

// newTerm forgets all reports and requests. It is called when this peer becomes the leader or stops leading.
func (l *memberLeader) newTerm(leading bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leading, l.ledSince = leading, time.Now()
	l.acked, l.hasUnsent, l.leavingMembers = map[cluster.PeerID]uint64{}, map[cluster.PeerID]bool{}, nil
	l.readmits = map[cluster.PeerID]*readmission{}
}

// reported records up to which index a member has acknowledged changes, and whether it has changes to send.
func (l *memberLeader) reported(from cluster.PeerID, acked uint64, unsent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acked[from], l.hasUnsent[from] = acked, unsent
}

// hearAnew starts to measure the absence of each voter again.
func (l *memberLeader) hearAnew() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ledSince = time.Now()
}

// follow takes the place of round while another peer leads. The next term then starts counting again.
func (l *memberLeader) follow() { l.noLeaderSince, l.levels.since = nil, time.Time{} }

// round does the short tasks once, and passes their errors to warn.
func (l *memberLeader) round(ctx context.Context, warn func(what string, err error)) {
	warn("leadership is not handed over", l.handOver(ctx))
	warn("voters are not as they should be", l.setVoters(ctx))
	warn("members that leave cannot go yet", l.removeLeavers(ctx))
	warn("the format level is not raised", l.levels.raise(ctx, time.Now(), l.store.propose))
	warn("keys that a removed peer may know are not replaced yet", renewKeys(ctx, l.id, l.store))
}
