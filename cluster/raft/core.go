package raft

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Tick is the time between two ticks of a Core. The leader sends a heartbeat at every second tick.
const Tick = 50 * time.Millisecond

// Limits of a Core.
const (
	WindowMax           = 1024 // proposals of this peer that are not yet applied here
	queueMax            = 8192 // proposals waiting at the leader; it drops more, and their proposers send them again
	roundsMax           = 16   // read rounds in progress
	retryFirst          = 500 * time.Millisecond
	retryMax            = 4 * time.Second
	roundRetry          = 400 * time.Millisecond
	snapshotIdleTimeout = 5 * time.Second // after this time without a pull, a follower is sent its snapshot again

	heartbeatTicks = 2
	// electionTicks is the shortest election timeout. A random time of up to the same length is added. Ticks are short,
	// so that two candidates rarely draw the same timeout.
	electionTicks    = 20
	inflightMessages = 128
	inflightBytes    = 8 << 20
	messageBytes     = 512 << 10
	applyBytes       = 4 << 20  // committed entries being applied at a time
	uncommittedBytes = 32 << 20 // at the leader; when it is reached, proposals wait
)

// Core is one replica without goroutines, clock, network or disk. It receives events, and Next returns the actions
// that follow from them. The same events produce the same actions, except for the election timeout: the consensus
// library takes that from crypto/rand. A test can fix it with testing/cryptotest.SetGlobalRandom.
//
// Core is not safe for concurrent use. Call Next after each event or after a few events.
type Core struct {
	opts    CoreOptions
	id      uint64
	node    *etcd.RawNode
	log     *wal.Log
	storage *etcdStorageAdapter
	now     time.Duration

	conf         groupConfig
	appliedIndex uint64
	confIndex    uint64 // the newest applied entry that changed conf, or the index at which conf was loaded
	peerIDs      map[uint64]cluster.PeerID

	unsavedConfChanges  unsavedConfChanges
	dispatchedConfIndex uint64 // the newest change of conf that was handed out for applying

	leader      cluster.PeerID // zero: no known leader
	term        uint64
	leading     bool
	lead        leaderState // empty unless this peer leads
	commitIndex uint64

	leaseHolder     *lease.Holder
	leaseRoundBegan time.Duration // start of the last lease round
	lastRemoval     time.Duration // time of the last removal of a peer: it may still hold a lease
	kernelAcked     lease.LogIndexSet
	noteForLeader   []byte
	emptyEntries    []uint64 // applied entries without proposals, above kernelAcked.Prefix; see updateHolder

	inFlight         []*pendingProposal // this peer's proposals, by Seq
	lastSeq          uint64
	proposalsRefused bool // the consensus library refused proposals: try again at the next tick

	delayedMessages []*peerCoalescingBuffer
	ackedToLeader   uint64 // the newest index acknowledged to this term's leader

	dispatchedIndex  uint64                  // the newest entry that Next has returned for applying
	lastWrittenEntry *pb.Entry               // the newest entry written since the last Next; nil if it has no proposals
	prepared         *EarlyCacheInvalidation // the entry last handed out for preparing, until it is applied or dropped
	preparedLogged   bool                    // the prepared entry is synced, or written if this peer syncs it late
	prepareSeq       uint64
	shortcut         fastCommitPathState
	relayedAcks      map[uint64]uint64 // the newest entry that each follower has acknowledged; see match.go

	pendingReads []uint64 // tokens that wait for a round
	readRounds   []*readIndexQuorumRound
	roundSeq     uint64
	lastToken    uint64

	pendingChange     *memberChange
	lastPreVote       sentVoteRequest // this peer's last request for pre-votes
	tieWinningPreVote sentVoteRequest // the last one that has won a tie
	takeOverRequest   sentVoteRequest // see retryTakeOver
	stateSize         int64           // approximate size in bytes of a snapshot of this peer
	snapFrom          cluster.PeerID
	snapSize          int64 // approximate size in bytes of the snapshot at snapFrom; 0: unknown
	lag               lagTracker
	lateSync          deferredFsyncState
	delays            latencyAdaptiveTiming
	idle              idleState
	pendingWrites     []*LogWrite       // handed out and not yet persisted, oldest first
	hardState         wal.HardState     // the hard state in the newest write, or in the next one
	hardUnsaved       bool              // hardState has a commit index that is in no write yet
	awaitingRelease   []appliedProposal // applied here, not known to be released
	ticks             int
	heartbeatTick     int // tick at which the leader's last heartbeat arrived

	out PendingIOActions
}

