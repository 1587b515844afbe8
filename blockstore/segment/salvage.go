package segment

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/blockstore/kv"
	"dfs/net/fault"
)

// SalvageStore is a read-only blockstore.Store over the segments of any number of stopped stores, however damaged they
// are. It needs neither their indexes nor their identities, and never changes them.
//
// It ignores tombstones, and uses every record of an extent. An extent never changes, so each block that matches its
// sum is right, even if it was deleted since. Get is safe for concurrent use once the last Add has returned.
type SalvageStore struct {
	// OnExtent is called for each record that Add finds. It may be nil.
	OnExtent func(blockstore.ID, blockstore.ExtentOwner)

	index    kv.Store // a key for each record: the extent, the number in segments, the offset
	segments []salvagedSegment
	bytes    int64
}

// salvagedSegment is one segment of SalvageStore. Its file is open only during a call, because there may be thousands.
type salvagedSegment struct {
	disk   disk.Disk
	number uint64
	reader *Store // has only an identity
}

var _ blockstore.Store = (*SalvageStore)(nil)

// NewSalvageStore returns an empty SalvageStore. index must be empty, and is for it alone.
func NewSalvageStore(index kv.Store) *SalvageStore { return &SalvageStore{index: index} }

// ReadIdentity is IdentityOf for any disk.
func ReadIdentity(d disk.Disk) (StoreIdentity, error) {
	id, _, err := readIdentity(d)
	return id, err
}

// Bytes returns the size of all added segments.
func (s *SalvageStore) Bytes() int64 { return s.bytes }

// Add finds the records in the segments on d. It calls onSegment after each segment, with the error that has made it
// skip all or a part of that segment. Add itself fails only if the index does, or if ctx ends.
func (s *SalvageStore) Add(ctx context.Context, d disk.Disk, onSegment func(name string, skipped error)) error {
	names, err := d.Names()
	if err != nil {
		onSegment("", err)
	}
	slices.Sort(names)
	id, _ := ReadIdentity(d) // without it, each segment tells its own
	for _, name := range names {
		number, ok := parseSegmentName(name)
		if !ok {
			continue
		}
		f, skipped := d.Open(name, false)
		if skipped == nil {
			skipped, err = s.addSegment(ctx, d, id, &segmentFile{number: number, file: f})
			f.Close()
			if err != nil {
				return err
			}
		}
		onSegment(name, skipped)
	}
	return nil
}

// recordMax is more than the size of the largest record.
const recordMax = blockstore.MaxBlocks*(blockstore.Size+16) + pageSize

// indexBatch is the number of records that SalvageStore enters in one transaction.
const indexBatch = 2048

func (s *SalvageStore) addSegment(
	ctx context.Context, d disk.Disk, id StoreIdentity, seg *segmentFile,
) (skipErr, err error) {
	size, skipErr := seg.file.Size()
	if skipErr != nil || size == 0 {
		return skipErr, nil
	}
	if id == (StoreIdentity{}) {
		if id, skipErr = recoverIdentity(seg); skipErr != nil {
			return skipErr, nil
		}
	}

	reader := &Store{id: id}
	segmentKey := binary.BigEndian.AppendUint32(nil, uint32(len(s.segments)))
	s.segments = append(s.segments, salvagedSegment{d, seg.number, reader})
	s.bytes += size

	txn := s.index.Begin(s.index.Newest() + 1)
	recordCount := 0
	defer func() { txn.Close() }()
	indexRecord := func(rec *scannedRecord) error {
		if err = ctx.Err(); err != nil || rec.kind == kindTombstone {
			return err
		}
		if s.OnExtent != nil {
			s.OnExtent(rec.extent, rec.owner)
		}
		e := indexEntry{
			segment:    rec.segment,
			offset:     rec.offset,
			blocks:     rec.blocks,
			keptBlocks: rec.set,
			sealed:     rec.key != 0,
		}
		err = txn.Set(binary.BigEndian.AppendUint64(slices.Concat(rec.extent[:], segmentKey), uint64(e.offset)),
			e.appendTo(nil))
		recordCount++
		if err == nil && recordCount%indexBatch == 0 {
			err = txn.Commit()
			txn.Close()
			txn = s.index.Begin(s.index.Newest() + 1)
		}
		return err
	}

	seg.size = size
	if list := readList(d, id, seg); list != nil {
		if err := decodeList(id, seg.number, list, indexRecord); err != nil {
			return nil, err
		}
		return nil, txn.Commit()
	}

	seg.size = size + recordMax // a truncated file still has the first blocks of its last record
	for start := int64(0); start < size; {
		end, _, scanErr := reader.scan(seg, start, scanOptions{skipUnreadable: true}, indexRecord)
		if err != nil {
			return nil, err
		}
		if scanErr == nil {
			break
		}

		// The scan gave up at too many unreadable pages, so the next one starts behind them.
		skipErr = scanErr
		start = pageEnd(end + unreadablePagesMax*pageSize)
	}
	return skipErr, txn.Commit()
}

