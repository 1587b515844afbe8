package drive

import (
	"context"
	"errors"
	"log/slog"

	"dfs/blockstore/kv"
	"dfs/blockstore/placement"
	"dfs/cluster/raft"
	"dfs/cluster/statelog"
	"dfs/fs/delegate"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/watch"
	"dfs/net/clock"
	"dfs/net/fault"
)

// MetaStore is the metadata store of the file system: it returns views of the local replica, and sends ops through the
// log.
type MetaStore struct {
	*statelog.Client
	Leaving func() error
	Log     *slog.Logger
	Recent  watch.EventRing     // the latest events of files
	Touched watch.TouchedInodes // for the pins
	Census  meta.RedundancySummaryCache
	History meta.SnapshotChangeTracker

	// RecallTree is Recaller.RecallTree. nil: no mount has delegations.
	RecallTree func(ctx context.Context, session uint64, dir meta.Ino) error

	TrashSize      trash.SizeEstimator
	Forecast       trash.UsageForecast
	failedEviction trash.FailedEvictionCache
}

var (
	_ meta.Store   = (*MetaStore)(nil)
	_ vfs.Proposer = (*MetaStore)(nil)

	_ delegate.Metadata = (*MetaStore)(nil)
)

// At implements meta.Store.
func (s *MetaStore) At(index uint64) (meta.View, error) { return s.FullView(index), nil }

// FullView is At with the queries for background work. 0 is the newest state, even if it is empty.
func (s *MetaStore) FullView(index uint64) *meta.StateView {
	r, at := s.Machine.At(index)
	return meta.NewView(r, at)
}

// NewestFullView returns the newest state. While this peer is still fetching the state from other peers, its own copy
// is empty. NewestFullView then returns fault.Busy, so that callers do not conclude that everything was deleted.
func (s *MetaStore) NewestFullView() (*meta.StateView, error) {
	v := s.FullView(0)
	if v.Index() == 0 {
		v.Close()
		return nil, statelog.ErrFetching
	}
	return v, nil
}

// Usage returns the drive's usage; zero while it cannot be read.
func (s *MetaStore) Usage() meta.Usage {
	v := s.FullView(0)
	defer v.Close()
	u, err := v.Usage()
	if err != nil {
		s.Log.Warn("cannot read the drive's usage", "err", err)
	}
	return u
}

// RootCopies returns how many copies the root's layout asks for with this number of members, at least 1.
func (s *MetaStore) RootCopies(members int) int {
	view := s.FullView(0)
	defer view.Close()
	root, _ := view.Stat(meta.Root) // without a state, the layout is the default
	return max(1, placement.TargetCopies(root.Layout, members))
}

// Safety judges all data.
func (s *MetaStore) Safety() meta.SafetySummary {
	v := s.FullView(0)
	defer v.Close()
	sum, err := s.Census.Safety(v)
	if err != nil {
		s.Log.Warn("cannot tell whether all data is safe", "err", err)
	}
	return sum
}

// Apply implements meta.Store.
func (s *MetaStore) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.apply(ctx, 0, op, func(ctx context.Context, body []byte) ([]byte, error) {
		_, raw, err := s.Group.Propose(ctx, body)
		return raw, err
	})
}

// ApplyUnreleased implements vfs.Proposer.
func (s *MetaStore) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.ApplyUnder(ctx, 0, op)
}

// ApplyUnder implements vfs.Proposer.
func (s *MetaStore) ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error) {
	propose := s.Group.ProposeApplied
	// A flush may stop waiting for its commit, for example after a time-out, and the commit may still be applied. The
	// flush must not simply propose it again: if another mount had written in between, the second commit would
	// overwrite the newer bytes. So a commit uses ProposeLasting, whose error lets the flush ask later whether the
	// first proposal was applied.
	if _, ok := op.(meta.Commit); ok {
		propose = s.Group.ProposeLasting
	}

	var index uint64
	res, err := s.apply(ctx, session, op, func(ctx context.Context, body []byte) (raw []byte, err error) {
		if index, raw, err = propose(ctx, session, body); err != nil {
			index = 0
		}
		return raw, err
	})
	if err != nil {
		res.Index = index
	}
	return res, err
}