// CoreOptions are the options of a Core. Self and Session are required.
type CoreOptions struct {
	Self    cluster.PeerID
	Session uint64 // of this run of the daemon; never used before
	Applied uint64 // newest entry in the machine's state
	Mounted bool   // this peer has a mount, and therefore needs a lease
	Lease   uint64 // number of the first lease, larger than every one before: the wall clock in nanoseconds
	Log     *slog.Logger

	SnapshotWeight int64 // fixed cost of a snapshot besides its bytes, see balance.go; default 16 MiB

	Knows func(body []byte) bool // reports whether a proposal may enter the log, see UnknownOpDetector; nil: all may
	// returns why a proposal must not enter the log yet, see OpCompatibilityChecker; nil: all may
	Admits func(body []byte) error
	// reports whether a peer may propose in a session, see SessionOwnerChecker; nil: every peer may
	Owns func(peer cluster.PeerID, session uint64, body []byte) bool
	// reports whether a peer without a vote may become the leader, see SessionOwnerChecker; nil: every peer may
	MayLead func(peer cluster.PeerID) bool
	// reports whether a proposer is so far away that it gets shortcuts, see shortcut.go; nil: none is
	Far   func(peer cluster.PeerID) bool
	Ahead func(peer cluster.PeerID) bool // see Options

	StoresNothing  func() bool                    // see Options
	ReadsSnapshots func(peer cluster.PeerID) bool // see Options

	Stalls DiskStallReporter // nil: no stalled disk is known
	Delays PeerLatencySource // nil: no peer is slow
	Rests  IdlePolicy        // nil: idle peers get the log like all others
}

type proposalKey struct{ session, seq uint64 }

// pendingProposal is a proposal of this peer that is not yet applied here.
type pendingProposal struct {
	proposal   Proposal
	resendAt   time.Duration // when it is sent again
	retryDelay time.Duration
}

// appliedProposal is a proposal that was applied here.
type appliedProposal struct{ seq, index uint64 }

// readIndexQuorumRound is one ReadIndex request. A quorum confirms the leader, and the answer has the commit index.
type readIndexQuorumRound struct {
	ctx        string
	startedAt  time.Duration
	tokens     []uint64
	leaseRound uint64 // number of the lease table's round; 0: none
	term       uint64
}

// NewCore returns the replica described by log and opts. It returns fault.Conflict when the machine's state does not
// fit the log.
func NewCore(opts CoreOptions, log *wal.Log, now time.Duration) (*Core, error) {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	opts.SnapshotWeight = cmp.Or(opts.SnapshotWeight, stateWeight)
	conf, err := readConfig(log.Conf().Data)
	if err != nil {
		return nil, fault.WrapKind("raft open", fault.Corrupt, err)
	}
	if first, last := log.First(), log.Last(); opts.Applied+1 < first || opts.Applied > last {
		return nil, fault.New("raft open", fault.Conflict, "the state of entry %d does not fit the log of %d to %d",
			opts.Applied, first, last)
	}

	start := log.Conf().Index
	hard := log.Hard()

	// The state and the configuration contain only committed entries, even if the stored index lags.
	hard.Commit = min(max(hard.Commit, start, opts.Applied), log.Last())
	storage := &etcdStorageAdapter{log: log, conf: conf.state}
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
		relayedAcks:        map[uint64]uint64{},
		lateSync:           deferredFsyncState{lastConfChange: log.Last()},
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
		Logger:                    etcdSlogAdapter{opts.Log},
	})
	if err != nil {
		return nil, fault.Wrap("raft open", err)
	}

	c.campaignAlone()
	c.observeLeader()
	return c, nil
}

