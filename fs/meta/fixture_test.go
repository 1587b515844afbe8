package meta

import (
	"context"
	"time"

	"dfs/blockstore/kv"
	"dfs/cluster/state"
	"dfs/cluster/state/statetest"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

// Local is metatest.Local for the tests inside this package, which cannot import it.
type Local struct {
	*statetest.Log
	machine *state.Machine
	peers   []cluster.PeerID
}

type LocalOptions struct {
	Session  uint64
	Peers    int
	UID, GID uint32
	Now      func() time.Time
}

func NewLocal(kvs kv.Store, opts LocalOptions) (*Local, error) {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	log, err := statetest.New(kvs, map[byte]state.SubStateMachine{tag: FSStateMachine{}}, max(opts.Peers, 1),
		max(opts.Session, 1), opts.Now)
	if err != nil {
		return nil, err
	}
	l := &Local{log, log.Machine(), log.Peers()}
	_, err = l.Apply(context.Background(), FormatDrive{
		Mode: 0o755,
		UID:  opts.UID,
		GID:  opts.GID,
		Time: Time(opts.Now().UnixNano()),
	})
	return l, err
}

func (l *Local) Join(session uint64, peer int) (*Local, error) {
	log, err := l.Log.Join(session, peer)
	return &Local{log, l.machine, l.peers}, err
}

func (l *Local) Apply(_ context.Context, op Op) (Result, error) {
	raw, err := l.Propose(Encode(op))
	if err != nil {
		return Result{}, err
	}
	return DecodeResult(raw)
}

func (l *Local) At(index uint64) (View, error) { return NewView(l.machine.At(index)), nil }

func (l *Local) ApplyBatch(b Batch) ([]BatchFailure, error) {
	raw, err := l.Propose(Encode(b))
	if err != nil {
		return nil, err
	}
	return DecodeBatchFailures(raw)
}

// fillWithExtents gives a file n extents of one block each, in commits of 512.
func (d *driveFixture) fillWithExtents(ino Ino, n int64) {
	d.t.Helper()
	for at := int64(0); at < n; {
		var extents []extent.Extent
		for ; at < n && len(extents) < 512; at++ {
			extents = append(extents, d.newExtent(at, 1, 1))
		}
		d.mustApply(Commit{Ino: ino, Extents: extents, End: at * 512, Synced: true, TruncGen: d.stat(ino).TruncGen})
	}
}

func (d *driveFixture) extents(ino Ino) extent.Map {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	m, err := v.Extents(ino, 0, SizeMax)
	if err != nil {
		d.t.Fatal(err)
	}
	return m
}
