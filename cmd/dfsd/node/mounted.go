package node

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster"
	"dfs/cluster/identity"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/mount"
	"dfs/fs/vfs"
)

// mounted is this peer's mount, with its file system, delegations and journal.
type mounted struct {
	cfg        mountConfig
	id         *identity.Identity
	data       *directory
	log        *slog.Logger
	events     *events
	driver     *coherence.Driver
	store      *store
	session    *incarnation
	roster     *roster
	outOfReach func(cluster.View) string
	volume     *volume
	started    *atomic.Bool // set when this peer serves

	early       early
	fs          *vfs.FS           // nil without a mount
	delegations *delegate.Manager // likewise
	journal     *journal.Journal
	undone      []journal.Leftover // journals of this peer's earlier daemons, until they are replayed

	redone     atomic.Bool // the last daemon's journal is in the log
	ending     atomic.Bool // the mount has served requests
	unmounted  atomic.Bool // the mount ended while this peer served
	labelled   atomic.Bool // the mount is marked read-only
	toldCutOff bool        // used only by presence: the loss of the cluster was reported

	mounts  mount.Watch // used only by presence
	checked front       // likewise: the server for which the table of mounts was read last

	mu     sync.Mutex
	server front // nil before the mount answers requests
}

// unmount flushes the drive and unmounts it.
func (d *mounted) unmount(ctx context.Context) error {
	if d.fs == nil {
		return nil
	}
	d.fs.FlushAll(ctx)
	d.mu.Lock()
	s := d.server
	d.mu.Unlock()
	if s == nil {
		return nil
	}
	d.unmounted.Store(true)
	return s.Unmount()
}

// mountConfig is the configuration of a mount.
type mountConfig struct {
	Data       string // data directory, which the table of mounts shows as the source
	Mount      string // mount point; "" none
	AllowOther bool
	WhenCutOff string        // wait, fail or read; "" fail
	CutOff     time.Duration // how long operations wait for the cluster; 0: the default
	KeepMount  bool          // after a failure the dead mount stays in place, because another daemon replaces it
	Guard      []string      // command of the mount's guard; empty: there is none
	OldKernel  bool          // behave as on kernels before 6.16 (tests)
}
