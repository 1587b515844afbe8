package segment

import (
	"bytes"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/storetest"
	"dfs/net/fault"
)

var storeID = [16]byte{7, 7, 7}

func TestRecordHeaderRoundTripsAndDetectsBitFlips(t *testing.T) {
	extent := storetest.Extent(3, 40)
	h := recordHeader{
		kind:          kindMove,
		segment:       9,
		offset:        4096,
		seq:           77,
		cluster:       [16]byte{1},
		extent:        extent.ID,
		owner:         extent.Note,
		blocks:        60,
		sourceSegment: 8,
	}
	set := blockset.Set{{First: 0, End: 30}, {First: 50, End: 60}}
	encoded := h.encode(storeID, set, extent.Sums)
	if int64(len(encoded)) != h.dataOffset() || h.size() != h.dataOffset()+40*512 || h.dataOffset()%alignment != 0 {
		t.Fatalf("%d bytes encoded, data at %d, size %d", len(encoded), h.dataOffset(), h.size())
	}

	got, err := decodeHeader(storeID, encoded)
	if err != nil || got != h {
		t.Fatalf("%+v, %v; want %+v", got, err, h)
	}
	gotSet, sums, err := got.decodeMeta(encoded[headerSize : headerSize+got.metaLen()])
	if err != nil || !slices.Equal(gotSet, set) || !slices.Equal(sums, extent.Sums) {
		t.Fatalf("%v, %v", gotSet, err)
	}

	for i := range encoded[:headerSize+h.metaLen()] { // every flipped bit is detected
		flipped := bytes.Clone(encoded)
		flipped[i] ^= 0x20
		decoded, err := decodeHeader(storeID, flipped)
		if err == nil {
			_, _, err = decoded.decodeMeta(flipped[headerSize : headerSize+decoded.metaLen()])
		}
		if fault.KindOf(err) != fault.Corrupt {
			t.Fatalf("byte %d flipped: %v", i, err)
		}
	}
	if _, err := decodeHeader([16]byte{8}, encoded); fault.KindOf(err) != fault.Corrupt {
		t.Fatalf("a record of another store: %v", err)
	}
}

// FuzzSegmentHeader: no input makes the parser panic, and every accepted header is valid.
func FuzzSegmentHeader(f *testing.F) {
	b := storetest.Extent(1, 5)
	for _, c := range []struct {
		h    recordHeader
		set  blockset.Set
		sums []blockstore.Sum
	}{
		{recordHeader{kind: kindPut, blocks: 5}, nil, b.Sums},
		{recordHeader{kind: kindMove, blocks: 9}, blockset.Set{{First: 1, End: 3}, {First: 5, End: 8}}, b.Sums},
		{recordHeader{kind: kindTombstone, blocks: 9}, blockset.Set{{First: 1, End: 3}}, nil},
	} {
		f.Add(c.h.encode(storeID, c.set, c.sums), true)
	}

	f.Fuzz(func(t *testing.T, b []byte, fixSums bool) {
		b = bytes.Clone(b)
		if fixSums && len(b) >= headerSize { // lets the fuzzer pass the sums
			if n := uint64(len(b)); n > headerSize {
				h, err := decodeUncheckedHeader(b)
				if err == nil && headerSize+h.metaLen() <= len(b) {
					fixMetaSum(b, h.metaLen())
				}
			}
			fixHeaderSum(b)
		}

		h, err := decodeHeader(storeID, b)
		if err != nil {
			return
		}
		if h.size() <= 0 || h.size()%alignment != 0 ||
			h.dataOffset() > headerSize+8*runsMax+4*blockstore.MaxBlocks+alignment {
			t.Fatalf("size %d, data at %d", h.size(), h.dataOffset())
		}

		if len(b) < headerSize+h.metaLen() {
			return
		}
		set, sums, err := h.decodeMeta(b[headerSize : headerSize+h.metaLen()])
		if err != nil {
			return
		}
		if len(sums) != int(h.heldBlocks) || set.Len() > h.blocks {
			t.Fatalf("%d sums of %d blocks, %v of %d", len(sums), h.heldBlocks, set, h.blocks)
		}

		encoded := h.encode(storeID, set, sums)
		decoded, err := decodeHeader(storeID, encoded)
		if err != nil || decoded != h {
			t.Fatalf("%+v becomes %+v, %v", h, decoded, err)
		}
	})
}

// FuzzEntry does the same for entries of the index.
func FuzzEntry(f *testing.F) {
	f.Add((&indexEntry{segment: 3, offset: 640, blocks: 20, deadBlocks: blockset.Set{{First: 2, End: 5}}}).appendTo(
		nil))
	f.Add((&indexEntry{
		segment:    3,
		blocks:     20,
		keptBlocks: blockset.Set{{First: 0, End: 9}},
		deadBlocks: blockset.Set{{First: 2, End: 5}},
	}).appendTo(nil))
	f.Add([]byte("00\x00\x00\x0100")) // more blocks than an extent can have
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := decodeEntry(b)
		if err != nil {
			return
		}
		if decoded, err := decodeEntry(e.appendTo(nil)); err != nil || decoded.segment != e.segment ||
			decoded.offset != e.offset {
			t.Fatalf("%+v becomes %+v, %v", e, decoded, err)
		}
	})
}
