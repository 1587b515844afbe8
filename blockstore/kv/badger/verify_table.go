package badger

import (
	"bytes"
	"crypto/aes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"

	"dfs/blockstore/disk"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/klauspost/compress/s2"
)

// errChecksum is the error of bytes that do not match their sum, or whose length cannot be right.
var errChecksum = corruptError("a checksum does not match")

// verifyTable checks the sums of a table's index and of all its blocks. A plain table has no key. Badger's own check
// panics at some damage, and takes blocks and indexes from the caches.
func verifyTable(name string, key []byte, compression options.CompressionType) error {
	f, err := disk.OpenShared(name) // a compaction may remove the table meanwhile
	if errors.Is(err, fs.ErrNotExist) {
		return corruptError("the table is missing")
	}
	if err != nil {
		return err
	}
	defer f.Close()

	index, err := readIndex(f)
	if err == nil {
		index, err = decrypt(index, key)
	}
	if err != nil {
		return err
	}

	blocks := fb.GetRootAsTableIndex(index, 0)
	var block fb.BlockOffset
	var raw []byte
	for i := range blocks.OffsetsLength() {
		if !blocks.Offsets(&block, i) {
			return errChecksum
		}
		raw = slices.Grow(raw[:0], int(block.Len()))[:block.Len()]
		if _, err := f.ReadAt(raw, int64(block.Offset())); errors.Is(err, io.EOF) {
			return corruptError("the table is cut short")
		} else if err != nil {
			return err
		}

		b, err := decrypt(raw, key)
		if err == nil && compression == options.Snappy {
			b, err = decompress(b, int64(blocks.UncompressedSize()))
		}
		if err == nil {
			err = verifyBlock(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readIndex returns the index of a table if its sum is right. The file ends with the index, its length, its sum and
// the length of the sum.
func readIndex(f *os.File) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	at := info.Size()
	readBackward := func(n int64) []byte { // reads the n bytes before the last ones read
		if err == nil && n > at {
			err = errChecksum
		}
		if err != nil {
			return nil
		}
		b := make([]byte, n)
		at -= n
		_, err = f.ReadAt(b, at)
		return b
	}
	readLength := func() int64 {
		if b := readBackward(4); err == nil {
			return int64(binary.BigEndian.Uint32(b))
		}
		return 0
	}

	sum := readBackward(readLength())
	index := readBackward(readLength())
	if err != nil {
		return nil, err
	}
	return index, verifySum(index, sum)
}

// verifyBlock checks a block, which ends with its sum and the length of the sum.
func verifyBlock(b []byte) error {
	end := len(b) - 4
	if end < 0 || int64(binary.BigEndian.Uint32(b[end:])) > int64(end) {
		return errChecksum
	}
	begin := end - int(binary.BigEndian.Uint32(b[end:]))
	return verifySum(b[:begin], b[begin:end])
}

// verifySum checks b against a pb.Checksum, which must be encoded exactly as badger writes it: the algorithm CRC32C
// and a sum of zero are left out. Badger panics at an unknown algorithm.
func verifySum(b, sum []byte) error {
	const sumField = 2 << 3
	want := make([]byte, 0, 1+binary.MaxVarintLen32)
	if crc := crc32.Checksum(b, y.CastagnoliCrcTable); crc != 0 {
		want = binary.AppendUvarint(append(want, sumField), uint64(crc))
	}
	if len(b) == 0 || !bytes.Equal(sum, want) { // zeros would pass as no bytes with the sum zero
		return errChecksum
	}
	return nil
}

// decrypt decrypts a block or an index, which ends with its nonce. Without a key it returns b.
func decrypt(b, key []byte) ([]byte, error) {
	if key == nil {
		return b, nil
	}
	n := len(b) - aes.BlockSize
	if n < 0 {
		return nil, errChecksum
	}
	return y.XORBlockAllocate(b[:n], key, b[n:])
}

// decompress decompresses a block to at most limit bytes. A damaged block may claim 4 GiB.
func decompress(b []byte, limit int64) ([]byte, error) {
	if n, err := s2.DecodedLen(b); err != nil || int64(n) > limit {
		return nil, errChecksum
	}
	b, err := s2.Decode(nil, b)
	if err != nil {
		return nil, errChecksum
	}
	return b, nil
}
