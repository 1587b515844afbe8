package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"dfs/blockstore/kv"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/lease"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/delegate"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// store is the metadata store of the file system: it returns views of the local replica, and sends ops through the log.
type store struct {
	*stateLog
	leaving func() error
	log     *slog.Logger
}

// stateLog reads this peer's copy of the replicated state, and proposes facts to the log.
type stateLog struct {
	group    *raft.Group
	machine  *state.Machine
	released *gate
	reached  *reached // index up to which the log is applied here
	cut      *cutOff
	session  *incarnation
	cramped  atomic.Bool // the voters' disks are nearly full, so ops that need space are refused
}

var (
	_ meta.Store   = (*store)(nil)
	_ vfs.Proposer = (*store)(nil)

	_ delegate.Metadata = (*store)(nil)
)

// At implements meta.Store.
func (s *store) At(index uint64) (meta.View, error) { return s.image(index), nil }

func (s *store) image(index uint64) *meta.Image {
	r, at := s.machine.At(index)
	return meta.NewView(r, at)
}

// newest returns the newest state. While this peer is still fetching the state from other peers, its own copy is empty.
// newest then returns fault.Busy, so that callers do not conclude that everything was deleted.
func (s *store) newest() (*meta.Image, error) {
	v := s.image(0)
	if v.Index() == 0 {
		v.Close()
		return nil, errFetching
	}
	return v, nil
}

// errFetching says that this peer has no state yet.
var errFetching = fault.New("state", fault.Busy, "the state is being fetched from the others")

// facts calls fn with the newest members, tokens and sessions. It returns errFetching while there is no state.
func (s *stateLog) facts(fn func(state.View) error) error {
	r, at := s.machine.At(0)
	defer r.Close()
	if at == 0 {
		return errFetching
	}
	return fn(state.NewView(r))
}

// sessions returns the sessions that have not ended, oldest first.
func (s *stateLog) sessions() (all []state.Session, err error) {
	err = s.facts(func(v state.View) (err error) {
		all, err = v.Sessions()
		return err
	})
	return all, err
}

// usage returns the drive's usage; zero while it cannot be read.
func (s *store) usage() meta.Usage {
	v := s.image(0)
	defer v.Close()
	u, err := v.Usage()
	if err != nil {
		s.log.Warn("cannot read the drive's usage", "err", err)
	}
	return u
}

// safety judges all data.
func (s *store) safety() meta.Safety {
	v := s.image(0)
	defer v.Close()
	sum, err := v.Safety()
	if err != nil {
		s.log.Warn("cannot tell whether all data is safe", "err", err)
	}
	return sum
}

// Apply implements meta.Store.
func (s *store) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.apply(ctx, 0, op, func(ctx context.Context, body []byte) ([]byte, error) {
		_, raw, err := s.group.Propose(ctx, body)
		return raw, err
	})
}

// ApplyUnreleased implements vfs.Proposer.
func (s *store) ApplyUnreleased(ctx context.Context, op meta.Op) (meta.Result, error) {
	return s.ApplyUnder(ctx, 0, op)
}

// ApplyUnder implements vfs.Proposer.
func (s *store) ApplyUnder(ctx context.Context, session uint64, op meta.Op) (meta.Result, error) {
	propose := s.group.ProposeApplied
	// A flush may stop waiting for its commit, for example after a time-out, and the commit may still be applied. The
	// flush must not simply propose it again: if another mount had written in between, the second commit would
	// overwrite the newer bytes. So a commit uses ProposeLasting, whose error lets the flush ask later whether the
	// first proposal was applied.
	if _, ok := op.(meta.Commit); ok {
		propose = s.group.ProposeLasting
	}
	return s.apply(ctx, session, op, func(ctx context.Context, body []byte) ([]byte, error) {
		_, raw, err := propose(ctx, session, body)
		return raw, err
	})
}

// apply proposes op and returns its result. If this daemon's session has ended, apply waits for the next session and
// proposes op again. A caller that does not want this passes its session as onlySession; apply then returns
// fault.Conflict when that session has ended. Other callers pass 0.
func (s *store) apply(ctx context.Context, onlySession uint64, op meta.Op,
	propose func(context.Context, []byte) ([]byte, error)) (meta.Result, error) {
	if err := s.Admit(op); err != nil {
		return meta.Result{}, err
	}
	ctx, end, err := s.cut.within(ctx)
	if err != nil {
		return meta.Result{}, err
	}
	defer end()
	body := meta.Encode(op)
	for {
		skips := s.session.skips.Load()
		raw, err := propose(ctx, body)
		var res meta.Result
		if err == nil {
			res, err = meta.ResultOf(raw)
		}
		// fault.Busy means that op was not applied, and may succeed a little later. Either its log entry had no room
		// for more changes, or earlier truncations of the file are unfinished.
		if errors.Is(err, fault.Busy) && ctx.Err() == nil {
			clock.Sleep(ctx, entryFull)
			continue
		}
		var on *raft.UnknownOutcome
		if errors.As(err, &on) {
			return res, s.unknownOutcome(because(ctx, err), on, skips)
		}
		if !errors.Is(err, fault.Ended) {
			return res, because(ctx, err)
		}
		if s.session.skips.Load() != skips {
			// This peer has installed a snapshot meanwhile, and so has not seen some log entries. op may have been
			// applied in one of them, so it must not be proposed again.
			return res, fault.New("change", fault.Other, nobodyKnows)
		}
		if err := s.session.wait(ctx, s.stateLog); err != nil {
			return res, because(ctx, err)
		}
		if onlySession != 0 {
			return res, fault.New("change", fault.Conflict, "session %x has ended", onlySession)
		}
	}
}

