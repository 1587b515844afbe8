package raft

import (
	"cmp"
	"log/slog"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/fault"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Tick is the time between two ticks of a Core. The leader sends a heartbeat at every second tick.
const Tick = 50 * time.Millisecond

// Limits of a Core.
const (
	WindowMax     = 1024 // proposals of this peer that are not yet applied here
	queueMax      = 8192 // proposals waiting at the leader; it drops more, and their proposers send them again
	readRoundsMax = 16   // read rounds in progress
)

// Times after which a Core tries again.
const (
	retryFirst          = 500 * time.Millisecond // a proposal is sent again; the time doubles up to retryMax
	retryMax            = 4 * time.Second
	roundRetry          = 400 * time.Millisecond // an unanswered round is given up
	snapshotIdleTimeout = 5 * time.Second        // a follower that pulls nothing is offered a snapshot again
)

// Settings of the library.
const (
	heartbeatTicks = 2
	// electionTicks is the shortest election timeout. A random time of up to the same length is added. Ticks are short,
	// so that two candidates rarely draw the same timeout.
	electionTicks    = 20
	inflightMessages = 128       // messages with entries that one follower has not acknowledged
	inflightBytes    = 8 << 20   // the entries in those messages
	messageBytes     = 512 << 10 // the entries in one message
	applyBytes       = 4 << 20   // committed entries being applied at a time
	uncommittedBytes = 32 << 20  // at the leader; when it is reached, proposals wait
)

// Core is one replica without goroutines, clock, network or disk. It receives events, and Next returns the effects
// that follow from them. The same events produce the same effects, except for the election timeout: the consensus
// library takes that from crypto/rand. A test can fix it with testing/cryptotest.SetGlobalRandom.
//
// Core is not safe for concurrent use. Call Next after each event or after a few events.
type Core struct {
	opts    CoreOptions
	id      uint64                    // this peer's number in the library
	peerIDs map[uint64]cluster.PeerID // by number in the library
	node    *etcd.RawNode             // the library
	log     *wal.Log
	storage *libraryStorage
	out     Effects // collected for the next call of Next

	// Time.
	now    time.Duration // of the newest event
	ticks  int           // since the start
	timing timingState
	idle   idleState

	// Leadership.
	term              uint64
	leader            cluster.PeerID // zero: no known leader
	leading           bool
	lead              leaderState  // valid while this peer leads
	heartbeatTick     int          // tick at which the leader's last heartbeat arrived
	lastPreVote       timedMessage // this peer's last request for pre-votes
	tieWinningPreVote timedMessage // the last such request that has won a tie
	takeOverRequest   timedMessage // the leader's last request that this peer take over

	// Members.
	conf                groupConfig   // as of appliedIndex
	confIndex           uint64        // the newest applied entry that changed conf, or at which conf was loaded
	dispatchedConfIndex uint64        // the newest change of conf that was handed out for applying
	pendingChange       *memberChange // the request of SetMembers; nil: none is in progress
	lastRemoval         time.Duration // when a peer was last removed; it may still hold a lease
	unsavedConfChanges  unsavedConfChanges

	// This peer's proposals.
	inFlight         []*pendingProposal // not yet applied here, ordered by Seq
	awaitingRelease  []appliedProposal  // applied here, not known to be released
	lastSeq          uint64
	proposalsRefused bool // the library refused an entry: the leader tries again at the next tick

	// Writing the log.
	pendingWrites []*LogWrite   // handed out and not yet persisted, oldest first
	hardState     wal.HardState // the hard state in the newest write, or in the next one
	hardUnsaved   bool          // hardState has a commit index that is in no write yet
	lateSync      lateSyncState

	// Applying the log.
	commitIndex     uint64
	dispatchedIndex uint64 // the newest entry that was handed out for applying
	appliedIndex    uint64
	lag             lagTracker

	// Preparing the next entry.
	lastWrittenEntry *pb.Entry      // the newest entry written since the last Next; nil if it has no proposals
	prepared         *PreparedEntry // the entry last handed out for preparing, until it is applied or dropped
	preparedLogged   bool           // the prepared entry is synced, or written if this peer syncs it late
	prepareSeq       uint64         // the ID of the newest prepared entry
	shortcut         shortcutState

	// This peer's lease.
	leaseHolder   *lease.Holder
	kernelAcked   lease.LogIndexSet // the entries that this peer's kernel has acknowledged
	emptyEntries  []uint64          // applied entries without proposals, above kernelAcked.Prefix
	noteForLeader []byte            // for the next report

	// Rounds, in which a quorum confirms the leader.
	pendingReads    []uint64       // tokens of reads that wait for a round to begin
	rounds          []*quorumRound // in progress
	roundSeq        uint64         // the number of the newest round
	leaseRoundBegan time.Duration  // when this peer last began a round for leases
	lastToken       uint64         // the newest token of ReadIndex or SetMembers

	// Messages.
	delayed        []*delayedMessages // at most one element for each peer
	ackedToLeader  uint64             // the newest index acknowledged to this term's leader
	relayedMatches map[uint64]uint64  // the newest entry that each follower has acknowledged; see match.go

	// Snapshots.
	stateSize int64          // approximate size in bytes of this peer's state
	snapFrom  cluster.PeerID // the peer that last offered a snapshot
	snapSize  int64          // approximate size in bytes of that snapshot; 0: unknown
}

// CoreOptions are the options of a Core. Self and Session are required.
type CoreOptions struct {
	Self    cluster.PeerID
	Session uint64 // of this run of the daemon; never used before
	Applied uint64 // newest entry in the machine's state
	Mounted bool   // this peer has a mount, and therefore needs a lease
	Lease   uint64 // number of the first lease, larger than every one before: the wall clock in nanoseconds
	Log     *slog.Logger

	SnapshotWeight int64 // fixed cost of a snapshot besides its bytes, see catchup.go; default 16 MiB

	// Knows reports whether this version can apply a proposal, see UnknownOpDetector. nil: it can apply all.
	Knows func(body []byte) bool
	// Admits returns why a proposal must not enter the log yet, see OpCompatibilityChecker. nil: all may.
	Admits func(body []byte) error
	// Owns reports whether a peer may propose in a session, see SessionOwnerChecker. nil: every peer may.
	Owns func(peer cluster.PeerID, session uint64, body []byte) bool
	// MayLead reports whether a peer without a vote may lead, see SessionOwnerChecker. nil: every peer may.
	MayLead func(peer cluster.PeerID) bool

	// The remaining fields are those of Options.
	Far            func(peer cluster.PeerID) bool
	Ahead          func(peer cluster.PeerID) bool
	StoresNothing  func() bool
	ReadsSnapshots func(peer cluster.PeerID) bool

	Stalls     DiskStallReporter // nil: no stalled disk is known
	Delays     DelaySource       // nil: no peer is slow
	IdlePolicy IdlePolicy        // nil: idle peers get the log like all others
}

// NewCore returns the replica described by log and opts. It returns fault.Conflict when the machine's state does not
// fit the log.
func NewCore(opts CoreOptions, log *wal.Log, now time.Duration) (*Core, error) {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	opts.SnapshotWeight = cmp.Or(opts.SnapshotWeight, snapshotWeightDefault)
	conf, err := readConfig(log.Conf().Data)
	if err != nil {
		return nil, fault.WrapKind("raft open", fault.Corrupt, err)
	}

	// The log must continue the state without a gap, and reach at least as far as the state.
	if first, last := log.First(), log.Last(); opts.Applied+1 < first || opts.Applied > last {
		return nil, fault.New("raft open", fault.Conflict, "the state of entry %d does not fit the log of %d to %d",
			opts.Applied, first, last)
	}

	start := log.Conf().Index
	hard := log.Hard()

	// The state and the configuration contain only committed entries, even if the stored index lags.
	hard.Commit = min(max(hard.Commit, start, opts.Applied), log.Last())
	storage := &libraryStorage{log: log, conf: conf.state}
	if hard != (wal.HardState{}) {
		storage.hard = &pb.HardState{Term: new(hard.Term), Vote: new(hard.Vote), Commit: new(hard.Commit)}
	}

	c := &Core{
		opts:               opts,
		id:                 opts.Self.Raft(),
		log:                log,
		storage:            storage,
		now:                now,
		conf:               conf,
		appliedIndex:       start,
		confIndex:          start,
		peerIDs:            map[uint64]cluster.PeerID{},
		leaseHolder:        lease.NewHolder(opts.Mounted, opts.Lease),
		lastRemoval:        now - lease.LeaderWait(lease.LengthMax),
		hardState:          hard,
		unsavedConfChanges: findUnsavedChanges(log),
		dispatchedIndex:    start,
		lead:               newLeaderState(),
		relayedMatches:     map[uint64]uint64{},
		lateSync:           lateSyncState{lastConfChange: log.Last()},
		idle:               idleState{startedAt: now, lastSlowTick: -1},
	}

	c.registerPeers(conf.peers...)
	c.registerPeers(opts.Self)
	c.kernelAcked.Prefix = opts.Applied
	if c.logHasRemoval() {
		c.lastRemoval = now
	}

	c.node, err = etcd.NewRawNode(&etcd.Config{
		ID:                        c.id,
		ElectionTick:              electionTicks,
		HeartbeatTick:             heartbeatTicks,
		Storage:                   storage,
		Applied:                   start,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             messageBytes,
		MaxCommittedSizePerReady:  applyBytes,
		MaxUncommittedEntriesSize: uncommittedBytes,
		MaxInflightMsgs:           inflightMessages,
		MaxInflightBytes:          inflightBytes,
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            etcd.ReadOnlySafe,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    libraryLogger{opts.Log},
	})
	if err != nil {
		return nil, fault.Wrap("raft open", err)
	}

	c.campaignAlone()
	c.observeLeader()
	return c, nil
}

// registerPeers maps the consensus library's peer numbers to full identities.
func (c *Core) registerPeers(ids ...cluster.PeerID) {
	for _, id := range ids {
		c.peerIDs[id.Raft()] = id
	}
}

// Tick advances the time. Call it every Tick; now is a CLOCK_BOOTTIME reading.
func (c *Core) Tick(now time.Duration) {
	c.now = now
	c.ticks++
	c.measureDelay()
	c.tickLibrary()
	c.leaseHolder.Tick(now)

	c.forgetSilentLeader()
	c.sendDueProposals()
	c.retryRounds()
	c.watchSnapshots()
	c.watchDisk()

	if c.lead.leaseTable != nil {
		c.lead.leaseTable.Tick(now)
	}
	c.adaptLeases()
	c.advanceChange()
	c.proposalsRefused = false
}

// MaySkipTick reports whether the caller may skip the next tick, and call Tick twice at the following one. That halves
// the wake-ups of an idle peer. It is allowed while no proposal or write is in progress, heartbeats arrive on time, and
// no lease is near its end.
func (c *Core) MaySkipTick() bool {
	if len(c.inFlight) > 0 || len(c.lead.queue) > 0 || len(c.pendingWrites) > 0 || c.pendingChange != nil {
		return false
	}
	if c.leading {
		return c.lead.leaseTable.IsSteady(c.now)
	}
	return !c.leader.IsZero() && c.ticks-c.heartbeatTick <= 2*heartbeatTicks
}

// Next returns the effects of the events since its last call. The caller must carry them out.
func (c *Core) Next() Effects {
	c.observeLeader()
	c.takeShortcut()
	c.packProposals()
	c.startReadRound()
	c.exchangeLeases()

	// These steps may give the library more work, so they repeat until it has none.
	for c.node.HasReady() {
		c.handleReady(c.node.Ready())
		c.observeLeader()
		c.packProposals()
		c.startReadRound()
		c.exchangeLeases()
	}

	c.sendRequiredAcks()
	c.completeReleased()
	c.prepareNext()
	c.syncIfDue()
	c.out.Wake = c.nextWake()
	if c.storage.wantsSnapshot {
		c.storage.wantsSnapshot = false
		c.out.Snapshot = true
	}

	out := c.out
	out.Send = c.withoutShunned(out.Send)
	c.out = Effects{}
	return out
}

// handleReady turns the library's output into effects.
func (c *Core) handleReady(rd etcd.Ready) {
	for _, rs := range rd.ReadStates {
		c.roundConfirmed(string(rs.RequestCtx), rs.Index)
	}
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case etcd.LocalAppendThread:
			c.queueWrite(m)
		case etcd.LocalApplyThread:
			c.queueApply(m)
		default:
			c.send(m)
		}
	}

	// The commit of a change of members is saved at once, because the leader tells nobody of it before then.
	if c.unsavedConfChanges.anyUpTo(c.hardState.Commit) {
		c.saveCommit()
	}
}
