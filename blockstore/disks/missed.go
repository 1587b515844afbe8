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
	"sort"
	"sync/atomic"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/net/caps"
	"dfs/net/clock"
)

const (
	missedDeletesFile  = "freed" // spans that were deleted while the disk was away
	legacyCanceledFile = "kept"  // extents among them that were stored again since; only versions up to 0.5.0 write it

	spanBytes             = 28        // extent, first, count, sum
	missedDeletesBytesMax = 512 << 20 // bytes in missedDeletesFile; further deletes are left to the sweep
)

// missedDeletesPerPage is the number of missed deletes that are in memory at once.
var missedDeletesPerPage = caps.New("missed deletes in memory", 1<<18, 7)

// missedDeletes remembers the deletes that a disk has missed, so that it can catch up when it is back. They stay in
// missedDeletesFile, which consists of sorted runs once it is loaded. Losing a delete only wastes space, so additions
// are not synced. Losing the cancellation of one would destroy a copy.
type missedDeletes struct {
	dir          string
	diskAway     atomic.Bool // the disk was lost since the last load
	needsCatchUp atomic.Bool // the disk is back, and has not caught up

	mu     clock.Mutex
	loaded bool
	runs   []sortedDeleteLogRun
}

// sortedDeleteLogRun is a part of missedDeletesFile whose spans are sorted by extent. Count is 0 in canceled ones.
type sortedDeleteLogRun struct {
	start, end int64
	low, high  blockstore.Span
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
			// An append was cut short.
			b = b[1:]
			intact = false
			continue
		}
		spans = append(spans, blockstore.Span{
			Extent: blockstore.ID(b),
			First:  le.Uint32(b[16:]),
			Count:  le.Uint32(b[20:]),
		})
		b = b[spanBytes:]
	}
	return spans, intact && len(b) == 0
}

// withFile calls fn with missedDeletesFile, under mu.
func (m *missedDeletes) withFile(fn func(disk.File) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := disk.MkdirAll(m.dir); err != nil {
		return err
	}
	return m.withFileLocked(fn)
}

func (m *missedDeletes) withFileLocked(fn func(disk.File) error) error {
	f, err := disk.Dir(m.dir).Open(missedDeletesFile, true)
	if err != nil {
		return err
	}
	return errors.Join(fn(f), f.Close())
}

// readSpans returns the intact spans that begin in the next page of a file from offset on, and the end of that page.
func readSpans(f disk.File, offset, size int64) (list []blockstore.Span, next int64, err error) {
	next = min(size, offset+int64(missedDeletesPerPage.Max())*spanBytes)
	list = make([]blockstore.Span, 0, max(0, next-offset)/spanBytes+1)
	for ; offset < next; offset += listPageSize * spanBytes {
		b := make([]byte, min(size, min(next, offset+listPageSize*spanBytes)+spanBytes-1)-offset)
		if _, err := f.ReadAt(b, offset); err != nil {
			return nil, 0, err
		}
		more, _ := decodeSpans(b)
		list = append(list, more...)
	}
	return list, next, nil
}

func writeSpans(f disk.File, at int64, list []blockstore.Span) error {
	b := make([]byte, 0, len(list)*spanBytes)
	for _, s := range list {
		b = appendSpan(b, s)
	}
	return f.WriteAll(at, b)
}

// endOffset returns the end of the last run.
func (m *missedDeletes) endOffset() int64 {
	if len(m.runs) == 0 {
		return 0
	}
	return m.runs[len(m.runs)-1].end
}

// addRun sorts spans, and writes them behind the last run.
func (m *missedDeletes) addRun(f disk.File, list []blockstore.Span) error {
	if len(list) == 0 {
		return nil
	}
	slices.SortFunc(list, compareByExtent)
	at := m.endOffset()
	if err := writeSpans(f, at, list); err != nil {
		return errors.Join(err, f.Truncate(at)) // a span outside of the runs could not be canceled
	}
	m.runs = append(m.runs, sortedDeleteLogRun{at, at + int64(len(list))*spanBytes, list[0], list[len(list)-1]})
	return nil
}

