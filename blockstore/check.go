package blockstore

import "dfs/net/fault"

// CheckShape returns fault.Invalid unless b has 1..MaxBlocks whole blocks and one sum for each.
func (b *Extent) CheckShape() error {
	n := len(b.Sums)
	if n == 0 || n > MaxBlocks || int64(len(b.Data)) != BytesOf(uint32(n), b.Key != 0) {
		return fault.New("put", fault.Invalid, "extent %v of %d bytes with %d sums", b.ID, len(b.Data), len(b.Sums))
	}
	return nil
}

// Check calls CheckShape, and also returns fault.Corrupt unless the blocks match their sums. Every Store that keeps
// bytes begins its Put with it.
func (b *Extent) Check() error {
	if err := b.CheckShape(); err != nil {
		return err
	}
	return Verify(b.Data, b.Sums)
}

// IsPossible reports whether s has at least one block, and fits into the longest extent.
func (s Span) IsPossible() bool {
	return s.Count > 0 && s.Count <= MaxBlocks && s.First <= MaxBlocks-s.Count
}

// Check returns fault.Invalid unless s is a possible span and p has its length, plain or sealed.
// Every Store's Get begins with it, and calls CheckRead once it knows the extent.
func (s Span) Check(p []byte) error {
	_, ok := isSealed(len(p), s.Count)
	if !s.IsPossible() || !ok {
		return fault.New("get", fault.Invalid, "%v into %d bytes", s, len(p))
	}
	return nil
}
