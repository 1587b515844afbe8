package sim

import (
	"encoding/binary"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
)

// extentStore represents all peers that store extents.
type extentStore struct {
	extents  map[blockstore.ID]*storedExtent
	lastID   uint64
	restarts uint64 // counts the power cuts
}

// storedExtent is an extent that the peers have.
type storedExtent struct {
	data           []byte
	session        uint64 // in which it was placed
	synced         bool
	referenced     bool // a file has had it
	outcomeUnknown bool // an op that names it may have been applied
}

func newExtentStore() *extentStore { return &extentStore{extents: map[blockstore.ID]*storedExtent{}} }

func (es *extentStore) newID() (id blockstore.ID) {
	es.lastID++
	binary.BigEndian.PutUint64(id[:], es.lastID)
	return id
}

// seal returns data as an extent that a commit carries, without storing it. Zeros at its end stand for the tags.
func (es *extentStore) seal(data []byte) (*blockstore.Extent, extent.Extent) {
	n := uint32(len(data) / blockstore.Size)
	stored := &blockstore.Extent{ID: es.newID(), Data: make([]byte, blockstore.SealedBytes(n)), Key: 1}
	copy(stored.Data, data)
	stored.Sums = blockstore.SumsOf(stored.Data, n, true)
	location := placement.ExtentLocation{Data: 1, Peers: onlyPeer, Key: stored.Key, Blocks: n}
	return stored, extent.Extent{Span: blockstore.Span{Extent: stored.ID, Count: n}, Location: location}
}

// store adds an extent that a commit has carried. The log keeps it through a power cut.
func (es *extentStore) store(stored *blockstore.Extent) {
	es.extents[stored.ID] = &storedExtent{data: stored.Data, synced: true}
}

// put stores data as one new extent of the given session.
func (es *extentStore) put(data []byte, session uint64, synced bool) []extent.Extent {
	id := es.newID()
	es.extents[id] = &storedExtent{data: slices.Clone(data), session: session, synced: synced}
	span := blockstore.Span{Extent: id, Count: uint32(len(data) / blockstore.Size)}
	return []extent.Extent{{Span: span, Location: placement.ExtentLocation{Data: 1, Peers: onlyPeer}}}
}

// bytesOf returns the bytes of e, or nil if the extent is lost.
func (es *extentStore) bytesOf(e extent.Extent) []byte {
	s := e.Span
	if e.Inline != "" {
		block := make([]byte, blockstore.Size)
		e.CopyInline(0, block)
		return block
	}
	stored := es.extents[s.Extent]
	if stored == nil {
		return nil
	}
	return stored.data[s.First*blockstore.Size : (s.First+s.Count)*blockstore.Size]
}

func (es *extentStore) sync() {
	for _, stored := range es.extents {
		stored.synced = true
	}
}

// cutPower deletes the extents that are not synced, as a power cut does.
func (es *extentStore) cutPower() {
	es.restarts++
	for id, stored := range es.extents {
		if !stored.synced {
			delete(es.extents, id)
		}
	}
}

// sweep deletes the extents that an ended session has placed, and that no file has had.
func (es *extentStore) sweep(session uint64) {
	for id, stored := range es.extents {
		if stored.session == session && !stored.referenced {
			delete(es.extents, id)
		}
	}
}

func (es *extentStore) discard(list []writeback.StoredExtent) {
	for _, s := range list {
		delete(es.extents, s.Span.Extent)
	}
}

// markExtents calls mark for each stored extent that op names.
func (es *extentStore) markExtents(op meta.Commit, mark func(*storedExtent)) {
	for _, e := range op.Extents {
		if stored := es.extents[e.Span.Extent]; stored != nil {
			mark(stored)
		}
	}
}

// countOrphans returns the number of extents of the given sessions that no file has had, and that no op may have
// committed. Those of other sessions do not count, because a sweep deletes them.
func (es *extentStore) countOrphans(sessions ...uint64) (n int) {
	for _, stored := range es.extents {
		if !stored.referenced && !stored.outcomeUnknown && slices.Contains(sessions, stored.session) {
			n++
		}
	}
	return n
}
