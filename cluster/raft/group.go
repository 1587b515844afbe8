package raft

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/lease"
	"dfs/cluster/raft/wal"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Options are the options of a Group. Self, Transport, Machine, Session, Now and Wall are required, and either Dir or
// Disk.
type Options struct {
	Self cluster.PeerID
	// Cluster names the cluster. The name is stored with the log, and Open refuses the log of another cluster.
	Cluster   string
	Dir       string    // directory of the log
	Disk      disk.Disk // instead of Dir
	Transport peer.Transport
	Machine   Machine
	Session   uint64               // of this run of the process; never used before
	Mounted   bool                 // this peer has a mount: it holds a lease, and releases wait for its kernel
	Bootstrap bool                 // first peer of a new cluster; ignored if the log has entries
	Now       func() time.Duration // CLOCK_BOOTTIME
	Wall      func() time.Time
	Log       *slog.Logger // default: discard

	// Lost means that this replica's log was corrupt and has been put aside, see lost.go. The three functions are
	// needed only then. Readmit asks the leader to admit this peer again. Members returns the peers that may have a
	// snapshot. Readmitted is called once Lost no longer applies.
	Lost       bool
	Readmit    func(ctx context.Context) (Admission, error)
	Members    func() []cluster.PeerID
	Readmitted func() error

	// Keep is the number of entries kept for slow followers after the machine no longer needs them. By default
	// entries are kept while they are cheaper for a follower than a snapshot, within 10,000 to 100,000.
	Keep      uint64
	KeepBytes int64 // limit for the log kept for followers; default 256 MiB
	// DiskNearlyFull reports that the disk is nearly full. No entries are then kept for followers. nil: never.
	DiskNearlyFull func() bool
	SegmentBytes   int64 // see wal.Options
	CacheBytes     int64
	Cipher         *crypt.LocalCipher // encrypts proposals in the log; nil: they are stored as they are

	// Far reports whether a peer gets shortcuts (shortcut.go). It must be false until all members understand them. nil:
	// never.
	Far func(cluster.PeerID) bool
	// Ahead reports whether a peer has applied an entry that this log lacks. It must not block. nil: none has.
	Ahead func(cluster.PeerID) bool
	// CheckOwn returns why this peer must not propose body now. It does not see the proposals of others. nil: it may.
	CheckOwn func(body []byte) error
	// ReadsSnapshots reports whether a peer is known to understand the machine's state as it is now. Other peers are
	// neither offered nor sent a snapshot. It must not block. nil: all do.
	ReadsSnapshots func(cluster.PeerID) bool
	// StoresNothing reports that no other peer counts this log as a copy, so that it may be synced late (latesync.go).
	// It must not block. nil: never. The Machine must use SyncUpTo.
	StoresNothing func() bool

	Stalls     DiskStallReporter // nil: no stalled disk is known
	Delays     DelaySource       // nil: no peer is slow
	IdlePolicy IdlePolicy        // nil: idle peers get the log like all others

	// Hooks. All may be nil; OnPrepared and OnUnprepared go together.
	//
	// The goroutine that applies entries calls OnApplied (after each entry), OnReset (after each snapshot), OnPrepared
	// (after the machine has prepared the next entry) and OnUnprepared. OnApplied or OnUnprepared follows
	// each OnPrepared. Call KernelAckedPrepared once the kernel has dropped the caches that the prepared entry affects.
	//
	// The other hooks run on the goroutine that passed an event to the group. They must not wait for the group, nor
	// for a lock whose holder calls the group.
	OnApplied    func(index uint64)
	OnPrepared   func(id uint64)
	OnUnprepared func()
	OnReset      func(index uint64)
	OnFetched    func() // whenever bytes of a snapshot have arrived; on any goroutine
	OnReleased   func(lease.LogIndexSet)
	OnLease      func(until time.Duration) // 0: the lease is lost; drop every cache, then call Rejoin
	OnLeader     func(term uint64, leading bool)
	OnNote       func(from cluster.PeerID, note []byte) // on the leader
	OnStandby    func(on bool)                          // see standby.go
	OnLapse      func()                                 // on the leader: some peer has certainly lost its lease
}