// recoverIdentity returns an identity under which the first record of seg is valid. Only the CRC of a store's id enters
// the sums of its headers, and a CRC can be computed backwards. So the result works like the lost identity.
func recoverIdentity(seg *segmentFile) (id StoreIdentity, err error) {
	b := make([]byte, headerSize)
	if err := readAt(seg, b, 0); err != nil {
		return id, err
	}
	le := binary.LittleEndian
	if le.Uint32(b) != magic {
		return id, fault.New("segment", fault.Corrupt, "neither the file %s nor the first record can be read", idName)
	}

	// Of the id, only the last four bytes are chosen. Running backwards over them as zeros yields their value.
	crc := ^le.Uint32(b[124:])
	for _, c := range slices.Backward(slices.Concat(make([]byte, 4), b[:124])) {
		for range 8 {
			if crc&(1<<31) != 0 {
				crc = (crc^crc32.Castagnoli)<<1 | 1
			} else {
				crc <<= 1
			}
		}
		crc ^= uint32(c)
	}

	le.PutUint32(id.Store[12:], crc^^crc32.Checksum(id.Store[:12], castagnoli))
	id.Cluster = [16]byte(b[32:])
	return id, nil
}

// Get implements blockstore.Store. It takes each block from any record in which the block is good. It returns
// fault.NotExist if no record has a block of the span, and fault.Corrupt if only some blocks are missing or bad.
func (s *SalvageStore) Get(_ context.Context, span blockstore.Span, p []byte) error {
	const op = "segment get"
	if err := span.Check(p); err != nil {
		return err
	}

	missingBlocks := blockset.Of(span.First, span.Count)
	kind := fault.NotExist
	index := s.index.At(newestVersion)
	defer index.Close()
	var decodeErr error
	err := index.Scan(bytes.Clone(span.Extent[:]), nil, func(k, v []byte) bool {
		var e *indexEntry
		if e, decodeErr = decodeEntry(v); decodeErr != nil {
			return false
		}
		if span.CheckRead(p, e.blocks, e.sealed) == nil && len(e.heldBlocks().Intersect(missingBlocks)) > 0 {
			kind = fault.Corrupt
			missingBlocks = s.segments[binary.BigEndian.Uint32(k[len(span.Extent):])].fillMissing(span, p, e,
				missingBlocks)
		}
		return len(missingBlocks) > 0
	})

	if err = errors.Join(err, decodeErr); err != nil {
		return fault.WrapKind(op, fault.Other, err)
	}
	if len(missingBlocks) > 0 {
		return fault.New(op, kind, "%v", span)
	}
	return nil
}

// fillMissing copies the lacking blocks that are good in the record of e into p, which is for span. It returns the
// others.
func (s salvagedSegment) fillMissing(
	span blockstore.Span, p []byte, e *indexEntry, missingBlocks blockset.Set,
) (stillMissing blockset.Set) {
	f, err := s.disk.Open(segmentName(s.number), false)
	if err != nil {
		return missingBlocks
	}
	defer f.Close()
	// examine reads only live blocks
	e.deadBlocks = e.coveredBlocks().Minus(storedBlocks(missingBlocks, e.blocks, e.sealed))
	_, read := s.reader.examine(&segmentFile{number: s.number, file: f}, span.Extent, e)
	for _, run := range missingBlocks {
		for b := run.First; b < run.End; b++ {
			if block, sum, ok := read.block(b); ok && blockstore.SumOf(block) == sum {
				copy(blockstore.BlockOf(p, int(b-span.First), e.sealed), block)
			} else {
				stillMissing = stillMissing.Add(blockset.Run{First: b, End: b + 1})
			}
		}
	}
	return stillMissing
}

var errSalvageReadOnly = fault.New("segment", fault.ReadOnly, "the remains of a store")

func (*SalvageStore) Put(context.Context, ...blockstore.Extent) error  { return errSalvageReadOnly }
func (*SalvageStore) Delete(context.Context, ...blockstore.Span) error { return errSalvageReadOnly }
func (*SalvageStore) Sync(context.Context) error                       { return errSalvageReadOnly }
