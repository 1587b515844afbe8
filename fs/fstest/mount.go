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
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// ledgerBytes has room for spools.
const ledgerBytes = 2 << 20

// sessionMount is the file system of one session.
type sessionMount struct {
	fs          *vfs.FS
	delegations *delegate.Manager
	stop        func() // sends the queued ops, and closes the journal
}

// mount wires a file system as drive.OpenMount does. Parts that opts names take the place of the real ones.
func (d *Drive) mount(l localLog, b vfs.BlockPool, c vfs.Coherence, opts vfs.Options) *vfs.FS {
	d.t.Helper()
	opts.Session = l.local.Session()
	l.Proposer = opts.Proposer
	if l.Proposer == nil {
		l.Proposer = waitingProposer{l.Store}
	}
	d.setDefaults(&opts)

	m := &sessionMount{}
	m.delegations = delegate.New(l, alwaysLeased{c}, delegate.Options{
		Session: opts.Session,
		Journal: opts.Journal,
		Peer:    d.Blocks.Peer,
		Recall:  opts.Recall,
		Log:     opts.Log,
		Rescued: opts.Rescued,
		UID:     CurrentUser.UID,
		GID:     CurrentUser.GID,

		LockedIn:     func(dir meta.Ino) bool { return m.fs.Locks().LockedIn(dir) },
		InUse:        func(ino meta.Ino) bool { return m.fs.InUse(ino) },
		Refused:      func(ino meta.Ino, err error) { m.fs.NoteRefused(ino, err) },
		IsTaskFile:   func(ino meta.Ino) bool { return m.fs.IsTaskFile(ino) },
		BeforeGiveUp: func(ino meta.Ino) { m.fs.FlushBeforeRecall(ino) },
		FlushClosed:  func() { m.fs.FlushClosed() },
		LogClosedIn: func(ctx context.Context, include func(meta.Ino) bool) error {
			return m.fs.LogClosedIn(ctx, include)
		},
		AnsweredEarly: func(ctx context.Context, op meta.Op, ino meta.Ino) { m.fs.NoteEarlyAnswer(ctx, op, ino) },
		LateLoss:      func(ino meta.Ino) { m.fs.NoteLateLoss(ino) },
		Overtaken: func(ctx context.Context, file meta.LastKnownFileAttrs, cs []meta.Commit, wait bool, done func()) {
			m.fs.Overtaken(ctx, file, cs, wait, done)
		},
	})

	opts.Proposer = m.delegations
	opts.Labels = m.delegations
	if opts.Delegations == nil {
		opts.Delegations = m.delegations
	}
	m.fs = NewFS(d.Meta.Machine(), m.delegations, b, m.delegations, opts)

	ctx, cancel := context.WithCancel(context.Background())
	runDone := make(chan error)
	go func() { runDone <- m.delegations.Run(ctx) }()
	m.stop = sync.OnceFunc(func() {
		cancel()
		d.must(<-runDone)
		d.must(opts.Journal.Close())
	})
	d.t.Cleanup(m.stop)

	d.mounts.Store(opts.Session, m)
	d.must(m.delegations.BeginJournal(ctx, opts.Session))
	if !opts.Ledger.Inherited() {
		d.must(m.fs.Resume(ctx))
	}
	return m.fs
}

func (d *Drive) setDefaults(opts *vfs.Options) {
	if opts.Locks.MayReserve == nil {
		opts.Locks.MayReserve = func() bool { return true }
	}
	if opts.Recall == nil {
		opts.Recall = d.mounts.recall
	}
	if opts.Ledger == nil {
		opts.Ledger = ledger.New(make([]byte, ledgerBytes), ledger.MountTerms{})
	}
	if opts.Journal == nil {
		var err error
		opts.Journal, _, err = journal.Open(d.t.TempDir(), opts.Session, journal.Options{})
		d.must(err)
	}
}

// mountTable has the *sessionMount of each session.
type mountTable struct{ sync.Map }

var _ state.Subscriber = (*mountTable)(nil)

func (t *mountTable) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		if change, ok := c.What.(*meta.Change); ok {
			for _, m := range t.Range {
				m.(*sessionMount).delegations.Applied(*change)
				m.(*sessionMount).fs.Applied(*change)
			}
		}
	}
}

func (*mountTable) Reset(uint64) {}

func (t *mountTable) recall(ctx context.Context, session uint64, ino meta.Ino) error {
	m, ok := t.Load(session)
	if !ok {
		return fault.New("recall", fault.NotExist, "session %d has no mount", session)
	}
	return m.(*sessionMount).fs.AnswerRecall(ctx, ino)
}

// localLog is the log below the delegations. Batches go straight to local, and all else through a test's stand-ins.
type localLog struct {
	meta.Store
	vfs.Proposer
	local *metatest.Local
}

var _ delegate.Metadata = localLog{}

func (l localLog) ApplyBatch(_ context.Context, b meta.Batch) ([]meta.BatchFailure, error) {
	return l.local.ApplyBatch(b)
}

func (l localLog) Newest() (kv.Reader, uint64) { return l.local.Machine().At(0) }
func (localLog) Admit(meta.Op) error           { return nil }

func (localLog) Wait(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fault.WrapKind("wait for the log", fault.Timeout, ctx.Err())
	}
}

// alwaysLeased is the coherence of a mount that always has a lease.
type alwaysLeased struct{ vfs.Coherence }

var _ delegate.CoherenceDriver = alwaysLeased{}

func (l alwaysLeased) ReadDelegated(
	ctx context.Context, obj coherence.CachedObject, fn func() error,
) (time.Duration, error) {
	return l.Read(ctx, obj, func(meta.View) error { return fn() })
}
func (alwaysLeased) Ready(context.Context) error       { return nil }
func (alwaysLeased) LeaseUntil() (time.Duration, bool) { return time.Hour, true }
func (alwaysLeased) ForgetAll()                        {}