// Limits of a Group.
const (
	keepEntriesMin      = 10_000 // bounds for the default of Options.Keep
	keepEntriesMax      = 100_000
	holdEntriesMax      = 400_000     // entries kept for followers that are catching up; each takes 64 bytes of memory
	inboxMax            = 8192        // waiting events from the network; more are dropped, as a network may do
	stopTransferTimeout = time.Second // how long a stopping leader tries to hand over
	transferTries       = 3           // tries of one Transfer
	compactTicks        = 40          // ticks between two compactions
)

// Group is one peer's running replica of the log. It is safe for concurrent use.
type Group struct {
	options       Options
	log           *wal.Log
	appliedAtOpen uint64        // newest entry in the machine when the group was opened
	flusher       *stateFlusher // nil if the machine cannot flush

	// Work for the group's goroutines.
	inbox           *inbox
	writeQueue      *jobQueue[writeJob]
	applyQueue      *jobQueue[applyJob]
	syncDue         chan struct{} // one slot: see Effects.Sync
	intervalChanged chan struct{} // one slot: tickInterval has changed
	loopEnd         chan error    // one slot: ends the loop
	closed          chan struct{} // closed when Run has ended

	// Any goroutine may use these fields.
	proposalSlots   chan struct{} // has one element for each proposal that is not yet applied here
	repeatFilter    repeatFilter
	servedSnapshots servedSnapshots
	pullProgress    pullProgress
	coreRunning     atomic.Bool   // turns have begun
	tickInterval    atomic.Int64  // see Core.TickInterval
	durableIndex    atomic.Uint64 // the last result of Machine.Durable
	stateSize       atomic.Int64  // size of the machine's state in bytes
	encrypted       atomic.Bool   // see Encrypted

	// These fields belong to the applier.
	coreStartIndex   uint64             // index at which the core started
	lastReported     uint64             // newest index passed to OnApplied
	hasPreparedEntry bool               // the machine has prepared an entry
	restoredSnapshot *snapshotOpenReply // newest snapshot installed while the core ran

	// These fields are used only in a turn. A turn passes the events in the inbox to the core. Only one turn runs at a
	// time, on a goroutine that has posted an event.
	core             *Core
	now              time.Duration              // start of the turn
	wakeTimer        *time.Timer                // calls Core.SendDelayed
	wakeAt           time.Duration              // when wakeTimer fires; 0: never
	leaving          bool                       // the shutdown has begun
	failed           bool                       // the library has panicked
	openingSnapshot  bool                       // a snapshot for the core is being opened
	proposalWaiters  map[uint64]*proposalWaiter // by Seq
	readWaiters      map[uint64]chan uint64     // by token
	changeWaiters    map[uint64]chan error      // by token
	conditionWaiters []*conditionWaiter

	// The core's state as the hooks last saw it. These fields too are used only in a turn.
	released   lease.LogIndexSet
	leaseState lease.State
	leaseUntil time.Duration
	term       uint64
	leading    bool
	standby    bool

	mu     sync.Mutex
	status Status // the last result of Status; guarded by mu
}

// Open opens the replica's log. Call it before Transport.Run, and then call Run.
//
// It returns fault.Conflict when the log belongs to another peer or cluster, or does not fit the machine's state:
// empty the machine and open again. It returns fault.Corrupt when the log is damaged or has lost entries, and
// fault.Busy when another process has it open.
func Open(opts Options) (*Group, error) {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	if opts.KeepBytes == 0 {
		opts.KeepBytes = 256 << 20
	}

	d := opts.Disk
	if d == nil {
		d = disk.Dir(opts.Dir)
	}
	log, err := wal.Open(d, ownerText(opts.Cluster, opts.Self),
		wal.Options{
			SegmentBytes: opts.SegmentBytes,
			CacheBytes:   opts.CacheBytes,
			Cipher:       opts.Cipher,
			SecretKind:   proposalsKind,
		})
	if err != nil {
		return nil, err
	}

	g := &Group{
		options:         opts,
		log:             log,
		appliedAtOpen:   opts.Machine.Applied(),
		proposalSlots:   make(chan struct{}, WindowMax),
		loopEnd:         make(chan error, 1),
		intervalChanged: make(chan struct{}, 1),
		syncDue:         make(chan struct{}, 1),
		writeQueue:      newJobQueue[writeJob](),
		applyQueue:      newJobQueue[applyJob](),
		closed:          make(chan struct{}),
		proposalWaiters: map[uint64]*proposalWaiter{},
		readWaiters:     map[uint64]chan uint64{},
		changeWaiters:   map[uint64]chan error{},
	}
	g.tickInterval.Store(int64(Tick))
	g.inbox = newInbox(g.runTurn)
	if m, ok := opts.Machine.(StateFlusher); ok {
		g.flusher = newStateFlusher(m, g.measureState, opts.Log)
	}

	if err := g.createCore(); err != nil {
		log.Close()
		return nil, err
	}

	opts.Transport.Serve(wire.KindRaft, kindLast, g.handleMessage)
	opts.Transport.Serve(wire.KindLease, wire.KindLease+15, g.handleMessage)
	return g, nil
}

