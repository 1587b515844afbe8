package raft

import (
	"time"

	"dfs/cluster/lease"
	"dfs/net/cluster"
)

// leaderState is everything that a leader knows for one term only. The Core replaces it whole when this peer begins or
// stops leading, so no field can outlive its term. Maps with numbers as keys use the consensus library's peer numbers.
type leaderState struct {
	termIndex uint64 // a committed index of this term; 0 until there is one

	// Proposals on their way into the log.
	queue             []Proposal                // accepted, and not yet in an entry
	acceptedProposals map[proposalKey]struct{}  // in queue, or in the log and not yet applied
	sessionOwner      map[uint64]cluster.PeerID // by session: the peer that forwards its proposals
	proposalCounts    map[cluster.PeerID]uint64 // the number of each peer's accepted proposals
	lastProposedIndex map[cluster.PeerID]uint64 // the newest entry with a proposal of each follower
	soloEntry         uint64                    // the newest entry written alone, after all others were committed
	shortcutOffer     *fastCommitOffer          // nil: none is open

	// Leases and releases.
	leaseTable      *lease.HolderTable          // the leases of all peers; nil unless this peer leads
	limitKnown      bool                        // leaseTable knows the limit of a lease's length
	nextLeaseRound  time.Duration               // when the next lease round begins; 0: no renewal waits for one
	awaitedBy       map[cluster.PeerID][]uint64 // entries with a peer's proposals, until it hears of their release
	acksEarly       map[cluster.PeerID]bool     // peers whose kernel acknowledges changes before the commit
	wantsReleaseNow map[cluster.PeerID]bool     // peers that asked to hear of the next release at once
	laggards        slowAckMountTracker

	// Followers.
	lastAnswer     map[uint64]time.Duration // when each last answered
	lastPull       map[uint64]time.Duration // when each last pulled a part of a snapshot, or was offered one
	roundHeartbeat map[uint64]time.Duration // when each was last sent the heartbeat of a round
	catchUp        catchUpChooser
	idlePeers      leaselessPeerTable
}

// newLeaderState returns an empty state. A peer that begins to lead adds the lease table.
func newLeaderState() leaderState {
	return leaderState{
		acceptedProposals: map[proposalKey]struct{}{},
		sessionOwner:      map[uint64]cluster.PeerID{},
		proposalCounts:    map[cluster.PeerID]uint64{},
		lastProposedIndex: map[cluster.PeerID]uint64{},
		awaitedBy:         map[cluster.PeerID][]uint64{},
		acksEarly:         map[cluster.PeerID]bool{},
		wantsReleaseNow:   map[cluster.PeerID]bool{},
		laggards:          slowAckMountTracker{mounts: map[cluster.PeerID]ackLateness{}},
		lastAnswer:        map[uint64]time.Duration{},
		lastPull:          map[uint64]time.Duration{},
		roundHeartbeat:    map[uint64]time.Duration{},
		catchUp:           newCatchUpChooser(),
		idlePeers:         leaselessPeerTable{byID: map[uint64]*leaselessPeerState{}},
	}
}