// campaignAlone saves the only voter the wait for an election timeout. The library refuses while it has yet to apply
// changes of the members, so the first ticks try again.
func (c *Core) campaignAlone() {
	v := c.conf.state.GetVoters()
	if len(v) == 1 && v[0] == c.id && len(c.conf.state.GetVotersOutgoing()) == 0 &&
		c.node.BasicStatus().RaftState == etcd.StateFollower {
		_ = c.node.Campaign()
	}
}

// logHasRemoval reports whether the log still contains the removal of a peer. That peer may hold a lease from before
// its removal.
func (c *Core) logHasRemoval() bool {
	for i := c.log.First(); i <= c.log.Last(); i++ {
		if kind, ok := c.log.Kind(i); !ok || pb.EntryType(kind) != pb.EntryConfChangeV2 {
			continue
		}
		es, err := c.log.Entries(i, i+1, 0)
		if err != nil {
			return true
		}
		cc, _, err := decodeChange(es[0].Data)
		if err != nil || removesPeer(cc) {
			return true
		}
	}
	return false
}

func removesPeer(cc *pb.ConfChangeV2) bool {
	return slices.ContainsFunc(cc.GetChanges(), func(s *pb.ConfChangeSingle) bool {
		return s.GetType() == pb.ConfChangeRemoveNode
	})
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

// isRedundantHeartbeat reports whether the heartbeat m can be left out. Each ReadIndex round also sends heartbeats, so
// a follower that has just got one of those needs no periodic heartbeat.
func (c *Core) isRedundantHeartbeat(m *pb.Message) bool {
	if m.GetType() != pb.MsgHeartbeat {
		return false
	}
	if len(m.GetContext()) > 0 {
		c.lead.roundHeartbeat[m.GetTo()] = c.now
		return false
	}
	at, ok := c.lead.roundHeartbeat[m.GetTo()]
	return ok && c.now-at < (heartbeatTicks+1)*Tick
}

// forgetSilentLeader clears a leader that has been silent for two election timeouts. A voter campaigns earlier. A
// replica without a vote would otherwise keep the last known leader for ever.
func (c *Core) forgetSilentLeader() {
	silent := time.Duration(c.ticks-c.heartbeatTick) * Tick
	if !c.leading && !c.leader.IsZero() && silent > c.scaleTimeout(2*electionTicks*Tick) {
		_ = c.node.ForgetLeader() // it fails only when the library manages the leases
	}
}

// Receive handles a notice of the kinds that start at KindRaft or KindLease. It returns fault.Invalid for a malformed
// notice.
func (c *Core) Receive(now time.Duration, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage) error {
	c.now = now

	// stepLibrary checks the library's messages itself, because the news of a later term must pass.
	if kind != kindRaft && c.isShunned(from) {
		return nil
	}

	switch kind {
	case kindRaft:
		var m etcdMessageEnvelope
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		return c.stepLibrary(from, m.msg)
	case kindForward:
		var m forwardedProposals
		if err := body.DecodeInto(&m); err != nil {
			return err
		}
		c.servePromptly(from)
		c.enqueue(from, c.filterProposals(from, m.proposals))
		return nil
	case kindCopyTo:
		var m ackToProposerRequest
		err := body.DecodeInto(&m)
		if err == nil && from == c.leader {
			c.shortcut.ackForwardRequest = m
		}
		return err
	case kindConditions:
		var m fastCommitRequiredAcks
		err := body.DecodeInto(&m)
		if err == nil && from == c.leader && m.term == c.term {
			c.shortcut.requiredAcks = &m
		}
		return err
	case kindMatch:
		return c.receiveMatch(from, body)
	}
	return c.receiveLease(from, kind, body)
}

func (c *Core) stepLibrary(from cluster.PeerID, m *pb.Message) error {
	if m.GetFrom() != from.Raft() || m.GetTo() != c.id {
		return fault.New("raft message", fault.Invalid, "from %x to %x", m.GetFrom(), m.GetTo())
	}
	if isLeaderMessage(m) && !c.mayLead(from) {
		return fault.New("raft message", fault.Permission, "%s may not lead", from.Short())
	}
	if c.winTie(m) || (m.GetTerm() <= c.term && c.isShunned(from)) {
		return nil
	}

	c.registerPeers(from)
	switch m.GetType() {
	case pb.MsgHeartbeat:
		if from == c.leader {
			c.heartbeatTick = c.ticks
			c.idle.lastHeartbeat = c.now
		}
	case pb.MsgReadIndex:
		// Wait for an entry of this term. A single voter would otherwise answer with a commit index that may be too
		// old.
		if !c.leading || c.lead.termIndex == 0 {
			return nil
		}
	case pb.MsgSnap:
		conf, err := readConfig(m.GetSnapshot().GetData())
		if err != nil {
			return err
		}
		c.registerPeers(conf.peers...)
		if c.isInstalling() { // the leader has repeated its offer; the running installation will do
			return nil
		}
		// A change of members is still being applied. The library would install the snapshot's members at once, and
		// then apply that older change to them. So ignore the snapshot; the leader offers it again.
		if c.dispatchedConfIndex > c.appliedIndex {
			return nil
		}

		c.snapFrom = from
		c.snapSize = snapshotSize(m)
		c.lag.observe(c.appliedIndex, m.GetSnapshot().GetMetadata().GetIndex())
	case pb.MsgTimeoutNow:
		c.takeOverRequest = sentVoteRequest{m, c.now}
	case pb.MsgApp:
		c.lag.observe(c.appliedIndex, m.GetCommit())
	case pb.MsgAppResp, pb.MsgHeartbeatResp:
		c.lead.lastAnswer[m.GetFrom()] = c.now
		if m.GetReject() {
			c.servePromptly(from)
		}
		if c.leading {
			c.storage.firstVisible = c.firstVisible(m)
			c.forwardMatch(m)
		}
	}

	_ = c.node.Step(m) // it returns errors only for messages that arrive too late
	c.storage.firstVisible = 0
	return nil
}

// isLeaderMessage reports whether only leaders and candidates send messages of m's type.
func isLeaderMessage(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap, pb.MsgTimeoutNow, pb.MsgReadIndexResp, pb.MsgVote, pb.MsgPreVote:
		return true
	}
	return false
}

