package pool

import (
	"context"
	"errors"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// pullBytesMin is the size from which the receiver of a copy reads it by itself. That costs it a sync, so smaller
// extents pass through the caller, which syncs many at once.
const pullBytesMin = 256 << 10

// CopyRequest describes an extent that is to be copied.
type CopyRequest struct {
	Span blockstore.Span // the whole extent
	Note blockstore.ExtentOwner
	From placement.ExtentLocation
}

func (r CopyRequest) check() error {
	s := r.Span
	if s.First != 0 || s.Count == 0 || s.Count > blockstore.MaxBlocks ||
		(r.From.IsSealed() && s.Count != r.From.Blocks) {
		return fault.New("pool copy", fault.Invalid, "not a whole extent: %+v", s)
	}
	return nil
}

// Copy copies the whole extent that s spans from one of the replicas in "from" to the peer "to". On return the extent
// is in that peer's store, but perhaps not synced yet. Copy needs no key. An existing replica there is no error; delete
// a rotten one first. The kinds of errors are those of Read, then those of Store.Put.
//
// The receiver reads a large extent by itself, so that the caller's link does not limit a repair. If it cannot, because
// it does not reach the holders, the bytes pass through the caller.
func (p *Pool) Copy(
	ctx context.Context, s blockstore.Span, owner blockstore.ExtentOwner, from placement.ExtentLocation,
	to cluster.PeerID,
) error {
	req := CopyRequest{s, owner, from}
	if err := req.check(); err != nil {
		return err
	}
	if p.opts.Ask != nil && to != p.opts.Self && s.Bytes() >= pullBytesMin {
		err := p.requestPull(ctx, to, req)

		// A full store or a different extent with this ID would refuse the bytes from here too.
		if err == nil || ctx.Err() != nil || errors.Is(err, fault.NoSpace) || errors.Is(err, fault.Exist) {
			return fault.Wrap("pool copy", err)
		}
		p.opts.Log.Debug("a peer did not read its copy by itself", "peer", to.Short(), "err", err)
	}
	return p.copyThrough(ctx, req, to, false)
}

// Pull copies an extent into this peer's own store, and syncs it. The peer that asked has not seen the put, so it could
// not tell whether this store restarts before a later sync.
func (p *Pool) Pull(ctx context.Context, req CopyRequest) error {
	if err := req.check(); err != nil {
		return err
	}
	return p.copyThrough(ctx, req, p.opts.Self, true)
}

// requestPull makes a peer pull an extent. The bytes count as in flight to it, but the time says nothing about its
// store.
func (p *Pool) requestPull(ctx context.Context, to cluster.PeerID, req CopyRequest) (err error) {
	bytes := req.Span.Bytes()
	p.mu.Lock()
	g := p.trackerLocked(to)
	g.sendingBytes += bytes
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		g.sendingBytes -= bytes
		if err == nil {
			g.unreportedBytes[0] += bytes
		}
	}()

	ctx, cancel := p.withIdleTimeout(ctx, to, pullIdleTimeout)
	defer cancel()
	ctx, release := p.cancelWhenGone(ctx, to)
	defer release()
	return p.opts.Ask(ctx, to, req)
}

func (p *Pool) copyThrough(ctx context.Context, req CopyRequest, to cluster.PeerID, withSync bool) error {
	store := p.opts.Store(to)
	if store == nil {
		return unknownPeer(to)
	}
	s := req.Span
	sealed := req.From.IsSealed()
	release, err := p.reserveBytes(ctx, int(s.Bytes()))
	if err != nil {
		return err
	}
	defer release()

	data := make([]byte, blockstore.BytesOf(s.Count, sealed))
	if err := p.readCopy(ctx, req, to, data); err != nil {
		return fault.Wrap("pool copy", err)
	}

	extent := blockstore.Extent{
		ID:   s.Extent,
		Data: data,
		Sums: blockstore.SumsOf(data, s.Count, sealed),
		Note: req.Note,
		Key:  req.From.Key,
	}
	ctx, stopWatching := p.cancelWhenGone(ctx, to)
	defer stopWatching()
	err = p.putExtents(ctx, to, store, s.Bytes(), []blockstore.Extent{extent}, withSync, copyIdleTimeout)
	return fault.Wrap("pool copy", explainSilence(ctx, err))
}
