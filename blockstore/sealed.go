package blockstore

import "dfs/net/fault"

// A sealed extent is encrypted, in runs of RunBlocks blocks; the last run may be shorter. Behind each run lies its tag,
// TagBytes long, with which the holder of the key verifies it. The tag belongs to the run's last block: it is stored,
// sent and summed with that block. Stores treat the bytes like any others and need no key.
//
// So a sealed extent is read, copied and mended by whole runs. Blocks are deleted one by one as always, but a store
// keeps their bytes as long as any block of their run is alive.
const (
	RunBlocks = 8
	TagBytes  = 16
)

// SealedBytes returns the length of n blocks of a sealed extent that begin with a run, with their tags.
func SealedBytes(n uint32) int64 {
	return int64(n)*Size + int64((n+RunBlocks-1)/RunBlocks)*TagBytes
}

// BytesOf returns the length of n blocks that begin an extent, or a run of a sealed one.
func BytesOf(n uint32, sealed bool) int64 {
	if sealed {
		return SealedBytes(n)
	}
	return int64(n) * Size
}

// BlockOf returns block i of data, with the tag behind it if there is one. Sealed data begins and ends with a run.
func BlockOf(data []byte, i int, sealed bool) []byte {
	if !sealed {
		return data[i*Size : (i+1)*Size]
	}
	at := i*Size + i/RunBlocks*TagBytes
	end := at + Size
	if i%RunBlocks == RunBlocks-1 || len(data)-end == TagBytes {
		end += TagBytes
	}
	return data[at:end]
}

// SumsOf returns the sums of data, which consists of n blocks.
func SumsOf(data []byte, n uint32, sealed bool) []Sum {
	sums := make([]Sum, n)
	for i := range sums {
		sums[i] = SumOf(BlockOf(data, i, sealed))
	}
	return sums
}

// isSealed reports whether n blocks of the given length are sealed. ok is false if they are neither sealed nor plain.
func isSealed(bytes int, n uint32) (sealed, ok bool) {
	sealed = n > 0 && int64(bytes) == SealedBytes(n)
	return sealed, sealed || int64(bytes) == int64(n)*Size
}

// Runs returns the smallest span of whole runs that contains s. total is the number of blocks in the extent.
func (s Span) Runs(total uint32) Span {
	end := (s.First + s.Count + RunBlocks - 1) / RunBlocks * RunBlocks
	s.First -= s.First % RunBlocks
	s.Count = min(end, total) - s.First
	return s
}

// IsSealed reports whether a Get of s into a buffer of the given length asks for sealed blocks, which are longer.
func (s Span) IsSealed(bytes int) bool { return int64(bytes) != s.Bytes() }

// CheckRead returns fault.Invalid unless a Get of s into p asks for what the extent has: whole runs if it is sealed.
// Without this check a reader that does not know of the encryption would take the ciphertext for the file's bytes.
func (s Span) CheckRead(p []byte, total uint32, sealed bool) error {
	if s.IsSealed(len(p)) != sealed {
		return fault.New("get", fault.Invalid, "%v into %d bytes, and the extent is encrypted: %t", s, len(p), sealed)
	}
	if sealed && s != s.Runs(total) {
		return fault.New("get", fault.Invalid, "%v of %d blocks are not whole runs", s, total)
	}
	return nil
}
