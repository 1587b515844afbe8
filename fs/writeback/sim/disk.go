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

// disk represents all peers that store extents.
type disk struct {
	extents  map[blockstore.ID]*stored
	ids      uint64
	restarts uint64
}

type stored struct {
	data    []byte
	session uint64
	synced  bool
	named   bool // a file has had it
	unknown bool // an op with it may have happened
}

func newDisk() *disk { return &disk{extents: map[blockstore.ID]*stored{}} }

func (d *disk) newID() (id blockstore.ID) {
	d.ids++
	binary.BigEndian.PutUint64(id[:], d.ids)
	return id
}

// seal returns data as a logged extent, which the disk does not have. Zeros at its end stand for the tags.
func (d *disk) seal(data []byte) (*blockstore.Extent, extent.Extent) {
	n := uint32(len(data) / blockstore.Size)
	x := &blockstore.Extent{ID: d.newID(), Data: make([]byte, blockstore.SealedBytes(n)), Key: 1}
	copy(x.Data, data)
	x.Sums = blockstore.SumsOf(x.Data, n, true)
	at := placement.Location{Data: 1, Peers: onlyPeer, Key: x.Key, Blocks: n}
	return x, extent.Extent{Span: blockstore.Span{Extent: x.ID, Count: n}, Location: at}
}

// store adds an extent that a commit has carried. The log keeps it through a power cut.
func (d *disk) store(x *blockstore.Extent) { d.extents[x.ID] = &stored{data: x.Data, synced: true} }

func (d *disk) put(data []byte, session uint64, hard bool) []extent.Extent {
	id := d.newID()
	d.extents[id] = &stored{data: slices.Clone(data), session: session, synced: hard}
	span := blockstore.Span{Extent: id, Count: uint32(len(data) / blockstore.Size)}
	return []extent.Extent{{Span: span, Location: placement.Location{Data: 1, Peers: onlyPeer}}}
}

// bytesOf returns the bytes of e, or nil if the extent is lost.
func (d *disk) bytesOf(e extent.Extent) []byte {
	s := e.Span
	if e.Inline != "" {
		block := make([]byte, blockstore.Size)
		e.CopyInline(0, block)
		return block
	}
	x := d.extents[s.Extent]
	if x == nil {
		return nil
	}
	return x.data[s.First*blockstore.Size : (s.First+s.Count)*blockstore.Size]
}

func (d *disk) sync() {
	for _, x := range d.extents {
		x.synced = true
	}
}

// cut is a power cut. Extents that are not synced are lost.
func (d *disk) cut() {
	d.restarts++
	for id, x := range d.extents {
		if !x.synced {
			delete(d.extents, id)
		}
	}
}

// sweep deletes the extents that a session has placed and no file names. The session has ended.
func (d *disk) sweep(session uint64) {
	for id, x := range d.extents {
		if x.session == session && !x.named {
			delete(d.extents, id)
		}
	}
}

func (d *disk) discard(list []writeback.Stored) {
	for _, s := range list {
		delete(d.extents, s.Span.Extent)
	}
}

// note marks the extents that an op names.
func (d *disk) note(op meta.Commit, mark func(*stored)) {
	for _, e := range op.Extents {
		if x := d.extents[e.Span.Extent]; x != nil {
			mark(x)
		}
	}
}

// orphans returns the number of extents that no file has had and that no later op may name. Extents of other sessions
// are swept.
func (d *disk) orphans(sessions ...uint64) (n int) {
	for _, x := range d.extents {
		if !x.named && !x.unknown && slices.Contains(sessions, x.session) {
			n++
		}
	}
	return n
}