// apply proposes op and returns its result. If this daemon's session has ended, apply waits for the next session and
// proposes op again. A caller that does not want this passes its session as onlySession; apply then returns
// fault.Conflict when that session has ended. Other callers pass 0.
func (s *MetaStore) apply(ctx context.Context, onlySession uint64, op meta.Op,
	propose func(context.Context, []byte) ([]byte, error)) (meta.Result, error) {
	admit := s.Admit
	if ctx.Value(replayCtxKey{}) != nil {
		admit = s.checkRoom
	}
	if err := admit(op); err != nil {
		return meta.Result{}, err
	}

	ctx, end, err := s.CutOff.Context(ctx)
	if err != nil {
		return meta.Result{}, err
	}
	defer end()

	body := meta.Encode(op)
	if s.RecallTree != nil && meta.MayChangeTrees(op) {
		// A peer that is too old for op may not understand its recall either, which would be repeated without end.
		if err := s.Group.CheckProposal(body); err != nil {
			return meta.Result{}, err
		}

		trees := delegate.TreeRecaller{View: s.NewestFullView, Recall: s.RecallTree}
		recallAgain, err := trees.Before(ctx, op)
		if err != nil {
			return meta.Result{}, statelog.CutOffCause(ctx, err)
		}
		defer recallAgain()
	}

	for {
		snapshotsBefore := s.Session.Snapshots.Load()
		raw, err := propose(ctx, body)
		var res meta.Result
		if err == nil {
			res, err = meta.DecodeResult(raw)
		}

		// fault.Busy means that op was not applied, and may succeed a little later. Either its log entry had no room
		// for more changes, or earlier truncations of the file are unfinished.
		if errors.Is(err, fault.Busy) && ctx.Err() == nil {
			clock.Sleep(ctx, statelog.EntryFullDelay)
			continue
		}

		if pending, ok := errors.AsType[*raft.UnknownOutcomeError](err); ok {
			return res, s.unknownOutcome(statelog.CutOffCause(ctx, err), pending, snapshotsBefore)
		}
		if !errors.Is(err, fault.Ended) {
			return res, statelog.CutOffCause(ctx, err)
		}

		if s.Session.Snapshots.Load() != snapshotsBefore {
			// This peer has installed a snapshot meanwhile, and so has not seen some log entries. op may have been
			// applied in one of them, so it must not be proposed again.
			return res, fault.New("change", fault.Other, unknownOutcomeText)
		}

		if err := s.Session.Wait(ctx, s.Client); err != nil {
			return res, statelog.CutOffCause(ctx, err)
		}
		if onlySession != 0 {
			return res, fault.New("change", fault.Conflict, "session %x has ended", onlySession)
		}
	}
}

const unknownOutcomeText = "this peer was offline for so long that nobody knows whether it happened"

// unknownOutcome returns the error for a caller that has stopped waiting for an op. The error lets the caller ask for
// the outcome later.
//
// If the session ends before this peer has seen the op applied, the op has normally not happened, and never will. That
// conclusion fails if this peer has installed a snapshot meanwhile, because the snapshot may contain the op. The
// outcome then stays unknown. snapshotsBefore is the number of snapshots that were installed before the op was
// proposed.
func (s *MetaStore) unknownOutcome(why error, pending *raft.UnknownOutcomeError, snapshotsBefore uint64) error {
	return &meta.UnknownOutcome{Err: why, Outcome: func(ctx context.Context) (happened bool, index uint64, err error) {
		ctx, end, err := s.CutOff.Context(ctx)
		if err != nil {
			return false, 0, err
		}
		defer end()

		raw, err := pending.Wait(ctx)
		if err != nil && !errors.Is(err, fault.Ended) {
			return false, 0, statelog.CutOffCause(ctx, err)
		}

		var res meta.Result
		if err == nil {
			res, err = meta.DecodeResult(raw)
		}
		if errors.Is(err, fault.Ended) && s.Session.Snapshots.Load() != snapshotsBefore {
			return false, 0, fault.New("change", fault.Ended, unknownOutcomeText)
		}
		return err == nil, res.Index, nil
	}}
}

