// Package blockstore defines blocks, extents and the contract of a store that keeps them.
//
// A block is 512 bytes of a file: the unit of addressing, accounting, integrity and placement. An extent is a run of
// consecutive blocks that were written together. It is immutable, has an ID that is used once, and is stored, sent
// and checked as one. Every block carries a CRC-32C that the writing peer computed; every reader verifies it. An extent
// never changes, so a replica can be missing or corrupt, but it is never an old version.
//
// An extent is either plain or sealed, which means encrypted (sealed.go). Stores handle both kinds without a key.
//
// The implementations are segment (a peer's disk), mem (tests), remote (another peer's store), faulty (a wrapper that
// fails on purpose) and pool (many stores as one). All pass the contract suite in storetest.
package blockstore

import (
	"context"
	"encoding/hex"
	"hash/crc32"

	"dfs/net/fault"
)

// Size is the number of bytes in a block.
const Size = 512

// MaxBlocks is the most blocks an extent may have: 4 MiB.
const MaxBlocks = 8192

// ID names one extent: 48 bits of milliseconds since 1970, 80 random bits. It sorts by time and is never reused.
type ID [16]byte

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText encodes an ID in JSON as its String.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(b []byte) error {
	if len(b) != hex.EncodedLen(len(id)) {
		return fault.New("extent id", fault.Invalid, "%q", b)
	}
	_, err := hex.Decode(id[:], b)
	return err
}

// Span is a run of consecutive blocks of one extent.
type Span struct {
	Extent       ID
	First, Count uint32 // in blocks
}

// Bytes returns the span's length in bytes.
func (s Span) Bytes() int64 { return int64(s.Count) * Size }

// Sum is the CRC-32C (Castagnoli) of one block, computed by the peer that made it.
type Sum uint32

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// SumOf returns the sum of one block.
func SumOf(block []byte) Sum { return Sum(crc32.Checksum(block, castagnoli)) }

// Sums returns the sum of each block of data. The length of data must be a multiple of Size.
func Sums(data []byte) []Sum {
	sums := make([]Sum, len(data)/Size)
	for i := range sums {
		sums[i] = SumOf(data[i*Size : (i+1)*Size])
	}
	return sums
}

// Verify checks every block of data, plain or sealed, against sums. It returns fault.Corrupt, which names the first bad
// block.
func Verify(data []byte, sums []Sum) error {
	sealed, ok := isSealed(len(data), uint32(len(sums)))
	if !ok {
		return fault.New("verify", fault.Corrupt, "%d bytes with %d sums", len(data), len(sums))
	}
	for i, want := range sums {
		if got := SumOf(BlockOf(data, i, sealed)); got != want {
			return fault.New("verify", fault.Corrupt, "block %d of %d: sum %08x, want %08x", i, len(sums), got, want)
		}
	}
	return nil
}

// Extent is a whole extent that is to be stored. Data and Sums belong to the caller, who must not change them until Put
// has returned.
type Extent struct {
	ID   ID
	Data []byte // 1..MaxBlocks blocks
	Sums []Sum  // one for each block
	Note ExtentOwner
	Key  uint32 // number of the key that the extent is sealed with; 0: it is plain
}

// ExtentOwner records the file, offset and session that an extent was written for. It is stored in the extent's header.
// With it, fs/repair finds the place in a file's map that should refer to the extent, and whether the writer still
// lives.
type ExtentOwner struct {
	Ino     uint64 // inode, metadata shard in the top 8 bits
	Off     int64  // byte offset in the file at writing time, of the first block
	Session uint64 // of the writing mount
	Time    int64  // UTC nanoseconds
}

// FlagScattered is a flag in the lowest bit of ExtentOwner.Off. That bit is free, because offsets are multiples of
// Size. The flag marks an extent whose blocks are not consecutive in the file. ExtentOwner.Off is then only the offset
// of the first block, and the file's map has the offsets of the others.
const FlagScattered = 1

// Store keeps extents. All methods are safe for concurrent use.
type Store interface {
	// Put stores whole extents. On return the bytes survive a crash of the process; once Sync has returned they
	// survive a crash of the machine too. If the store has an ID already, Put succeeds for the same bytes, and returns
	// fault.Exist for different bytes. It returns fault.Corrupt if Data does not match Sums; any extent of the call may
	// then be missing. A full store returns fault.NoSpace.
	Put(ctx context.Context, b ...Extent) error

	// Get fills p, which is s.Bytes() long, with the blocks of s, each verified against its sum. It returns
	// fault.NotExist when any block of s is unknown or deleted, and fault.Corrupt when one no longer matches. For a
	// sealed extent, s must consist of whole runs (RunBlocks), and p must be SealedBytes(s.Count) long.
	Get(ctx context.Context, s Span, p []byte) error

	// Delete removes blocks. Absent ones are no error. An extent is gone when its last block is.
	Delete(ctx context.Context, s ...Span) error

	// Sync returns once everything put or deleted before the call survives a crash of the machine. Concurrent calls
	// share one disk sync. After a failed sync the store takes no more writes: fault.ReadOnly.
	Sync(ctx context.Context) error
}

// SyncPutter is implemented by stores that can put and sync in one request.
type SyncPutter interface {
	// PutSynced is Put and, if that succeeds, Sync.
	PutSynced(ctx context.Context, b ...Extent) error
}

// PutSynced puts b into s and syncs it.
func PutSynced(ctx context.Context, s Store, b ...Extent) error {
	if putter, ok := s.(SyncPutter); ok {
		return putter.PutSynced(ctx, b...)
	}
	if err := s.Put(ctx, b...); err != nil {
		return err
	}
	return s.Sync(ctx)
}

// RawReader is implemented by stores that can return blocks unverified. The final reader verifies them instead. That
// single check finds damage from the disk, the memory and the network.
type RawReader interface {
	// GetRaw is Get without the check: it fills p with the blocks as the disk has them, and sums with the sum that
	// was stored for each.
	GetRaw(ctx context.Context, s Span, p []byte, sums []Sum) error
}

// BlockLender is implemented by stores that can show unverified blocks in their own memory. That saves a copy for a
// reader that decrypts the blocks into another buffer.
type BlockLender interface {
	// Lend is like GetRaw, but passes the blocks and their sums to the callback use, and returns the callback's error.
	// The blocks may be in p or in the store's memory. The callback must not change or keep them. If the callback
	// fails, Lend may read the blocks again and call it once more.
	Lend(ctx context.Context, s Span, p []byte, use func(data []byte, sums []Sum) error) error
}

// Lister is implemented by stores that can enumerate their extents, for scrub, sweep and status.
type Lister interface {
	// List calls fn for each extent after the ID given, in ID order, with its number of live blocks, until fn returns
	// false.
	List(ctx context.Context, after ID, fn func(id ID, blocks uint32) bool) error
}

// ExtentOwnerLookup is implemented by stores that can return an extent's owner, for fs/repair.
type ExtentOwnerLookup interface {
	// OwnerOf returns the owner an extent was put with and how many blocks it had then. It fails with fault.NotExist or
	// fault.Corrupt.
	OwnerOf(ctx context.Context, id ID) (n ExtentOwner, blocks uint32, err error)
}

// Usage is the space that a store takes, and its limit, in bytes.
type Usage struct {
	Live     int64 // blocks that a Get would find
	Disk     int64 // size of the store's files
	Capacity int64 // limit of Disk; 0 means unlimited
}

// UsageReporter is implemented by stores that know their usage.
type UsageReporter interface{ Usage() Usage }
