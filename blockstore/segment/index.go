package segment

import (
	"bytes"
	"context"
	"maps"
	"math"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/net/fault"
	"dfs/net/wire"
)

// indexEntry is the index entry of an extent. It is a value: changes make a new one.
type indexEntry struct {
	segment    uint64
	offset     int64 // offset of the record
	blocks     uint32
	keptBlocks blockset.Set // blocks that the record is about; nil: all
	deadBlocks blockset.Set // deleted blocks among them
	sealed     bool         // the record holds whole runs, and their blocks can be read until the last one is deleted
}

// coveredBlocks returns the blocks that the record is about.
func (e *indexEntry) coveredBlocks() blockset.Set {
	if e.keptBlocks == nil {
		return blockset.Of(0, e.blocks)
	}
	return e.keptBlocks
}

// heldBlocks returns the blocks in the record.
func (e *indexEntry) heldBlocks() blockset.Set {
	return storedBlocks(e.coveredBlocks(), e.blocks, e.sealed)
}

// liveBlocks returns the blocks that were not deleted.
func (e *indexEntry) liveBlocks() blockset.Set { return e.coveredBlocks().Minus(e.deadBlocks) }

// readableBlocks returns the blocks that a Get would find.
func (e *indexEntry) readableBlocks() blockset.Set {
	return storedBlocks(e.liveBlocks(), e.blocks, e.sealed)
}

func (e *indexEntry) liveBytes() int64 {
	held := e.blocks
	if e.keptBlocks != nil {
		held = e.keptBlocks.Len()
	}
	return int64(held-e.deadBlocks.Len()) * blockstore.Size
}

// neededBytes returns the length of a record with only the live blocks of e. Small extents need much more than their
// blocks, and compaction cannot free that.
func (e *indexEntry) neededBytes() int64 {
	h := e.header()
	switch {
	case e.liveBytes() == 0:
		return 0
	case len(e.deadBlocks) > 0:
		h.heldBlocks = e.readableBlocks().Len()
	}
	return h.size()
}

// header returns the part of the record's header that determines its lengths. The key is only zero or not.
func (e *indexEntry) header() recordHeader {
	h := recordHeader{heldBlocks: e.blocks}
	if e.keptBlocks != nil {
		h.heldBlocks = e.heldBlocks().Len()
		h.runs = uint32(len(e.keptBlocks))
	}
	if e.sealed {
		h.key = 1
	}
	return h
}

// sealedBit is set next to the blocks of a sealed extent.
const sealedBit = 1 << 14

func (e *indexEntry) appendTo(b []byte) []byte {
	b = wire.AppendUint(b, e.segment)
	b = wire.AppendUint(b, uint64(e.offset)/alignment)
	blocks := uint64(e.blocks)
	if e.sealed {
		blocks |= sealedBit
	}
	b = wire.AppendUint(b, blocks)
	return e.deadBlocks.Append(e.keptBlocks.Append(b))
}

func decodeEntry(b []byte) (*indexEntry, error) {
	r := wire.NewReader(b)
	e := &indexEntry{segment: r.Uint(), offset: int64(min(r.Uint(), 1<<56) * alignment), blocks: r.Uint32()}
	e.sealed = e.blocks&sealedBit != 0
	e.blocks &^= sealedBit
	var err error
	e.keptBlocks, err = blockset.Read(r, blockstore.MaxBlocks)
	if err == nil {
		e.deadBlocks, err = blockset.Read(r, blockstore.MaxBlocks)
	}
	if err == nil {
		err = r.Done()
	}
	if err != nil {
		return nil, fault.WrapKind("segment index", fault.Corrupt, err)
	}

	valid := e.blocks > 0 && e.blocks <= blockstore.MaxBlocks && e.offset >= 0 && e.offset%alignment == 0
	if !valid || len(e.coveredBlocks().Minus(blockset.Of(0, e.blocks))) > 0 ||
		len(e.deadBlocks.Minus(e.coveredBlocks())) > 0 {
		return nil, fault.New("segment index", fault.Corrupt, "entry of %d blocks in segment %d at %d", e.blocks,
			e.segment, e.offset)
	}
	return e, nil
}

// pendingIndexUpdates maps extents to entries that differ from the index; nil means deleted.
type pendingIndexUpdates map[blockstore.ID]*indexEntry

// Keys of the index.
var (
	positionKey = []byte("p")
	victimKey   = []byte("v")
	entryPrefix = []byte("e")
)

// newestVersion reads the newest version in one step. A caller that first asked for its number might find that version
// dropped already.
const newestVersion = math.MaxUint64

func entryKey(id blockstore.ID) []byte { return slices.Concat(entryPrefix, id[:]) }

const (
	indexMemtable = 4 << 20   // memtable of the index's badger: transactions up to 600 KiB
	flushBytes    = 256 << 10 // maximum bytes of entries in one transaction
)

// lookup returns the entry of id, or nil. It checks memory before the index, so it finds an entry that a flush is
// moving from one to the other.
func (s *Store) lookup(id blockstore.ID) (*indexEntry, error) {
	s.mu.Lock()
	e, known := s.entryInMemoryLocked(id)
	generation := s.entryCache.generation
	walking := !known && s.entryCache.countMiss(id)
	s.mu.Unlock()
	if known {
		return e, nil
	}
	if walking {
		s.cacheMillisecond(id, generation)
	}

	e, err := s.readIndexEntry(id)
	if err == nil && e != nil {
		s.mu.Lock()
		s.entryCache.add(id, e, generation)
		s.mu.Unlock()
	}
	return e, err
}

