// Package node assembles one peer. It opens the data directory, connects the parts through their interfaces, and runs
// them until it is told to stop.
//
//	mount/fuse, winfsp ── vfs ──┬── delegate.Manager ──┬── coherence.Driver ── views of the local replica
//	                            │                      └── log: raft.Group ── state.Machine ── fs/meta ── kv/badger
//	                            └── data: pool ──┬── disks ── segment (here)
//	                                             └── remote (other peers)
//	gossip: hints of liveness and load
//
// Node opens, runs and closes the parts. Each part is complete when it is created, and gets only earlier parts. The
// type cyclicDependencyProxy lists the calls in the other direction.
//
// Other packages do the work:
//
//	cluster/datadir      the data directory
//	cluster/roster       the members, as this peer knows them now
//	cluster/statelog     the local state, and proposals to the log
//	cluster/member       admission, presence, voters, removal
//	cluster/recovery     a lost log or a lost majority
//	fs/drive             the mount, its session and its store
//	fs/pin               trees that are kept in the cache
//	fs/upkeep            this peer's block store: sync, delete, scrub, heal
//	fs/repair            the leader's jobs for missing copies
//	fs/rewrite           the leader's jobs that rewrite sound data
//	cmd/dfsd/driveadmin  status, metrics, and requests about the drive
//	cmd/dfsd/planehost   the daemon's side of the control plane
package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/blockstore/cache"
	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/blockstore/disks"
	"dfs/blockstore/pool"
	"dfs/cluster/absence"
	"dfs/cluster/checkpoint"
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cluster/member"
	"dfs/cluster/people"
	"dfs/cluster/recovery"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/statelog"
	"dfs/cmd/dfsd/planehost"
	"dfs/fs/coherence"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/mount/holder"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/fs/upkeep"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// Config is a peer's configuration. Sizes are in bytes.
type Config struct {
	Data      string      // data directory
	Lock      keylock.Key // of the identity; zero if it is not locked
	Mount     string      // mount point; "" none
	Name      string      // "" the host's name
	Listen    string      // HOST:PORT of transport and gossip; port 0 chooses
	Advertise string      // HOST or HOST:PORT where others reach this peer; "" all addresses of the machine
	Trackers  []string    // HOST or HOST:PORT of peers that pass on beacons from other networks
	NoBeacon  bool        // neither send beacons nor listen for them
	// Bytes offered to the cluster; 0: 90 % of the disk's free bytes and those that the peer already uses.
	Capacity      int64
	NoStore       bool             // hold no replicas
	CopyLater     int64            // get replicas later, at this rate in bytes a second; 0: at once
	Vote          cluster.Vote     // see package voters
	Disks         []disks.DiskSpec // further disks to add
	SSD           disks.SSDSetting
	Cache         int64 // limit of the cache for other peers' blocks; 0: there is none
	Zone          string
	Copies        int                 // copies in the root's layout of a new cluster; 0: auto
	Trash         meta.TrashRetention // how long a new cluster keeps removed files; 0: it has no trash
	Token         string              // join with this token; "": start or create
	AllowOther    bool
	ReadOnly      bool
	MountUser     string
	MountAs       string
	IDs           people.IDs
	CheckAccounts func(doc []byte) error // of a join; see identity.JoinOptions
	SaveSettings  func() error           // of a join; it runs before the identity is saved, and may be nil
	WhenCutOff    string                 // wait, fail or read; "" fail
	CutOff        time.Duration
	// After a failure the dead mount stays in place, because another daemon follows and replaces it.
	KeepMount bool
	Holder    *holder.DaemonLink // keeps the mount alive for the next daemon; nil: it ends with this one
	NoSidecar bool               // the control plane is turned off on this peer
	Guard     []string           // command of the mount's guard; empty: there is none
	Echo      []string           // command of dfs-echo; likewise
	Inotify   string             // see drive.Config
	OldKernel bool               // behave as on kernels before 6.16 (tests)
	OldFiles  bool               // every file counts as old enough for a long name (tests)
	// time after which the copies of an absent member are made elsewhere; zero: the default
	Grace absence.GraceTimes
	// Everything must have been well for this time before surplus copies are deleted; default 1 h.
	SurplusAfter  time.Duration
	RepairRate    int64         // bytes a second that repair copies, and that balancing moves; 0 no limit
	BalanceAfter  time.Duration // data moves once peers have been unevenly full for this time; default 10 min
	VoterGrace    time.Duration // a voter that has been away for this time is replaced; default 5 min
	SessionExpiry time.Duration // a daemon's session ends after this time of silence; default 10 min
	RestAfter     time.Duration // a mount gives up its lease after this time without use; default 5 min
	// Number of log entries kept for absent peers; 0: many. A peer that lacks more gets a snapshot (tests).
	LogKeep     uint64
	Calm        time.Duration     // a window is defragmented after this time without writes; default 1 min
	StripeAfter time.Duration     // data is erasure-coded after this time without writes; default 1 h
	SweepEvery  time.Duration     // between two scans for orphaned extents; default 1 h (tests)
	UpkeepHours clock.DailyWindow // of the daily scrub and sweep; zero: upkeep.DefaultHours
	Existing    bool              // a peer has lived in Data before: do not create a new one there
	BeginOld    bool              // a new cluster is created at the first level, without encryption (tests)
	Record      io.Writer         // receives everything that other members send, decrypted (tests)
	Machine     *HostEnvironment  // nil: the one on which this process runs
	Version     string
	Log         *slog.Logger
	// Opening gets the progress of a long step of Open. It may be nil.
	Opening func(reason string)

	Receipts func(data string) []string // of the alerts that the hook has sent; nil: none
}