// mayLead reports whether a peer may be a leader or a candidate. A current voter always may, because a leader that has
// lost its role must still hand over.
func (c *Core) mayLead(id cluster.PeerID) bool {
	if c.opts.MayLead == nil || c.opts.MayLead(id) {
		return true
	}
	return slices.Contains(c.conf.state.GetVoters(), id.Raft()) ||
		slices.Contains(c.conf.state.GetVotersOutgoing(), id.Raft())
}

// isInstalling reports whether a snapshot is being fetched and installed.
func (c *Core) isInstalling() bool {
	return slices.ContainsFunc(c.pendingWrites, func(w *LogWrite) bool { return w.Install != nil })
}

// Persisted reports that w and all writes handed out before it are saved.
func (c *Core) Persisted(now time.Duration, w *LogWrite) {
	c.now = now
	c.pendingWrites = slices.Delete(c.pendingWrites, 0, 1)
	if install := w.Install; install != nil {
		c.conf = install.conf
		c.appliedIndex = install.Index
		c.confIndex = install.Index
		c.registerPeers(install.conf.peers...)
		// The snapshot may hide a removal, and a long lease outlasts an election.
		if install.conf.leaseLimit > lease.Length {
			c.lastRemoval = now
		}
		c.kernelAcked = lease.NewLogIndexSet(max(install.Index, c.kernelAcked.Prefix), nil)
		c.emptyEntries = nil
		c.leaseHolder.SnapshotInstalled(c.kernelAcked.Prefix)
	}

	c.recordSaved(&w.Batch)
	c.confChangesSaved(&w.Batch)
	c.deliverResponses(w.responses)
}

func (c *Core) deliverResponses(ms []*pb.Message) {
	for _, m := range ms {
		if m.GetTo() == c.id {
			_ = c.node.Step(m)
		} else {
			c.send(m)
		}
	}
}

