// Package blockstore defines blocks, extents and the contract of a store that keeps them.
//
// A block is 512 bytes of a file: the unit of addressing, accounting, integrity and placement. An extent is a run of
// consecutive blocks that were written together. It is immutable, has an ID that is used once, and is stored, sent
// and checked as one. Every block carries a CRC-32C that the writing peer computed; every reader verifies it. Because
// an extent never changes, its replicas can be missing or rotten, never different.
//
// The implementations are segment (a peer's disk), mem (tests), remote (another peer's store), faulty (a wrapper that
// fails on purpose) and pool (many stores as one). All pass the contract suite in storetest.
package blockstore

import (
	"context"
	"encoding/hex"
	"hash/crc32"

	"dfs/cluster/fault"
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

// Sums returns one sum a block of data, whose length must be a multiple of Size.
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
	Sums []Sum  // one a block
	Note Note
	Key  uint32 // number of the key that the extent is sealed with; 0: it is plain
}

// Note records the file, offset and session that an extent was written for. It is stored in the extent's header so
// that salvage can rebuild files without metadata; nothing else relies on it.
type Note struct {
	Ino     uint64 // inode, metadata shard in the top 8 bits
	Off     int64  // byte offset in the file at writing time, of the first block
	Session uint64 // of the writing mount
	Time    int64  // UTC nanoseconds
}

// Gathered is a bit of Note.Off, which a block's offset never sets. It marks an extent whose blocks belong to several
// places of the file from that offset on; only the file's map knows which.
const Gathered = 1

// Store keeps extents. All methods are safe for concurrent use.
type Store interface {
	// Put stores whole extents. On return the bytes survive a crash of the process; once Sync has returned they
	// survive a crash of the machine too. Putting the same bytes again under a known ID is no error; other bytes are
	// fault.Exist. Data that does not match Sums is fault.Corrupt, and then any of the call's extents may be missing.
	// A full store returns fault.NoSpace.
	Put(ctx context.Context, b ...Extent) error

	// Get fills p, which is s.Bytes() long, with the blocks of s, each verified against its sum. It returns
	// fault.NotExist when any block of s is unknown or deleted, and fault.Corrupt when one no longer matches. Of a
	// sealed extent it reads whole runs, and p has SealedBytes.
	Get(ctx context.Context, s Span, p []byte) error

	// Delete removes blocks. Absent ones are no error. An extent is gone when its last block is.
	Delete(ctx context.Context, s ...Span) error

	// Sync returns once everything put or deleted before the call survives a crash of the machine. Concurrent calls
	// share one disk sync. After a failed sync the store takes no more writes: fault.ReadOnly.
	Sync(ctx context.Context) error
}

// Hard is implemented by stores that can put and sync in one request.
type Hard interface {
	// PutHard is Put and, if that succeeds, Sync.
	PutHard(ctx context.Context, b ...Extent) error
}

// PutHard puts b into s and syncs it.
func PutHard(ctx context.Context, s Store, b ...Extent) error {
	if h, can := s.(Hard); can {
		return h.PutHard(ctx, b...)
	}
	if err := s.Put(ctx, b...); err != nil {
		return err
	}
	return s.Sync(ctx)
}

// Raw is implemented by stores that can return blocks unverified. The reader verifies them instead: its one check
// covers the disk, the memory and the network between.
type Raw interface {
	// GetRaw is Get without the check: it fills p with the blocks as the disk has them, and sums with the sum that
	// was stored for each.
	GetRaw(ctx context.Context, s Span, p []byte, sums []Sum) error
}

// Lender is implemented by stores that can show unverified blocks in their own memory. That saves a copy for a reader
// that decrypts the blocks into another buffer.
type Lender interface {
	// Lend is GetRaw, but passes the blocks and their sums to use, and returns its error. The blocks are in p or
	// elsewhere. use must not change or keep them. After an error of use, Lend may read them again.
	Lend(ctx context.Context, s Span, p []byte, use func(data []byte, sums []Sum) error) error
}

// Lister is implemented by stores that can enumerate their extents, for scrub, sweep and status.
type Lister interface {
	// List calls fn for each extent after the ID given, in ID order, with its number of live blocks, until fn returns
	// false.
	List(ctx context.Context, after ID, fn func(id ID, blocks uint32) bool) error
}

// Noter is implemented by stores that can return an extent's note, for sweep and salvage.
type Noter interface {
	// NoteOf returns the note an extent was put with and how many blocks it had then. It fails with fault.NotExist or
	// fault.Corrupt.
	NoteOf(ctx context.Context, id ID) (n Note, blocks uint32, err error)
}

// Usage is the space that a store takes, and its limit, in bytes.
type Usage struct {
	Live     int64 // blocks that a Get would find
	Disk     int64 // size of the store's files
	Capacity int64 // limit of Disk; 0 means unlimited
}

// Sizer is implemented by stores that know their usage.
type Sizer interface{ Usage() Usage }