// Node is one peer. Open creates it and Run runs it. The admin methods may be called after Open.
type Node struct {
	cfg           Config
	givenCapacity int64 // cfg.Capacity before its default was filled in
	log           *slog.Logger
	data          *datadir.Dir
	detachDisks   func() // ends the use of HostEnvironment.Disks
	id            *identity.Identity
	ca            *identity.CA // authority of a cluster that this peer is about to create; otherwise nil
	session       statelog.Session

	// The other peers.
	port             *peer.Listeners
	net              *peer.Net
	ownAddrs         *roster.OwnAddresses
	roster           *roster.Roster
	levels           *roster.FormatLevelNegotiator
	statusGossiper   *member.StatusGossiper
	newcomers        *member.NewcomerExchange
	epochs           *recovery.EpochManager
	absences         *member.AbsenceTracker
	identityUpdater  *member.IdentityUpdater
	eventBroadcaster *events.ClusterBroadcaster

	// The log and the state.
	logRepairer *recovery.LogRepairer
	state       *datadir.ReplicatedStateStore
	checkpoints *checkpoint.Saver
	store       *drive.MetaStore
	subscriber  *drive.LogSubscriber
	logWaiter   *drive.LogReplicaWaiter
	plane       *planehost.SidecarBackend
	leader      *leaderDuties

	// Data.
	keys               *crypt.KeyRing
	pool               *pool.Pool
	upkeep             *upkeep.StoreMaintainer
	cache              *cache.Cache
	earlyMount         *drive.StartupWriteGate
	mounted            *drive.Mount
	foregroundActivity *drive.ForegroundActivityCounter
	repairs            *repair.Jobs
	rewrites           *rewrite.Jobs

	adminAPIFacade

	events      *events.RecentRing
	started     atomic.Bool // this peer serves
	awaitsFloor atomic.Bool // it has its session, and the cluster is below level.Floor
	leading     atomic.Bool
	standby     clock.StandbyThrottle
	stage.DaemonShutdownTrigger
}

// Open opens the data directory or fills a new one. With a token it joins that cluster, and without one it can create a
// cluster. The peer listens when Open returns, and serves when Run runs.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Machine == nil {
		cfg.Machine = thisMachine()
	}

	n := &Node{
		cfg:         cfg,
		log:         cfg.Log,
		data:        datadir.New(cfg.Data, cfg.Lock, cfg.Existing, cfg.Log),
		events:      events.NewRecentRing(),
		detachDisks: disk.Attach(cfg.Machine.Disks),
	}
	if err := n.open(ctx); err != nil {
		defer n.detachDisks()
		return nil, n.data.WrapDiskFailure(errors.Join(err, n.cleanUpFailedOpen()))
	}
	cfg.Holder.SetDaemon(n.mounted)
	return n, nil
}

// mountConfig returns the part of c that concerns the mount.
func (c *Config) mountConfig() drive.Config {
	return drive.Config{
		Data:       c.Data,
		Mount:      c.Mount,
		AllowOther: c.AllowOther,
		ReadOnly:   c.ReadOnly,
		MountUser:  c.MountUser,
		WhenCutOff: c.WhenCutOff,
		CutOff:     c.CutOff,
		KeepMount:  c.KeepMount,
		Guard:      c.Guard,
		OldKernel:  c.OldKernel,
		RestAfter:  c.idleAfter(),
		OffSite:    c.CopyLater > 0,
		Kernel:     c.Machine.Kernel,
		IDs:        c.IDs,
		Holder:     c.Holder,
		Echo:       c.Echo,
		Inotify:    c.Inotify,
		MountAs:    c.MountAs,
		OldFiles:   c.OldFiles,
	}
}

// idleAfter returns the time after which an unused mount becomes idle. Until then each change waits for the mount's
// line.
func (c *Config) idleAfter() time.Duration {
	if c.RestAfter == 0 && c.CopyLater > 0 {
		return coherence.IdleAfterMin
	}
	return c.RestAfter
}
