package disks

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/net/clock"
)

const (
	freedFile = "freed" // spans that were deleted while the disk was away
	keptFile  = "kept"  // extents among them that were stored again since

	spanBytes = 28       // extent, first, count, sum
	freedMax  = 64 << 20 // bytes in freedFile; further deletes are left to the sweep
)

// missed remembers the deletes that a disk has missed, so that it can catch up when it is back. Losing a delete only
// wastes space, so freedFile is not synced. Losing an entry of keptFile would destroy a copy.
type missed struct {
	dir  string
	away atomic.Bool // the disk was lost since the last load
	due  atomic.Bool // the disk is back, and has not caught up

	mu     clock.Mutex
	loaded bool
	spans  []blockstore.Span // those that the disk has, sorted by extent; Count is 0 for kept ones
}

func appendSpan(b []byte, s blockstore.Span) []byte {
	at := len(b)
	b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(append(b, s.Extent[:]...), s.First), s.Count)
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b[at:]))
}

// decodeSpans returns the intact spans in b, and whether there is nothing else.
func decodeSpans(b []byte) (spans []blockstore.Span, intact bool) {
	le := binary.LittleEndian
	for intact = true; len(b) >= spanBytes; {
		if crc32.ChecksumIEEE(b[:24]) != le.Uint32(b[24:]) {
			b, intact = b[1:], false // an append was cut short
			continue
		}
		spans = append(spans, blockstore.Span{Extent: blockstore.ID(b), First: le.Uint32(b[16:]),
			Count: le.Uint32(b[20:])})
		b = b[spanBytes:]
	}
	return spans, intact && len(b) == 0
}

// add records deletes, unless the disk has come back meanwhile.
func (m *missed) add(spans []blockstore.Span) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.loaded && !m.away.Load() {
		return nil
	}
	if err := disk.MkdirAll(m.dir); err != nil {
		return err
	}
	f, err := disk.Dir(m.dir).Open(freedFile, true)
	if err != nil {
		return err
	}
	var b []byte
	for _, s := range spans {
		b = appendSpan(b, s)
	}
	size, err := f.Size()
	if err == nil && size < freedMax {
		err = f.WriteAll(size, b)
	}
	return errors.Join(err, f.Close())
}

// load reads the deletes when the disk is opened. It keeps those of extents that the store has now: another extent
// that is put there later must not be hit.
func (m *missed) load(store *segment.Store) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	freed, err := os.ReadFile(filepath.Join(m.dir, freedFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		m.spans = nil
		m.due.Store(m.away.Load())
	case err != nil:
		return err
	default:
		if err := m.filter(store, freed); err != nil {
			return err
		}
		m.due.Store(true)
	}
	m.loaded = true
	m.away.Store(false)
	return nil
}

// filter sets spans from the content of freedFile, and replaces both files by the result.
func (m *missed) filter(store *segment.Store, freed []byte) error {
	b, err := os.ReadFile(filepath.Join(m.dir, keptFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	kept, intact := decodeSpans(b)
	slices.SortFunc(kept, byExtent)
	var all []blockstore.Span
	if intact {
		all, _ = decodeSpans(freed)
	}
	m.spans, b = nil, nil
	for _, s := range all {
		live, err := store.Live(context.Background(), s.Extent)
		if err != nil {
			return err
		}
		if len(live.And(blockset.Of(s.First, s.Count))) > 0 && len(spansOf(kept, s.Extent)) == 0 {
			m.spans, b = append(m.spans, s), appendSpan(b, s)
		}
	}
	slices.SortFunc(m.spans, byExtent)
	if err := disk.Replace(m.dir, freedFile, b); err != nil {
		return err
	}
	return disk.RemoveSynced(filepath.Join(m.dir, keptFile))
}

func byExtent(a, b blockstore.Span) int { return bytes.Compare(a.Extent[:], b.Extent[:]) }

// spansOf returns the part of a sorted list that is about an extent.
func spansOf(sorted []blockstore.Span, id blockstore.ID) []blockstore.Span {
	first, _ := slices.BinarySearchFunc(sorted, blockstore.Span{Extent: id}, byExtent)
	end := first
	for end < len(sorted) && sorted[end].Extent == id {
		end++
	}
	return sorted[first:end]
}

// keep cancels the deletes of an extent, which is about to be stored on the disk again. If there are any, it first
// passes them to before, unless that is nil.
func (m *missed) keep(id blockstore.ID, before func([]blockstore.Span) error) error {
	if !m.due.Load() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	spans := spansOf(m.spans, id)
	if len(spans) == 0 || spans[0].Count == 0 {
		return nil
	}
	if before != nil {
		if err := before(spans); err != nil {
			return err
		}
	}
	if err := m.noteKept(id); err != nil {
		return disk.Error("disks put", err)
	}
	for i := range spans {
		spans[i].Count = 0
	}
	return nil
}

// noteKept appends an extent to keptFile, durably.
func (m *missed) noteKept(id blockstore.ID) error {
	f, err := disk.Dir(m.dir).Open(keptFile, true)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil {
		err = f.WriteAll(size, appendSpan(nil, blockstore.Span{Extent: id}))
	}
	return errors.Join(err, f.Sync(), f.Close(), disk.Dir(m.dir).Sync())
}

// pending returns the parts of the deletes that the store has not carried out yet.
func (m *missed) pending(ctx context.Context, store *segment.Store) (left []blockstore.Span, err error) {
	m.mu.Lock()
	all := slices.Clone(m.spans)
	m.mu.Unlock()
	for _, s := range all {
		live, err := store.Live(ctx, s.Extent)
		if err != nil {
			return nil, err
		}
		left = append(left, spans(s.Extent, live.And(blockset.Of(s.First, s.Count)))...)
	}
	return left, nil
}

// carryOut deletes the given spans, as far as they are among the deletes, and were not kept meanwhile.
func (m *missed) carryOut(ctx context.Context, store *segment.Store, list []blockstore.Span) error {
	for part := range slices.Chunk(list, listStep) {
		var due []blockstore.Span
		m.mu.Lock()
		for _, s := range part {
			for _, x := range spansOf(m.spans, s.Extent) {
				due = append(due, spans(s.Extent, blockset.Of(s.First, s.Count).And(blockset.Of(x.First, x.Count)))...)
			}
		}
		err := store.Delete(ctx, due...)
		m.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// forget syncs the deletes that were carried out, and forgets all.
func (m *missed) forget(ctx context.Context, store *segment.Store) error {
	if err := store.Sync(ctx); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.away.Load() { // the file may have new deletes
		return nil
	}
	if err := disk.RemoveSynced(filepath.Join(m.dir, freedFile)); err != nil {
		return err
	}
	m.spans = nil
	m.due.Store(false)
	return disk.RemoveSynced(filepath.Join(m.dir, keptFile))
}
