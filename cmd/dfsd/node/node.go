// Package node assembles one peer. It opens the data directory, connects the parts through their interfaces, and runs
// them until it is told to stop.
//
//	mount/fuse, winfsp ── vfs ──┬── delegate.Manager ──┬── coherence.Driver ── views of the local replica
//	                            │                      └── log: raft.Group ── state.Machine ── meta.Part ── kv/badger
//	                            └── data: pool ──┬── segment (here)
//	                                             └── remote (other peers)
//	gossip: hints of liveness and load
//
// Node opens, runs and closes the parts. Other types do the work:
//
//	directory     the data directory: its parts and their owner, free space
//	arrival       the start of a daemon: it joins the running cluster, or creates a new one
//	presence      this daemon's session; its reports by gossip, and those of the other peers
//	records       keeps this peer's certificate and the stored list of members up to date
//	ownLog        recovery of this peer's log if it is corrupt, or was restored from a backup
//	membership    this peer's membership; leaving and removing
//	leadership    the leader's work: voters, sessions, delegations, missing copies
//	housekeeping  other work in the background for the whole drive
//	upkeep        this peer's block store: sync, delete, scrub, repair
//	mounted       the mount and its lease; the programs that use it
//	adminNode     answers to requests from the control socket
//	epochs        recovery from a lost majority
//	planeEnd      the daemon's side of the control plane
//
// The data directory:
//
//	identity/     key, certificate, the cluster's CA and secret (0600)
//	log/          the raft log
//	state/        badger: the replicated state; a start replays the log entries that it lacks
//	checkpoint/   a second copy of the state
//	blocks/       segments and their index
//	journal/      changes made in delegated directories and not logged yet
//	members.json  the members and their last addresses
//	parts.json    the peer to which the directories above belong
//	flags.json    flags of the last start
//	control.sock  the control socket
//	machine.sock  the control plane's state, for the sidecar
//
// The sidecar adds tasks/ and plane.sock. docs/formats.md lists all files.
package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/pool"
	"dfs/cluster/absence"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cluster/state"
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
	Capacity   int64
	Zone       string
	Copies     int    // copies in the root's layout of a new cluster; 0: auto
	Token      string // join with this token; "": start or create
	AllowOther bool
	WhenCutOff string // wait, fail or read; "" fail
	CutOff     time.Duration
	// After a failure the dead mount stays in place, because another daemon follows and replaces it.
	KeepMount bool
	Guard     []string      // command of the mount's guard; empty: there is none
	OldKernel bool          // behave as on kernels before 6.16 (tests)
	Grace     absence.Grace // time after which the copies of an absent member are made elsewhere; zero: the default
	// Everything must have been well for this time before surplus copies are deleted; default 1 h.
	SurplusAfter  time.Duration
	RepairRate    int64         // bytes a second that repair copies, and that balancing moves; 0 no limit
	BalanceAfter  time.Duration // data moves once peers have been unevenly full for so long; default 10 min
	VoterGrace    time.Duration // a voter that has been away for this time is replaced; default 5 min
	SessionExpiry time.Duration // a daemon's session ends after this time of silence; default 10 min
	// Number of log entries kept for absent peers; 0: many. A peer that lacks more gets a snapshot (tests).
	LogKeep     uint64
	Calm        time.Duration // a window is defragmented after this time without writes; default 1 min
	StripeAfter time.Duration // data is erasure-coded after this time without writes; default 1 h
	Existing    bool          // a peer has lived in Data before: do not create a new one there
	Record      io.Writer     // receives everything that other members send, decrypted (tests)
	Version     string
	Log         *slog.Logger
}

// Node is one peer. Open creates it and Run runs it. The admin methods may be called after Open.
type Node struct {
	cfg     Config
	log     *slog.Logger
	data    *directory
	id      *identity.Identity
	ca      *identity.CA // authority of a cluster that this peer is about to create; otherwise nil
	session incarnation

	// Others.
	port          *peer.Port
	net           *peer.Net
	location      *location
	roster        *roster
	levels        *levels
	presence      *presence
	introductions *introductions
	epochs        *epochs

	// The log and the state.
	ownLog *ownLog
	state  *stateStore
	store  *store
	plane  *planeEnd
	lead   *leadership

	// Data.
	keys    *crypt.Ring
	pool    *pool.Pool
	upkeep  *upkeep
	house   housekeeping
	mounted *mounted
	recalls *recalls

	*adminNode

	events  events
	started atomic.Bool // this peer serves
	exit
}

// Open opens the data directory or fills a new one. With a token it joins that cluster, and without one it can create a
// cluster. The peer listens when Open returns, and serves when Run runs.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	n := &Node{cfg: cfg, log: cfg.Log, data: newDirectory(cfg.Data, cfg.Lock, cfg.Existing, cfg.Log), upkeep: &upkeep{},
		lead: &leadership{}}
	n.house.bulletin = newBulletin()
	n.events.tell = n.house.bulletin.offer
	n.epochs = &epochs{data: n.data, log: n.log, events: &n.events, exit: &n.exit, name: cfg.name(),
		parts: stateParts(n.log), voterGrace: cfg.VoterGrace}
	n.adminNode = &adminNode{membership: &membership{gone: make(chan struct{})}, Recovering: n.epochs,
		auditor: &auditor{queue: make(chan state.Notice, actsMax)}}
	n.mounted = &mounted{cfg: cfg.mount(), log: cfg.Log, data: n.data, events: &n.events, session: &n.session,
		started: &n.started, outOfReach: n.outOfReach, volume: &volume{}}
	if err := n.open(ctx); err != nil {
		return nil, n.data.diskFailed(errors.Join(err, n.abandon()))
	}
	return n, nil
}

// mount returns the part of c that concerns the mount.
func (c *Config) mount() mountConfig {
	return mountConfig{Data: c.Data, Mount: c.Mount, AllowOther: c.AllowOther, WhenCutOff: c.WhenCutOff,
		CutOff: c.CutOff, KeepMount: c.KeepMount, Guard: c.Guard, OldKernel: c.OldKernel}
}
