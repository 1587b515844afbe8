package badger

import (
	"bytes"
	"crypto/aes"
	"crypto/rand"
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"dfs/net/fault"
)

// LostKeyRange is a range of keys, both ends included, that a damaged table has lost. A key in it may be absent or have
// an old value. A nil To means that there is no upper end.
type LostKeyRange struct{ From, To []byte }

// Overlaps reports whether the gap has keys in the range [from, to]. A nil to means that there is no upper end.
func (r LostKeyRange) Overlaps(from, to []byte) bool {
	return (to == nil || bytes.Compare(r.From, to) <= 0) && (r.To == nil || bytes.Compare(from, r.To) <= 0)
}

// A single flipped bit is found by trying all. That takes about 0.3 s for a block of the usual 4 KiB.
const (
	flipBytesMax = 8 << 10 // of one block
	flipTries    = 16      // blocks of one store
)

// Patch changes the result of Copy so that Open accepts it although blocks of its tables are damaged. It must never be
// used on a peer's own store. A block with one flipped bit is corrected. Any other bad block is emptied, and its keys
// are returned as a gap. Patch fails if the damage is elsewhere: in the index of a table, or in the list of tables.
func Patch(dir string, key [32]byte) (gaps []LostKeyRange, err error) {
	const op = "kv patch"
	manifests, _ := filepath.Glob(filepath.Join(dir, "*", "MANIFEST"))
	if len(manifests) != 1 {
		return nil, fault.New(op, fault.Corrupt, "the list of tables is missing")
	}

	dir = filepath.Dir(manifests[0])
	opts := tunedOptions(dir, 0, nil)
	if encrypted, err := (&Options{Key: &key}).isEncrypted(dir); err != nil {
		return nil, err
	} else if encrypted {
		opts = withKey(opts, key)
	}

	catalog, err := readCatalog(opts)
	if err != nil {
		return nil, fault.Wrap(op, err)
	}

	patcher := tablePatcher{flipSearchesLeft: flipTries}
	for id, t := range catalog.tables {
		patcher.key, err = catalog.key(t.KeyID)
		if err == nil {
			patcher.compressed = t.Compression == options.Snappy
			err = patcher.patchTable(table.NewFilename(id, dir))
		}
		if err != nil {
			return nil, fault.Wrap(op+" "+table.IDToFilename(id), err)
		}
	}
	return patcher.lostRanges, nil
}

type tablePatcher struct {
	lostRanges       []LostKeyRange
	flipSearchesLeft int // blocks in which a flipped bit may still be searched

	// of the present table
	key           []byte
	compressed    bool
	blockBytesMax int64 // bytes of an expanded block
}

func (p *tablePatcher) patchTable(name string) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	index, err := readIndex(f)
	if err == nil {
		index, err = decrypt(index, p.key)
	}
	if err != nil {
		return err
	}

	blocks := fb.GetRootAsTableIndex(index, 0)
	p.blockBytesMax = int64(blocks.UncompressedSize())
	var block, next fb.BlockOffset
	for i := range blocks.OffsetsLength() {
		blocks.Offsets(&block, i)
		raw := make([]byte, block.Len())
		if _, err := f.ReadAt(raw, int64(block.Offset())); err != nil {
			return err
		}
		if p.isIntact(raw) {
			continue
		}

		if !p.fixFlippedBit(raw) {
			if raw = p.emptyBlock(block.KeyBytes(), len(raw)); raw == nil {
				return fault.New("block", fault.Corrupt, "it is too short to be replaced")
			}
			gap := LostKeyRange{From: userKeyOf(block.KeyBytes())}
			if i+1 < blocks.OffsetsLength() && blocks.Offsets(&next, i+1) {
				gap.To = userKeyOf(next.KeyBytes())
			}
			p.lostRanges = append(p.lostRanges, gap)
		}
		if _, err := f.WriteAt(raw, int64(block.Offset())); err != nil {
			return err
		}
	}
	return nil
}

// userKeyOf returns the lowest key of the caller that is not below a key in a table.
func userKeyOf(stored []byte) []byte {
	switch key := y.ParseKey(stored); {
	case key[0] < keyTag:
		return []byte{}
	case key[0] > keyTag:
		return bytes.Repeat([]byte{0xff}, 8)
	default:
		return bytes.Clone(key[1:])
	}
}

func (p *tablePatcher) isIntact(raw []byte) bool {
	b, err := decrypt(raw, p.key)
	if err == nil && p.compressed {
		b, err = decompress(b, min(p.blockBytesMax, 1<<20))
	}
	return err == nil && verifyBlock(b) == nil
}

// fixFlippedBit corrects one flipped bit in raw, and reports whether that has made the block sound.
func (p *tablePatcher) fixFlippedBit(raw []byte) bool {
	p.flipSearchesLeft--
	if p.flipSearchesLeft < 0 || len(raw) > flipBytesMax {
		return false
	}
	for bit := range 8 * len(raw) {
		raw[bit/8] ^= 1 << (bit % 8)
		if p.isIntact(raw) {
			return true
		}
		raw[bit/8] ^= 1 << (bit % 8)
	}
	return false
}

// emptyBlock returns a sound block of exactly size bytes, or nil. The table's index names the block's first key, so the
// block has that key, as a deleted one.
func (p *tablePatcher) emptyBlock(first []byte, size int) []byte {
	if p.key != nil {
		size -= aes.BlockSize
	}

	var b []byte
	if p.compressed { // the length in a varint of five bytes, and the tag of one literal
		size -= 10
		n := uint32(size)
		b = []byte{byte(n) | 0x80, byte(n>>7) | 0x80, byte(n>>14) | 0x80, byte(n>>21) | 0x80, byte(n >> 28), 63 << 2}
		b = binary.LittleEndian.AppendUint32(b, n-1)
	}

	// A block is its entries, their offsets, their number, a sum of six bytes, and the length of the sum.
	entry := slices.Concat(binary.NativeEndian.AppendUint16([]byte{0, 0}, uint16(len(first))), first,
		[]byte{bitDelete, 0, 0})
	const trailer = 4 + 4 + 6 + 4
	if size < len(entry)+1+trailer {
		return nil
	}

	body := binary.BigEndian.AppendUint32(append(entry, make([]byte, size-len(entry)-trailer+4)...), 1)
	for crc32.Checksum(body, y.CastagnoliCrcTable) < 1<<28 { // the varint would be shorter
		body[len(entry)]++
	}
	b = binary.AppendUvarint(append(append(b, body...), 2<<3), uint64(crc32.Checksum(body, y.CastagnoliCrcTable)))
	b = binary.BigEndian.AppendUint32(b, 6)

	if p.key == nil {
		return b
	}
	nonce := make([]byte, aes.BlockSize)
	rand.Read(nonce)
	b, err := y.XORBlockAllocate(b, p.key, nonce)
	if err != nil {
		return nil
	}
	return append(b, nonce...)
}
