package pool

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/placement"
	"dfs/net/bufpool"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// KeySource provides the data keys of the cluster.
type KeySource interface {
	// Current returns the key for new extents, or 0 if they are not encrypted.
	Current() (crypt.KeyNumber, crypt.Key, error)
	// Key returns the data key of a number from a location.
	Key(crypt.KeyNumber) (crypt.Key, error)
}

// noKeys is the KeySource of a pool that does not encrypt.
type noKeys struct{}

func (noKeys) Current() (n crypt.KeyNumber, k crypt.Key, err error) { return 0, k, nil }
func (noKeys) Key(n crypt.KeyNumber) (k crypt.Key, err error) {
	return k, fault.New("data key", fault.Refused, "the extent is encrypted with key %d, and this pool has no keys", n)
}

// borrowBuffer returns n bytes with any contents, and a function that gives them back.
func borrowBuffer(n int64) (b []byte, release func()) {
	whole := bufpool.Get(int(n))
	return whole[:n:n], func() { bufpool.Put(whole) }
}

// locationOf returns the location of a written extent.
func locationOf(extent *blockstore.Extent, peers []cluster.PeerID) placement.ExtentLocation {
	l := placement.ExtentLocation{Data: 1, Peers: peers, Key: extent.Key}
	if extent.Key != 0 {
		l.Blocks = uint32(len(extent.Sums))
	}
	return l
}

// extentSealer encrypts extents before they are placed.
type extentSealer struct {
	keyNumber crypt.KeyNumber
	ciphers   *crypt.CipherSource // nil if keyNumber is 0
	releases  []func()
}

func (p *Pool) newSealer() (*extentSealer, error) {
	n, k, err := p.opts.Keys.Current()
	if err != nil || n == 0 {
		return &extentSealer{}, fault.Wrap("pool write", err)
	}
	return &extentSealer{keyNumber: n, ciphers: k.Ciphers(n)}, nil
}

// close releases the memory of the encrypted extents. Call it when every put has returned.
func (s *extentSealer) close() {
	for _, release := range s.releases {
		release()
	}
}

// sealAndSum completes extent, which has plain data: it encrypts the data if the cluster does so, and computes the
// sums.
func (s *extentSealer) sealAndSum(extent *blockstore.Extent) error {
	if s.keyNumber == 0 {
		extent.Sums = blockstore.Sums(extent.Data)
		return nil
	}
	cipher, err := s.ciphers.ExtentCipher(extent.ID)
	if err != nil {
		return err
	}
	sealed, release := borrowBuffer(blockstore.SealedBytes(uint32(len(extent.Data) / blockstore.Size)))
	s.releases = append(s.releases, release)
	extent.Sums = cipher.Seal(sealed, extent.Data)
	extent.Data = sealed
	extent.Key = uint32(s.keyNumber)
	return nil
}

// readSealed reads the runs around s and decrypts s into dst.
func (p *Pool) readSealed(ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, dst []byte) error {
	key, err := p.opts.Keys.Key(crypt.KeyNumber(loc.Key))
	if err != nil {
		return fault.Wrap("pool read", err)
	}
	cipher, err := key.ExtentCipher(crypt.KeyNumber(loc.Key), s.Extent)
	if err != nil {
		return err
	}

	// A sealed extent can be decrypted only in whole runs.
	storedSpan := loc.StoredSpan(s)
	sealed, release := borrowBuffer(blockstore.SealedBytes(storedSpan.Count))
	defer release()
	if p.readLogged(storedSpan, loc, sealed) && cipher.Open(dst, s, sealed) == nil {
		return nil
	}

	decrypter := replicaDecrypter{cipher: cipher, span: s, dst: dst}
	if err := p.readStoredWith(ctx, storedSpan, loc, sealed, decrypter.get); decrypter.decrypted {
		return nil
	} else if err != nil {
		return err
	}

	if err = cipher.Open(dst, s, sealed); err == nil || loc.IsStriped() {
		return tamperedError(err)
	}
	// The blocks match their sums but not their tags. So somebody has changed this replica, and another may be good.
	for _, peer := range loc.Peers {
		if p.readReplicas(ctx, storedSpan, loc.OnPeer(peer), sealed) == nil && cipher.Open(dst, s, sealed) == nil {
			return nil
		}
	}
	return tamperedError(err)
}

// replicaDecrypter decrypts the runs of a replica where the store has them. The tags prove more than the sums do, so it
// computes the sums only if a tag is wrong.
type replicaDecrypter struct {
	cipher *crypt.ExtentCipher
	span   blockstore.Span
	dst    []byte

	mu        sync.Mutex // a hedged read may get two answers at once
	decrypted bool       // dst has the blocks of span
}

