package fstest

import (
	"context"
	"sync"
	"time"

	"dfs/blockstore/kv"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/mount/ledger"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// ledgerBytes has room for spools.
const ledgerBytes = 2 << 20

// mounted is the file system of one session.
type mounted struct {
	fs          *vfs.FS
	delegations *delegate.Manager
	stop        func() // sends the queued ops, and closes the journal
}

// mount wires a file system as drive.OpenMount does. Parts that o names take the place of the real ones.
func (d *Drive) mount(l localLog, b vfs.Blocks, c vfs.Coherence, o vfs.Options) *vfs.FS {
	d.t.Helper()
	o.Session = l.local.Session()
	l.Proposer = o.Proposer
	if l.Proposer == nil {
		l.Proposer = waitingProposer{l.Store}
	}
	d.setDefaults(&o)

	m := &mounted{}
	m.delegations = delegate.New(l, leased{c}, delegate.Options{
		Session: o.Session, Journal: o.Journal, Peer: d.Blocks.Peer, Recall: o.Recall, Log: o.Log, Rescued: o.Rescued,
		UID: Me.UID, GID: Me.GID,

		LockedIn:    func(dir meta.Ino) bool { return m.fs.Locks().LockedIn(dir) },
		InUse:       func(ino meta.Ino) bool { return m.fs.InUse(ino) },
		Refused:     func(ino meta.Ino, err error) { m.fs.Refused(ino, err) },
		FlushClosed: func() { m.fs.FlushClosed() },
		Overtaken: func(ctx context.Context, file meta.Label, cs []meta.Commit, wait bool, done func()) {
			m.fs.Overtaken(ctx, file, cs, wait, done)
		},
	})

	o.Proposer = m.delegations
	o.Labels = m.delegations
	if o.Delegations == nil {
		o.Delegations = m.delegations
	}
	m.fs = NewFS(d.Meta.Machine(), m.delegations, b, m.delegations, o)

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- m.delegations.Run(ctx) }()
	m.stop = sync.OnceFunc(func() {
		cancel()
		d.must(<-ended)
		d.must(o.Journal.Close())
	})
	d.t.Cleanup(m.stop)

	d.mounts.Store(o.Session, m)
	d.must(m.delegations.Begin(ctx, o.Session))
	if !o.Ledger.Inherited() {
		d.must(m.fs.Resume(ctx))
	}
	return m.fs
}

func (d *Drive) setDefaults(o *vfs.Options) {
	if o.Locks.MayReserve == nil {
		o.Locks.MayReserve = func() bool { return true }
	}
	if o.Recall == nil {
		o.Recall = d.mounts.recall
	}
	if o.Ledger == nil {
		o.Ledger = ledger.New(make([]byte, ledgerBytes), ledger.Terms{})
	}
	if o.Journal == nil {
		var err error
		o.Journal, _, err = journal.Open(d.t.TempDir(), o.Session, journal.Options{})
		d.must(err)
	}
}

// mounts has the *mounted of each session.
type mounts struct{ sync.Map }

var _ state.Subscriber = (*mounts)(nil)

func (all *mounts) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		if change, ok := c.What.(*meta.Change); ok {
			for _, m := range all.Range {
				m.(*mounted).delegations.Applied(*change)
				m.(*mounted).fs.Applied(*change)
			}
		}
	}
}

func (*mounts) Reset(uint64) {}

func (all *mounts) recall(ctx context.Context, session uint64, ino meta.Ino) error {
	m, ok := all.Load(session)
	if !ok {
		return fault.New("recall", fault.NotExist, "session %d has no mount", session)
	}
	return m.(*mounted).fs.AnswerRecall(ctx, ino)
}

// localLog is the log below the delegations. Batches go straight to local, and all else through a test's stand-ins.
type localLog struct {
	meta.Store
	vfs.Proposer
	local *metatest.Local
}

var _ delegate.Metadata = localLog{}

func (l localLog) ApplyBatch(_ context.Context, b meta.Batch) ([]meta.Failure, error) {
	return l.local.ApplyBatch(b)
}

func (l localLog) Newest() (kv.Reader, uint64) { return l.local.Machine().At(0) }
func (localLog) Admit(meta.Op) error           { return nil }

func (localLog) Wait(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fault.Because("wait for the log", fault.Timeout, ctx.Err())
	}
}

// leased is the coherence of a mount that always has a lease.
type leased struct{ vfs.Coherence }

var _ delegate.Coherence = leased{}

func (l leased) ReadDelegated(ctx context.Context, obj coherence.Object, fn func() error) (time.Duration, error) {
	return l.Read(ctx, obj, func(meta.View) error { return fn() })
}
func (leased) Ready(context.Context) error       { return nil }
func (leased) LeaseUntil() (time.Duration, bool) { return time.Hour, true }
func (leased) ForgetAll()                        {}
