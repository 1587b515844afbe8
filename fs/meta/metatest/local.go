// Package metatest has the metadata of a drive without a cluster, for tests of code that uses a meta.Store.
package metatest

import (
	"cmp"
	"context"
	"time"

	"dfs/blockstore/kv"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/cluster/state/statetest"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// LocalOptions are the options of a Local. The zero value is a drive with one invented member, owned by root.
type LocalOptions struct {
	Session  uint64           // 0 takes 1
	Peers    int              // number of members; 0 takes 1
	UID, GID uint32           // owner of the root
	Level    uint32           // the format level; 0 takes level.Newest
	Now      func() time.Time // nil takes time.Now
}

// Local is a meta.Store that applies ops in the order of the calls. Only the kv store keeps its data.
type Local struct{ *statetest.Log }

var _ meta.Store = (*Local)(nil)

// NewLocal returns a formatted drive on an empty kv store.
func NewLocal(kvs kv.Store, opts LocalOptions) (*Local, error) {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	parts := map[byte]state.SubStateMachine{state.TagMeta: meta.FSStateMachine{}}
	log, err := statetest.New(kvs, parts, max(opts.Peers, 1), max(opts.Session, 1), opts.Now)
	if err != nil {
		return nil, err
	}
	l := &Local{log}
	root := meta.FormatDrive{Mode: 0o755, UID: opts.UID, GID: opts.GID, Time: meta.Time(opts.Now().UnixNano())}
	if _, err := l.Apply(context.Background(), root); err != nil {
		return nil, err
	}
	_, err = l.Propose(state.Encode(state.RaiseFormatLevel{Level: cmp.Or(opts.Level, level.Newest)}))
	return l, err
}

// Join returns the same drive for the daemon of another peer, with a session of its own. That peer must exist.
func (l *Local) Join(session uint64, peer int) (*Local, error) {
	log, err := l.Log.Join(session, peer)
	return &Local{log}, err
}

// At implements meta.Store.
func (l *Local) At(index uint64) (meta.View, error) { return meta.NewView(l.Machine().At(index)), nil }

// Apply implements meta.Store.
func (l *Local) Apply(ctx context.Context, op meta.Op) (meta.Result, error) {
	if err := ctx.Err(); err != nil {
		return meta.Result{}, fault.WrapKind("apply", fault.Canceled, err)
	}
	raw, err := l.Propose(meta.Encode(op))
	if err != nil {
		return meta.Result{}, err
	}
	return meta.DecodeResult(raw)
}

// ApplyBatch applies a batch and returns the refused ops.
func (l *Local) ApplyBatch(b meta.Batch) ([]meta.BatchFailure, error) {
	raw, err := l.Propose(meta.Encode(b))
	if err != nil {
		return nil, err
	}
	return meta.DecodeBatchFailures(raw)
}
