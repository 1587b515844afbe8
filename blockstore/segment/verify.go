package segment

import (
	"errors"

	"dfs/net/fault"
)

// VerifyIndex reads the index from the disk and checks its sums. After fault.Corrupt, close the store and open it
// again, which rebuilds the index from the segments.
func (s *Store) VerifyIndex() error {
	verifier, ok := s.index.(interface{ Verify() error })
	if !ok {
		return nil
	}
	return fault.Wrap("segment index", verifier.Verify())
}

// reportBadIndex reports a damaged index to OnIndex and returns err.
func (s *Store) reportBadIndex(err error) error {
	if errors.Is(err, fault.Corrupt) {
		s.opts.OnIndex(err)
	}
	return err
}
