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
	ids      uint64
	restarts uint64
}

type storedExtent struct {
	data    []byte
	session uint64
	synced  bool
	named   bool // a file has had it
	unknown bool // an op with it may have happened
}

func newDisk() *extentStore { return &extentStore{extents: map[blockstore.ID]*storedExtent{}} }

func (es *extentStore) newID() (id blockstore.ID) {
	es.ids++
	binary.BigEndian.PutUint64(id[:], es.ids)
	return id
}

// seal returns data as a logged extent, which the disk does not have. Zeros at its end stand for the tags.
func (es *extentStore) seal(data []byte) (*blockstore.Extent, extent.Extent) {
	n := uint32(len(data) / blockstore.Size)
	x := &blockstore.Extent{ID: es.newID(), Data: make([]byte, blockstore.SealedBytes(n)), Key: 1}
	copy(x.Data, data)
	x.Sums = blockstore.SumsOf(x.Data, n, true)
	at := placement.ExtentLocation{Data: 1, Peers: onlyPeer, Key: x.Key, Blocks: n}
	return x, extent.Extent{Span: blockstore.Span{Extent: x.ID, Count: n}, Location: at}
}

// store adds an extent that a commit has carried. The log keeps it through a power cut.
func (es *extentStore) store(x *blockstore.Extent) {
	es.extents[x.ID] = &storedExtent{data: x.Data, synced: true}
}

func (es *extentStore) put(data []byte, session uint64, hard bool) []extent.Extent {
	id := es.newID()
	es.extents[id] = &storedExtent{data: slices.Clone(data), session: session, synced: hard}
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
	x := es.extents[s.Extent]
	if x == nil {
		return nil
	}
	return x.data[s.First*blockstore.Size : (s.First+s.Count)*blockstore.Size]
}

func (es *extentStore) sync() {
	for _, x := range es.extents {
		x.synced = true
	}
}

// cutPower is a power cut. Extents that are not synced are lost.
func (es *extentStore) cutPower() {
	es.restarts++
	for id, x := range es.extents {
		if !x.synced {
			delete(es.extents, id)
		}
	}
}

// sweep deletes the extents that a session has placed and no file names. The session has ended.
func (es *extentStore) sweep(session uint64) {
	for id, x := range es.extents {
		if x.session == session && !x.named {
			delete(es.extents, id)
		}
	}
}

func (es *extentStore) discard(list []writeback.StoredExtent) {
	for _, s := range list {
		delete(es.extents, s.Span.Extent)
	}
}

// markExtents marks the extents that an op names.
func (es *extentStore) markExtents(op meta.Commit, mark func(*storedExtent)) {
	for _, e := range op.Extents {
		if x := es.extents[e.Span.Extent]; x != nil {
			mark(x)
		}
	}
}

// orphans returns the number of extents that no file has had and that no later op may name. Extents of other sessions
// are swept.
func (es *extentStore) orphans(sessions ...uint64) (n int) {
	for _, x := range es.extents {
		if !x.named && !x.unknown && slices.Contains(sessions, x.session) {
			n++
		}
	}
	return n
}
