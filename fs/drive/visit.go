package drive

import (
	"context"
	"errors"
	"sync"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	tempFSBufferBytes = 32 << 20               // a visit's limit on unflushed bytes, and on those read ahead
	tempFSPoll        = 250 * time.Millisecond // between its checks of the cluster
	recallPoll        = 20 * time.Millisecond  // before it repeats an op that met a delegation
)

// WithTempFS lends fn a file system on a peer without a mount. It shows all changes that have returned before the call.
// It has no lease, so fn must create files with Mknod, which asks for no delegation, and an open file does not outlast
// its last name. The context of fn also ends when the peer is cut off. Nothing of this visit runs after it.
func (d *Mount) WithTempFS(ctx context.Context, fn func(context.Context, *vfs.FS) error) error {
	defer d.Attend(ctx)()
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(errVisitOver)

	store := &unmountedFSMetaStore{MetaStore: d.Store, visitCtx: ctx, recalls: d.Recalls}
	opts := d.fsOptions
	opts.Session = d.Store.Session.ID.Load()
	opts.Proposer = store
	opts.DirtyBytes = tempFSBufferBytes
	opts.FileBytes = tempFSBufferBytes
	opts.AheadBytes = tempFSBufferBytes
	opts.Carrier = LoggedWritePolicy{Pool: d.Pool, Store: d.Store, Logs: d.Logs}
	opts.CutOff = func() error { return context.Cause(ctx) }
	files := vfs.New(store, &d.Blocks.BlockPoolAdapter, store, opts)
	workers.Go(func() { cancel(files.Run(ctx)) })
	workers.Go(func() { cancel(d.watchTempFS(ctx, opts.Session)) })

	err := d.Store.CatchUp(ctx)
	if err == nil {
		err = fn(ctx, files)
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

var errVisitOver = fault.New("visit", fault.Closed, "")

// watchTempFS returns when ctx ends, or with the reason why a visit cannot go on.
func (d *Mount) watchTempFS(ctx context.Context, session uint64) error {
	leaderSeen := clock.Boot()
	for clock.Sleep(ctx, tempFSPoll) {
		leader := d.Store.Group.Status().Leader
		switch {
		case d.Store.Session.ID.Load() != session:
			return fault.Advise(fault.New("file", fault.Ended, "this peer was offline for too long"), "try again")
		case leader == d.ID.ID() || (!leader.IsZero() && !d.Net.IsSilent(leader)):
			leaderSeen = clock.Boot()
		case clock.Boot()-leaderSeen >= d.Driver.LeaseTimeout():
			err := fault.New("file", fault.CutOff, "%s", d.Members.ExplainNoQuorum(d.Roster.View()))
			return fault.Advise(err, "dfsctl status")
		}
	}
	return nil
}

// unmountedFSMetaStore is the metadata of a WithTempFS. No kernel caches its answers, so it reads the newest state.
type unmountedFSMetaStore struct {
	*MetaStore
	visitCtx context.Context
	recalls  *Recaller
}

var (
	_ vfs.Coherence = (*unmountedFSMetaStore)(nil)
	_ vfs.Proposer  = (*unmountedFSMetaStore)(nil)
)

func (s *unmountedFSMetaStore) Read(
	_ context.Context, _ coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	view, err := s.NewestFullView()
	if err != nil {
		return 0, err
	}
	defer view.Close()
	return 0, fn(view)
}

func (*unmountedFSMetaStore) Hold(bool, ...meta.Ino) (end func()) { return func() {} }
func (*unmountedFSMetaStore) IsClean(coherence.CachedObject) bool { return true }
func (*unmountedFSMetaStore) InvalidateAttrs(meta.Ino)            {}
func (*unmountedFSMetaStore) LeaseNumber() uint64                 { return 0 }
func (*unmountedFSMetaStore) AwaitFresh(context.Context) error    { return nil }
func (*unmountedFSMetaStore) Wake(context.Context)                {}

func (s *unmountedFSMetaStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.propose(ctx, op, s.MetaStore.Apply)
}

func (s *unmountedFSMetaStore) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.ApplyUnder(ctx, 0, op)
}

func (s *unmountedFSMetaStore) ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error) {
	return s.propose(ctx, op, func(ctx context.Context, op meta.Op) (meta.Result, error) {
		return s.MetaStore.ApplyUnder(ctx, session, op)
	})
}

func (s *unmountedFSMetaStore) Released(ctx context.Context, index uint64) error {
	ctx, cancel := s.boundContext(ctx)
	defer cancel()
	return s.MetaStore.Released(ctx, index)
}

// boundContext returns a context that also ends with the visit. Flushes in the background bring contexts of their own.
func (s *unmountedFSMetaStore) boundContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.visitCtx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// propose repeats op while a mount has the delegation of one of its inodes.
func (s *unmountedFSMetaStore) propose(
	ctx context.Context, op meta.Op, apply func(context.Context, meta.Op) (meta.Result, error),
) (meta.Result, error) {
	ctx, cancel := s.boundContext(ctx)
	defer cancel()
	for {
		res, err := apply(ctx, op)
		if !errors.Is(err, fault.Delegated) {
			return res, err
		}
		for _, st := range s.delegatedInodes(op) {
			recallCtx, cancel := context.WithTimeout(ctx, silentTimeout)
			_ = s.recalls.Recall(recallCtx, st.DelegatedTo, st.Ino) // the leader ends the delegations of a dead mount
			cancel()
		}
		if !clock.Sleep(ctx, recallPoll) {
			return res, err
		}
	}
}

// delegatedInodes returns the inodes of op that are delegated.
func (s *unmountedFSMetaStore) delegatedInodes(op meta.Op) (inodes []meta.Inode) {
	view := s.FullView(0)
	defer view.Close()
	note := func(st meta.Inode, err error) {
		if err == nil && st.DelegatedTo != 0 {
			inodes = append(inodes, st)
		}
	}

	uses := meta.Touches(op)
	for _, ino := range append(uses.Inos, uses.New.Dir) {
		note(view.Stat(ino))
	}
	for _, e := range uses.Old {
		note(view.Stat(e.Dir))
		note(view.Lookup(e.Dir, e.Name))
	}
	return inodes
}
