package salvage

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/blockstore/kv"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/blockstore/segment"
	"dfs/cluster/keyring"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// extentReader reads extents from the segments of all sources.
type extentReader struct {
	index       kv.Store
	pool        *pool.Pool
	storedBytes int64 // bytes of all segments
	buffer      []byte
}

// self is the peer that the pool believes to be. Every peer has the same store.
var self = cluster.PeerID{0xff}

func (r *salvageRun) openBlocks(
	ctx context.Context, metadata *tempMetadataStore, drive *recoveredMetadata,
) (*extentReader, error) {
	index, err := r.target.openStore(r.target.scratchPath(), r.target.storeOptions())
	if err != nil {
		return nil, err
	}

	store := segment.NewSalvageStore(index)
	progress := Progress{Step: Blocks}
	stores := r.storeDirs()
	for _, dir := range stores {
		names, _ := disk.ReadOnlyDir(dir).Names() // Add reports the error
		for _, name := range names {
			if filepath.Ext(name) == ".seg" {
				progress.Total++
			}
		}
	}

	r.opts.Progress(progress)
	for _, dir := range stores {
		store.OnExtent = nil
		if metadata.mayBeOutdated && !metadata.isForeignStore(dir) {
			store.OnExtent = drive.noteStoredExtent
		}
		err := store.Add(ctx, disk.ReadOnlyDir(dir), func(name string, skipped error) {
			if skipped != nil && !errors.Is(skipped, fs.ErrNotExist) {
				r.report.addNote("%s cannot be read whole: %v", filepath.Join(dir, name), skipped)
			}
			progress.Done = min(progress.Done+1, progress.Total)
			r.opts.Progress(progress)
		})
		if err != nil {
			return nil, errors.Join(err, index.Close())
		}
	}

	keys := r.dataKeys(metadata)
	return &extentReader{
		index:       index,
		storedBytes: store.Bytes(),
		buffer:      make([]byte, blockstore.MaxBlocks*blockstore.Size),
		pool: pool.New(pool.Options{
			Self:       self,
			View:       func() cluster.View { return cluster.View{} },
			Store:      func(cluster.PeerID) blockstore.Store { return store },
			Keys:       crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) { return keys, nil }),
			Logged:     drive.view,
			GetTimeout: 24 * time.Hour, // a failing disk is slow, and there is no other
		}),
	}, nil
}

func (r *extentReader) close() { r.index.Close() }

// dataKeys returns the keys of the extents, or none if no identity unwraps them.
func (r *salvageRun) dataKeys(m *tempMetadataStore) map[uint32]crypt.Key {
	reader, _ := m.machine.At(0)
	defer reader.Close()
	view := state.NewView(reader)
	genesis, _ := view.Genesis() // a state with a drive has one
	for _, s := range r.peers {
		if s.keys == nil {
			continue
		}
		s.keys.Cluster = genesis.ClusterID // the files that name it may be lost
		keys, err := keyring.DataKeys(s.keys, view)
		if err == nil {
			return keys
		}
		r.report.addNote("the identity in %s does not open the data keys: %v", s.path, err)
	}
	return nil
}

// locationForPool returns the location of e for the pool. The map's own list of peers would leave out replicas and
// shards that the cluster has given up, and that are still on a disk.
func locationForPool(e extent.Extent) placement.ExtentLocation {
	l := e.Location
	if !l.IsStriped() {
		return l.OnPeer(self)
	}
	l.Peers = make([]cluster.PeerID, int(l.Data)+int(l.Parity))
	l.Far = nil
	for i := range l.Peers {
		l.Peers[i] = (cluster.PeerID{1, byte(i)})
		if i == placement.ShardNumber(e.Span.Extent) {
			l.Peers[i] = self
		}
	}
	return l
}

// read passes all of e, in order, to one of two functions: onData for bytes, and onLost for ranges that cannot be read.
func (r *extentReader) read(
	ctx context.Context, e extent.Extent, onData func(off int64, p []byte) error,
	onLost func(off, n int64, cause string),
) error {
	p := r.buffer[:e.Span.Bytes()]
	if e.Inline != "" {
		e.CopyInline(0, p)
		return onData(e.Off, p)
	}

	err := r.pool.Read(ctx, e.Span, locationForPool(e), p)
	unit := uint32(1)
	if e.Location.IsSealed() {
		unit = blockstore.RunBlocks
	}
	first := e.Span.First / unit
	last := (e.Span.First + e.Span.Count - 1) / unit
	switch kind := fault.KindOf(err); {
	case err == nil:
		return onData(e.Off, p)
	case ctx.Err() != nil:
		return ctx.Err()
	case kind == fault.Refused:
		onLost(e.Off, e.Span.Bytes(), "it is encrypted, and no identity of a member was given")
	case kind != fault.Damaged:
		onLost(e.Off, e.Span.Bytes(), oneLine("%v", []any{err}))
	case first == last || !errors.Is(err, fault.Corrupt):
		onLost(e.Off, e.Span.Bytes(), "no good copy was found")
	default: // some blocks exist: halve the span until the bad ones are isolated
		middle := e.Off + int64((first+last+1)/2*unit-e.Span.First)*blockstore.Size
		left, _ := e.Clip(e.Off, middle)
		right, _ := e.Clip(middle, e.End())
		if err := r.read(ctx, left, onData, onLost); err != nil {
			return err
		}
		return r.read(ctx, right, onData, onLost)
	}
	return nil
}