// get is a getFunc. If it sets d.done, it need not fill the buffer.
func (d *replicaDecrypter) get(store blockstore.Store, ctx context.Context, s blockstore.Span, into []byte) error {
	lender, ok := store.(blockstore.BlockLender)
	if !ok {
		return store.Get(ctx, s, into)
	}
	return lender.Lend(ctx, s, into, func(sealed []byte, sums []blockstore.Sum) error {
		if d.decrypt(sealed) {
			return nil
		}
		copy(into, sealed)
		return blockstore.Verify(sealed, sums)
	})
}

// decrypt decrypts sealed unless another answer was good, and reports whether dst has the blocks.
func (d *replicaDecrypter) decrypt(sealed []byte) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.decrypted = d.decrypted || d.cipher.Open(d.dst, d.span, sealed) == nil
	return d.decrypted
}

func tamperedError(err error) error { return fault.WrapKind("pool read", fault.Damaged, err) }

// ReadStored is Read, but returns the blocks as the stores have them. Of a sealed extent these are whole runs,
// encrypted and with their tags; it needs no key.
func (p *Pool) ReadStored(ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, dst []byte) error {
	if p.readLogged(s, loc, dst) {
		return nil
	}
	return p.readReplicas(ctx, s, loc, dst)
}

// readReplicas is ReadStored without a check for a logged extent.
func (p *Pool) readReplicas(ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, dst []byte) error {
	return p.readStoredWith(ctx, s, loc, dst, blockstore.Store.Get)
}

// readStoredWith uses the given getFunc for its first try with replicas.
func (p *Pool) readStoredWith(
	ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, dst []byte, fetch getFunc,
) error {
	if s.Count == 0 || s != loc.StoredSpan(s) || int64(len(dst)) != blockstore.BytesOf(s.Count, loc.IsSealed()) {
		return fault.New("pool read", fault.Invalid, "%d bytes for %d blocks", len(dst), s.Count)
	}

	var err error
	if loc.IsStriped() {
		err = p.readShardOrFar(ctx, s, loc, dst)
	} else {
		err = p.readWhole(ctx, s, loc.Peers, dst, fetch)
	}

	if len(loc.Peers) < 2 || fault.KindOf(err) != fault.Damaged || !errors.Is(err, fault.Corrupt) {
		return err
	}
	// Replicas that are rotten in different places still contain every block. Halve the span until the rotten
	// blocks are isolated. Each halving costs two more reads, so a block that is really lost costs at most 26.
	unit := uint32(1)
	if loc.IsSealed() {
		unit = blockstore.RunBlocks
	}
	if s.Count <= unit {
		if loc.IsSealed() && !loc.IsStriped() && p.assembleRun(ctx, s, loc.Peers, dst) {
			return nil
		}
		return err
	}

	left := s
	right := s
	left.Count = (s.Count/2 + unit - 1) / unit * unit
	right.First = s.First + left.Count
	right.Count = s.Count - left.Count
	split := blockstore.BytesOf(left.Count, loc.IsSealed())
	if err = p.readReplicas(ctx, left, loc, dst[:split:split]); err == nil {
		err = p.readReplicas(ctx, right, loc, dst[split:])
	}
	return err
}

// assembleRun reads one run, each block from any replica in which it is good, and reports whether it has all of them.
func (p *Pool) assembleRun(ctx context.Context, s blockstore.Span, peers []cluster.PeerID, dst []byte) bool {
	good := make([]bool, s.Count)
	missing := len(good)
	for _, peer := range peers {
		store, ok := p.opts.Store(peer).(blockstore.RawReader)
		if !ok {
			continue
		}
		data := make([]byte, len(dst))
		sums := make([]blockstore.Sum, s.Count)
		getCtx, cancel := p.withGetTimeout(ctx, peer)
		err := store.GetRaw(getCtx, s, data, sums)
		cancel()
		for i := range good {
			block := blockstore.BlockOf(data, i, true)
			if err == nil && !good[i] && blockstore.SumOf(block) == sums[i] {
				copy(blockstore.BlockOf(dst, i, true), block)
				good[i] = true
				missing--
			}
		}
	}
	return missing == 0
}

// Verify reads blocks from one peer and checks them, without a key. A logged extent that waits for the peer passes.
func (p *Pool) Verify(ctx context.Context, s blockstore.Span, l placement.ExtentLocation, peer cluster.PeerID) error {
	if p.AwaitsLoggedExtent(s.Extent, peer) {
		return nil
	}
	s = l.StoredSpan(s)
	b, release := borrowBuffer(blockstore.BytesOf(s.Count, l.IsSealed()))
	defer release()
	return fault.Wrap(fmt.Sprintf("verify at %s", peer.Short()), p.readReplicas(ctx, s, l.OnPeer(peer), b))
}