// add records deletes, unless the disk has come back and caught up meanwhile.
func (m *missedDeletes) add(list []blockstore.Span) error {
	return m.withFile(func(f disk.File) error {
		switch size, err := f.Size(); {
		case err != nil || size >= missedDeletesBytesMax || len(list) == 0:
			return err
		case !m.loaded || m.diskAway.Load():
			return writeSpans(f, size, list)
		case m.needsCatchUp.Load():
			return m.addRun(f, slices.Clone(list))
		}
		return nil
	})
}

// load sorts the deletes when the disk is opened. It keeps those of blocks that the store has now.
func (m *missedDeletes) load(store *segment.Store) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.runs = nil
	switch _, err := os.Stat(filepath.Join(m.dir, missedDeletesFile)); {
	case errors.Is(err, fs.ErrNotExist):
		m.needsCatchUp.Store(m.diskAway.Load())
	case err != nil:
		return err
	default:
		if err := m.withFileLocked(func(f disk.File) error { return m.compactIntoRuns(store, f) }); err != nil {
			return err
		}
		m.needsCatchUp.Store(true)
	}
	m.loaded = true
	m.diskAway.Store(false)
	return nil
}

// compactIntoRuns turns missedDeletesFile into runs, and removes legacyCanceledFile. It works in place, so it needs no
// room. An interruption may repeat or lose some deletes.
func (m *missedDeletes) compactIntoRuns(store *segment.Store, f disk.File) error {
	b, err := os.ReadFile(filepath.Join(m.dir, legacyCanceledFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	canceledSpans, intact := decodeSpans(b)
	slices.SortFunc(canceledSpans, compareByExtent)

	size, err := f.Size()
	for at := int64(0); intact && at < size && err == nil; {
		var list []blockstore.Span
		if list, at, err = readSpans(f, at, size); err != nil {
			return err
		}

		missedDeletesPerPage.Full(len(list))
		stillLive := list[:0]
		for _, s := range list {
			live, err := store.Live(context.Background(), s.Extent)
			if err != nil {
				return err
			}
			if len(live.Intersect(blockset.Of(s.First, s.Count))) > 0 && len(spansOf(canceledSpans, s.Extent)) == 0 {
				stillLive = append(stillLive, s)
			}
		}
		err = m.addRun(f, stillLive)
	}

	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(m.endOffset()), f.Sync(), disk.Dir(m.dir).Sync()); err != nil {
		return err
	}
	return disk.RemoveSynced(filepath.Join(m.dir, legacyCanceledFile))
}

func compareByExtent(a, b blockstore.Span) int { return bytes.Compare(a.Extent[:], b.Extent[:]) }

// spansOf returns the part of a sorted list that is about an extent.
func spansOf(sorted []blockstore.Span, id blockstore.ID) []blockstore.Span {
	first, _ := slices.BinarySearchFunc(sorted, blockstore.Span{Extent: id}, compareByExtent)
	end := first
	for end < len(sorted) && sorted[end].Extent == id {
		end++
	}
	return sorted[first:end]
}

func (r sortedDeleteLogRun) mayHave(id blockstore.ID) bool {
	s := blockstore.Span{Extent: id}
	return compareByExtent(r.low, s) <= 0 && compareByExtent(s, r.high) <= 0
}

// find returns the deletes of an extent that are not canceled, and their offsets. If the file is damaged, a search may
// miss some, so find cancels all deletes.
func (m *missedDeletes) find(f disk.File, id blockstore.ID) (list []blockstore.Span, offsets []int64, err error) {
	b := make([]byte, spanBytes)
	intact := true
	read := func(at int64) (s blockstore.Span) {
		n, _ := f.ReadAt(b, at)
		one, _ := decodeSpans(b[:n])
		if intact = intact && len(one) == 1; intact {
			s = one[0]
		}
		return s
	}

	for _, r := range m.runs {
		if !r.mayHave(id) {
			continue
		}
		first := sort.Search(int((r.end-r.start)/spanBytes), func(i int) bool {
			return compareByExtent(read(r.start+int64(i)*spanBytes), blockstore.Span{Extent: id}) >= 0
		})
		for at := r.start + int64(first)*spanBytes; at < r.end; at += spanBytes {
			if s := read(at); s.Extent != id {
				break
			} else if s.Count > 0 {
				list = append(list, s)
				offsets = append(offsets, at)
			}
		}
	}

	if !intact {
		return nil, nil, m.cancelAll(f)
	}
	return list, offsets, nil
}

func (m *missedDeletes) cancelAll(f disk.File) error {
	err := errors.Join(f.Truncate(0), f.Sync())
	if err == nil {
		m.runs = nil
	}
	return err
}

// cancel cancels the deletes of an extent, which is about to be stored on the disk again. If there are any, it first
// passes them to beforeCancel, unless that is nil.
func (m *missedDeletes) cancel(id blockstore.ID, beforeCancel func([]blockstore.Span) error) error {
	return m.cancelMany([]blockstore.ID{id}, beforeCancel)
}

// cancelMany is cancel for many extents, with one sync.
func (m *missedDeletes) cancelMany(ids []blockstore.ID, beforeCancel func([]blockstore.Span) error) error {
	if !m.needsCatchUp.Load() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.ContainsFunc(m.runs, func(r sortedDeleteLogRun) bool { return slices.ContainsFunc(ids, r.mayHave) }) {
		return nil
	}

	return m.withFileLocked(func(f disk.File) (writeErr error) {
		changed := false
		for _, id := range ids {
			list, offsets, err := m.find(f, id)
			if err == nil && len(list) > 0 && beforeCancel != nil {
				err = beforeCancel(list)
			}
			if err != nil {
				return err
			}
			for _, at := range offsets {
				changed = true
				writeErr = errors.Join(writeErr, writeSpans(f, at, []blockstore.Span{{Extent: id}}))
			}
		}

		if changed && (writeErr != nil || f.Sync() != nil) { // the next call would take them for canceled
			return disk.WrapError("disks put", m.cancelAll(f))
		}
		return nil
	})
}

// pendingPage returns a page of the deletes, as far as the store has not carried them out, and the offset of the next
// page. That is 0 after the last one.
func (m *missedDeletes) pendingPage(
	ctx context.Context, store *segment.Store, at int64,
) (remaining []blockstore.Span, next int64, err error) {
	var spans []blockstore.Span
	err = m.withFile(func(f disk.File) (err error) {
		if spans, next, err = readSpans(f, at, m.endOffset()); next == m.endOffset() {
			next = 0
		}
		return err
	})
	remaining = make([]blockstore.Span, 0, len(spans))
	for _, s := range spans {
		live, err := store.Live(ctx, s.Extent)
		if err != nil {
			return nil, 0, err
		}
		remaining = append(remaining, spansFromSet(s.Extent, live.Intersect(blockset.Of(s.First, s.Count)))...)
	}
	return remaining, next, err
}

// apply deletes the given spans, as far as they are among the deletes, and were not canceled meanwhile.
func (m *missedDeletes) apply(ctx context.Context, store *segment.Store, list []blockstore.Span) error {
	for part := range slices.Chunk(list, listPageSize) {
		if err := m.withFile(func(f disk.File) error {
			var toDelete []blockstore.Span
			for _, s := range part {
				found, _, err := m.find(f, s.Extent)
				if err != nil {
					return err
				}
				for _, missed := range found {
					both := blockset.Of(s.First, s.Count).Intersect(blockset.Of(missed.First, missed.Count))
					toDelete = append(toDelete, spansFromSet(s.Extent, both)...)
				}
			}
			return store.Delete(ctx, toDelete...)
		}); err != nil {
			return err
		}
	}
	return nil
}

// finishCatchUp syncs the deletes that were carried out, and forgets all.
func (m *missedDeletes) finishCatchUp(ctx context.Context, store *segment.Store) error {
	if err := store.Sync(ctx); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.diskAway.Load() { // the file may have new deletes
		return nil
	}
	if err := disk.RemoveSynced(filepath.Join(m.dir, missedDeletesFile)); err != nil {
		return err
	}
	m.runs = nil
	m.needsCatchUp.Store(false)
	return nil
}