func (c *Core) send(m *pb.Message) {
	c.unsavedConfChanges.capCommitIndex(m)
	to, ok := c.peerIDs[m.GetTo()]
	if !ok || c.withholdSnapshot(to, m) || c.lead.catchUp.shouldWithhold(m) || c.isRedundantHeartbeat(m) ||
		c.isRepeatedHeartbeat(m) {
		return
	}

	// A distant proposer may know of a commit before the library does, and a read must include it.
	if m.GetType() == pb.MsgReadIndexResp {
		m.Index = new(max(m.GetIndex(), c.shortcut.promisedIndex))
	}
	if m.GetType() == pb.MsgPreVote {
		c.lastPreVote = sentVoteRequest{m, c.now}
	}
	if m.GetType() == pb.MsgSnap {
		c.lead.lastPull[m.GetTo()] = c.now
		setSnapshotSize(m, c.stateSize)
	}

	if !c.holdUntilSynced(m) && !c.sendToIdlePeer(to, m) && !c.delayIfNotUrgent(to, m) {
		c.sendNow(to, m)
	}
	c.recordLogged(m)
}

// Applied reports that the machine contains the entries of batch, and that their results are filled in.
func (c *Core) Applied(now time.Duration, batch *ApplyBatch) {
	c.now = now
	confIndexBefore := c.confIndex
	for i := range batch.Entries {
		c.applyOne(&batch.Entries[i])
	}

	c.deliverResponses(batch.responses)

	// The change may have given this peer the vote that it lacked for a take-over.
	if c.confIndex != confIndexBefore {
		c.retryTakeOver()
	}
	c.advanceChange()
}

func (c *Core) applyOne(e *Entry) {
	c.appliedIndex = e.Index
	if e.change != nil {
		c.reconfigure(e)
	}

	c.applyLimit(e)
	if len(e.Proposals) == 0 {
		c.emptyEntries = append(c.emptyEntries, e.Index)
		c.updateHolder()
	}

	for i, p := range e.Proposals {
		delete(c.lead.acceptedProposals, proposalKey{p.Session, p.Seq})
		if p.Session != c.opts.Session || i >= len(e.Results) {
			continue
		}

		// A proposal that was withdrawn, or is in the log twice, is no longer in flight.
		n, ok := c.findInFlight(p.Seq)
		if !ok {
			continue
		}

		c.inFlight = slices.Delete(c.inFlight, n, n+1)
		c.out.Applied = append(c.out.Applied, ProposalOutcome{Seq: p.Seq, Index: e.Index, Result: e.Results[i]})
		c.awaitingRelease = append(c.awaitingRelease, appliedProposal{p.Seq, e.Index})
	}
}

func (c *Core) findInFlight(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(c.inFlight, seq, func(p *pendingProposal, seq uint64) int {
		return int(int64(p.proposal.Seq) - int64(seq))
	})
}

// SnapshotOpened reports that followers can pull a snapshot of the machine as of index. Every Apply up to index must
// have been passed to Applied before.
func (c *Core) SnapshotOpened(now time.Duration, index uint64) {
	c.now = now
	term, err := c.log.Term(index)
	if err != nil || index != c.appliedIndex {
		return // too late; the consensus library will ask again
	}
	c.storage.snap = &pb.Snapshot{
		Data: c.conf.appendTo(nil),
		Metadata: &pb.SnapshotMetadata{
			Index:     new(index),
			Term:      new(term),
			ConfState: proto.Clone(c.conf.state).(*pb.ConfState),
		},
	}
}

// SnapshotPulled reports that a peer has just requested a chunk.
func (c *Core) SnapshotPulled(now time.Duration, by cluster.PeerID) {
	c.now = now
	c.lead.lastPull[by.Raft()] = now
}

// Conf returns the configuration as of the newest applied entry. Compaction of the log needs it.
func (c *Core) Conf() wal.EncodedMembership {
	return wal.EncodedMembership{Index: c.appliedIndex, Data: c.conf.appendTo(nil)}
}