// Abandon closes a group in place of Run. It applies nothing, and calls none of the functions in Options.
func (g *Group) Abandon() error {
	close(g.closed)
	return fault.Wrap("raft", g.log.Close())
}

// ownerText returns the text by which a log identifies its owner.
func ownerText(cluster string, self cluster.PeerID) string { return cluster + "/" + self.String() }

// OwnerOf returns the cluster and the peer to which the log in dir belongs. Both are empty if there is no log or the
// log does not name an owner. OwnerOf changes nothing.
func OwnerOf(dir string) (name string, peer cluster.PeerID, err error) {
	id, err := wal.Owner(disk.ReadOnlyDir(dir))
	if err != nil || id == "" {
		return "", cluster.PeerID{}, err
	}
	name, text, _ := strings.Cut(id, "/")
	peer, err = cluster.ParsePeerID(text)
	return name, peer, err
}

// createCore creates the core, after writing the first entry of a new cluster's log. It leaves g.core nil if the state
// must be fetched first.
func (g *Group) createCore() (err error) {
	if g.options.Bootstrap && g.log.Last() == 0 {
		entry, conf := Bootstrap(g.options.Self)
		err := g.log.Save(wal.Batch{
			Entries: []wal.Entry{{Index: 1, Term: 1, Kind: uint8(pb.EntryConfChangeV2), Data: entry}},
			Hard:    &wal.HardState{Term: 1, Commit: 1},
			Conf:    &wal.Conf{Index: 1, Data: conf},
		})
		if err != nil {
			return err
		}
	}

	// Without a log or a state, Run first fetches a snapshot and creates the core then.
	if g.options.Lost || g.lacksState() {
		return nil
	}
	if applied, last := g.options.Machine.Applied(), g.log.Last(); applied > last {
		// Only synced entries reach the state's files, so the log has lost its end.
		return fault.New("raft open", fault.Corrupt, "the state is that of entry %d, and the log ends at %d", applied,
			last)
	}

	opts := CoreOptions{
		Self:           g.options.Self,
		Session:        g.options.Session,
		Applied:        g.options.Machine.Applied(),
		Mounted:        g.options.Mounted,
		Lease:          uint64(g.options.Wall().UnixNano()),
		Log:            g.options.Log,
		Far:            g.options.Far,
		Stalls:         g.options.Stalls,
		Delays:         g.options.Delays,
		IdlePolicy:     g.options.IdlePolicy,
		Ahead:          g.options.Ahead,
		StoresNothing:  g.options.StoresNothing,
		ReadsSnapshots: g.options.ReadsSnapshots,
	}

	if m, ok := g.options.Machine.(UnknownOpDetector); ok {
		opts.Knows = m.Knows
	}
	if m, ok := g.options.Machine.(OpCompatibilityChecker); ok {
		opts.Admits = m.Admits
	}
	if m, ok := g.options.Machine.(SessionOwnerChecker); ok {
		opts.Owns = m.Owns
		opts.MayLead = m.MayLead
	}

	g.core, err = NewCore(opts, g.log, g.options.Now())
	return err
}

// lacksState reports whether the machine is empty and the log no longer has its first entry.
func (g *Group) lacksState() bool { return g.options.Machine.Applied() == 0 && g.log.First() > 1 }

// handleMessage answers requests for snapshots, and queues all other messages for the core. It drops those if the inbox
// is full.
func (g *Group) handleMessage(
	ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	switch kind {
	case kindSnapOpen:
		return g.serveSnapshotOpen(ctx, from, body)
	case kindSnapChunk:
		return g.serveChunk(ctx, from, body)
	}
	g.inbox.offer(func() {
		if err := g.core.Receive(g.now, from, kind, body); err != nil {
			g.options.Log.Warn("message refused", "peer", from.Short(), "err", err)
		}
	})
	return nil, nil
}