// entryInMemoryLocked returns the entry of id, or nil for a deleted extent, unless only the index can tell.
func (s *Store) entryInMemoryLocked(id blockstore.ID) (e *indexEntry, known bool) {
	e, known = s.pendingUpdates[id]
	if !known {
		e, known = s.flushingUpdates[id]
	}
	if !known {
		e, known = s.entryCache.byID[id]
	}
	return e, known
}

// readIndexEntry returns the entry of id in the index, or nil.
func (s *Store) readIndexEntry(id blockstore.ID) (*indexEntry, error) {
	r := s.index.At(newestVersion)
	defer r.Close()
	b, found, err := r.Get(entryKey(id))
	if err != nil || !found {
		return nil, s.reportBadIndex(fault.Wrap("segment index", err))
	}
	e, err := decodeEntry(b)
	return e, s.reportBadIndex(err)
}

// flushIndex writes changes to the index, and the stream position that they reach. It uses transactions of limited
// size. The last one contains the position, so an interrupted flush is replayed.
func (s *Store) flushIndex(changes pendingIndexUpdates, to appendLogPosition, victim uint64) error {
	if err := s.flushInventory(); err != nil {
		return err
	}

	txn := s.index.Begin(s.index.Newest() + 1)
	defer func() { txn.Close() }()
	size := 0
	var value []byte
	for _, id := range slices.SortedFunc(maps.Keys(changes),
		func(a, b blockstore.ID) int { return bytes.Compare(a[:], b[:]) }) {
		var err error
		if e := changes[id]; e == nil {
			err = txn.Delete(entryKey(id))
		} else {
			value = e.appendTo(value[:0])
			size += len(value)
			err = txn.Set(entryKey(id), value)
		}

		size += 64
		if err == nil && size > flushBytes {
			if err = txn.Commit(); err == nil {
				txn.Close()
				txn = s.index.Begin(s.index.Newest() + 1)
				size = 0
			}
		}
		if err != nil {
			return err
		}
	}

	position := wire.AppendUint(nil, to.segment)
	position = wire.AppendUint(position, uint64(to.offset))
	position = wire.AppendUint(position, to.seq)
	if err := txn.Set(positionKey, position); err != nil {
		return err
	}
	if err := txn.Set(victimKey, wire.AppendUint(nil, victim)); err != nil {
		return err
	}

	if err := txn.Commit(); err != nil {
		return err
	}
	s.index.SetFloor(s.index.Newest())
	return nil
}

// readPosition returns the position and the victim stored in the index, or zeros if it is empty.
func (s *Store) readPosition() (p appendLogPosition, victim uint64, err error) {
	r := s.index.At(newestVersion)
	defer r.Close()
	b, found, err := r.Get(positionKey)
	if err != nil || !found {
		return p, 0, err
	}
	d := wire.NewReader(b)
	p = appendLogPosition{d.Uint(), int64(d.Uint()), d.Uint()}
	if err := d.Done(); err != nil {
		return p, 0, fault.WrapKind("segment index", fault.Corrupt, err)
	}

	b, _, err = r.Get(victimKey)
	if err != nil {
		return p, 0, err
	}
	d = wire.NewReader(b)
	victim = d.Uint()
	return p, victim, fault.WrapKind("segment index", fault.Corrupt, d.Done())
}

// forEachEntry calls fn for every entry after the given id, in order. Entries in memory replace those in the index.
func (s *Store) forEachEntry(after blockstore.ID, fn func(id blockstore.ID, e *indexEntry) bool) error {
	// The reader is opened under mu, so that an entry which a flush is moving is in at least one of the two.
	s.mu.Lock()
	inMemory := maps.Clone(s.flushingUpdates)
	maps.Copy(inMemory, s.pendingUpdates)
	r := s.index.At(newestVersion)
	s.mu.Unlock()
	defer r.Close()
	compare := func(a, b blockstore.ID) int { return bytes.Compare(a[:], b[:]) }
	ids := slices.SortedFunc(maps.Keys(inMemory), compare)
	next := 0
	for next < len(ids) && compare(ids[next], after) <= 0 {
		next++
	}

	stopped := false
	emitBefore := func(id *blockstore.ID) {
		for ; !stopped && next < len(ids) && (id == nil || compare(ids[next], *id) < 0); next++ {
			if e := inMemory[ids[next]]; e != nil {
				stopped = !fn(ids[next], e)
			}
		}
	}

	var decodeErr error
	from := append(entryKey(after), 0)
	err := r.Scan(entryPrefix, from, func(k, v []byte) bool {
		if len(k) != 1+len(after) {
			decodeErr = fault.New("segment index", fault.Corrupt, "key of %d bytes", len(k))
			return false
		}
		id := blockstore.ID(k[1:])
		emitBefore(&id)
		if stopped {
			return false
		}
		if _, shadowed := inMemory[id]; shadowed {
			return true
		}
		var e *indexEntry
		if e, decodeErr = decodeEntry(v); decodeErr != nil {
			return false
		}
		stopped = !fn(id, e)
		return !stopped
	})

	if err == nil {
		err = decodeErr
	}
	if err == nil {
		emitBefore(nil)
	}
	return s.reportBadIndex(fault.Wrap("segment index", err))
}

func (s *Store) List(ctx context.Context, after blockstore.ID, fn func(id blockstore.ID, blocks uint32) bool) error {
	var canceled error
	err := s.forEachEntry(after, func(id blockstore.ID, e *indexEntry) bool {
		if canceled = ctx.Err(); canceled != nil {
			return false
		}
		return fn(id, uint32(e.liveBytes()/blockstore.Size))
	})
	if canceled != nil {
		return fault.WrapKind("segment list", fault.Canceled, canceled)
	}
	return err
}