const nobodyKnows = "this peer was away for so long that nobody knows whether it happened"

// unknownOutcome returns the error for a caller that has stopped waiting for an op. The error lets the caller ask for
// the outcome later.
//
// If the session ends before this peer has seen the op applied, the op has normally not happened, and never will. That
// conclusion fails if this peer has installed a snapshot meanwhile, because the snapshot may contain the op. The
// outcome then stays unknown. snapshotsBefore is the number of snapshots that were installed before the op was
// proposed.
func (s *store) unknownOutcome(why error, on *raft.UnknownOutcome, snapshotsBefore uint64) error {
	return &meta.UnknownOutcome{Err: why, Outcome: func(ctx context.Context) (happened bool, index uint64, err error) {
		ctx, end, err := s.cut.within(ctx)
		if err != nil {
			return false, 0, err
		}
		defer end()
		raw, err := on.Wait(ctx)
		if err != nil && !errors.Is(err, fault.Ended) {
			return false, 0, because(ctx, err)
		}
		var res meta.Result
		if err == nil {
			res, err = meta.ResultOf(raw)
		}
		if errors.Is(err, fault.Ended) && s.session.skips.Load() != snapshotsBefore {
			return false, 0, fault.New("change", fault.Ended, nobodyKnows)
		}
		return err == nil, res.Index, nil
	}}
}

// Released implements vfs.Proposer.
func (s *store) Released(ctx context.Context, index uint64) error {
	if s.released.has(index) {
		return nil
	}
	ctx, end, err := s.cut.within(ctx)
	if err != nil {
		return err
	}
	defer end()
	if !s.released.has(index) {
		s.group.Hurry()
	}
	return because(ctx, s.released.wait(ctx, index))
}

// catchUp returns when everything that was committed before the call is applied here and released.
func (s *store) catchUp(ctx context.Context) error {
	ctx, end, err := s.cut.within(ctx)
	if err != nil {
		return err
	}
	defer end()
	index, err := s.reached.quorum(ctx)
	if err == nil {
		err = s.reached.wait(ctx, index)
	}
	if err != nil {
		return because(ctx, err)
	}
	return s.Released(ctx, index)
}

// Admit implements delegate.Metadata.
func (s *store) Admit(op meta.Op) error {
	if s.leaving != nil && renames(op) {
		if err := s.leaving(); err != nil {
			return err
		}
	}
	return s.grows(op)
}

// renames reports whether op changes names or extended attributes. While this peer is leaving the cluster, it must
// refuse all changes. store.Admit refuses these ops, and fs/vfs refuses the other kinds.
func renames(op meta.Op) bool {
	e := meta.TraitsOf(op).Effect
	return e.OfNames() || e == meta.Xattrs
}

// Newest implements delegate.Metadata.
func (s *store) Newest() (kv.Reader, uint64) { return s.machine.At(0) }

// ApplyBatch implements delegate.Metadata. A batch takes effect once, however often and in whatever session it is
// proposed.
func (s *store) ApplyBatch(ctx context.Context, b meta.Batch) (failures []meta.Failure, err error) {
	body := meta.Encode(b)
	for {
		_, raw, err := s.group.ProposeApplied(ctx, 0, body)
		if err == nil {
			failures, err = meta.FailuresOf(raw)
		}
		if !errors.Is(err, fault.Ended) {
			return failures, err
		}
		if err := s.session.wait(ctx, s.stateLog); err != nil {
			return nil, err
		}
	}
}

// Wait implements delegate.Metadata.
func (s *store) Wait(ctx context.Context, done <-chan struct{}) error {
	ctx, end, err := s.cut.within(ctx)
	if err != nil {
		return err
	}
	defer end()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return because(ctx, fault.Because("wait for the log", fault.Timeout, ctx.Err()))
	}
}

// propose sends a state.Fact through the log: an op about the cluster itself, such as its members, tokens or sessions.
func (s *stateLog) propose(ctx context.Context, f state.Fact) ([]byte, error) {
	body := state.Encode(f)
	return untilThereIsRoom(ctx, func() ([]byte, error) {
		_, raw, err := s.group.Propose(ctx, body)
		return raw, err
	})
}

// untilThereIsRoom calls the given function, which proposes a state.Fact, and returns the decoded result. It calls the
// function again after fault.Busy, which means that the log entry had no room for more changes.
func untilThereIsRoom(ctx context.Context, propose func() ([]byte, error)) ([]byte, error) {
	for {
		raw, err := propose()
		if err == nil {
			raw, err = state.DecodeResult(raw)
		}
		if !errors.Is(err, fault.Busy) {
			return raw, err
		}
		clock.Sleep(ctx, entryFull) // if ctx has ended, the next try returns its error
	}
}

// gate holds the set of released indexes, and lets callers wait for one.
type gate struct {
	mu   sync.Mutex
	seen lease.Seen
	next clock.Signal // signals that more indexes are released
}

func (g *gate) open(seen lease.Seen) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.seen = seen
	g.next.Send()
}

func (g *gate) has(index uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.seen.Has(index)
}

func (g *gate) prefix() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.seen.Prefix
}

func (g *gate) wait(ctx context.Context, index uint64) error {
	for {
		g.mu.Lock()
		has, next := g.seen.Has(index), g.next.C()
		g.mu.Unlock()
		if has {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return fault.Because("wait for a release", fault.Timeout, ctx.Err())
		}
	}
}