// Released implements vfs.Proposer.
func (s *MetaStore) Released(ctx context.Context, index uint64) error {
	if s.Releases.Has(index) {
		return nil
	}
	ctx, end, err := s.CutOff.Context(ctx)
	if err != nil {
		return err
	}
	defer end()
	if !s.Releases.Has(index) {
		s.Group.Hurry()
	}
	return statelog.CutOffCause(ctx, s.Releases.Wait(ctx, index))
}

// AwaitReleasedUpTo returns when no mount reads a state older than index any more.
func (s *MetaStore) AwaitReleasedUpTo(ctx context.Context, index uint64) error {
	ctx, end, err := s.CutOff.Context(ctx)
	if err != nil {
		return err
	}
	defer end()
	if s.Releases.Prefix() < index {
		s.Group.Hurry()
	}
	return statelog.CutOffCause(ctx, s.Releases.WaitUpTo(ctx, index))
}

// CatchUp returns when everything that was committed before the call is applied here, and the last entry is released.
// Earlier entries about other objects may still be unreleased.
func (s *MetaStore) CatchUp(ctx context.Context) error { return s.catchUp(ctx, true) }

// Barrier is CatchUp without the wait for the release.
func (s *MetaStore) Barrier(ctx context.Context) error { return s.catchUp(ctx, false) }

func (s *MetaStore) catchUp(ctx context.Context, awaitRelease bool) error {
	ctx, end, err := s.CutOff.Context(ctx)
	if err != nil {
		return err
	}
	defer end()

	index, err := s.Applied.Quorum(ctx)
	if err == nil {
		err = s.Applied.Wait(ctx, index)
	}
	if err != nil || !awaitRelease {
		return statelog.CutOffCause(ctx, err)
	}
	return s.Released(ctx, index)
}

// Admit implements delegate.Metadata.
func (s *MetaStore) Admit(op meta.Op) error {
	if s.Leaving != nil && changesNames(op) {
		if err := s.Leaving(); err != nil {
			return err
		}
	}
	return s.checkRoom(op)
}

// changesNames reports whether op changes names or extended attributes. While this peer is leaving the cluster, it must
// refuse all changes. MetaStore.Admit refuses these ops, and fs/vfs refuses the other kinds.
func changesNames(op meta.Op) bool {
	e := meta.TraitsOf(op).Effect
	return e.ChangesNames() || e == meta.Xattrs
}

// Newest implements delegate.Metadata.
func (s *MetaStore) Newest() (kv.Reader, uint64) { return s.Machine.At(0) }

// ApplyBatch implements delegate.Metadata. A batch takes effect once, however often and in whatever session it is
// proposed.
func (s *MetaStore) ApplyBatch(ctx context.Context, b meta.Batch) (failures []meta.BatchFailure, err error) {
	body := meta.Encode(b)
	for {
		_, raw, err := s.Group.ProposeApplied(ctx, 0, body)
		if err == nil {
			failures, err = meta.DecodeBatchFailures(raw)
		}
		if !errors.Is(err, fault.Ended) {
			return failures, err
		}
		if err := s.Session.Wait(ctx, s.Client); err != nil {
			return nil, err
		}
	}
}

// Wait implements delegate.Metadata.
func (s *MetaStore) Wait(ctx context.Context, done <-chan struct{}) error {
	ctx, end, err := s.CutOff.Context(ctx)
	if err != nil {
		return err
	}
	defer end()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return statelog.CutOffCause(ctx, fault.WrapKind("wait for the log", fault.Timeout, ctx.Err()))
	}
}

// UnderReplicatedBytes returns how many bytes lack copies.
func (s *MetaStore) UnderReplicatedBytes() int64 { return s.Safety().Below.Bytes() }

// checkRoom refuses an op that takes space permanently while the disks of log and state are nearly full. The rest of
// the space is for deletes. The block stores refuse file data earlier.
func (s *MetaStore) checkRoom(op meta.Op) error {
	if take, ok := op.(meta.TakeSnapshot); ok && take.Scheduled {
		return nil // a schedule drops an old snapshot only after it has taken the next
	}
	if meta.TraitsOf(op).Room == meta.NeedsRoom {
		return s.CheckRoom("meta")
	}
	return nil
}
