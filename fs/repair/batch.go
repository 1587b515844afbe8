package repair

import (
	"errors"
	"sync"

	"dfs/fs/meta"
	"dfs/net/fault"
)

const (
	batchPieces = 64 // of one file, in one op
	// At most inFlightPiecesMax pieces are proposed at once, and share the syncs of the log. A lease waits until they
	// are applied.
	inFlightPiecesMax = 256
)

// proposeInBatches changes the holders of many pieces with few ops, and returns the result for each piece. propose gets
// ascending pieces of one file, and is called concurrently. The pieces of a refused batch are proposed one by one.
func proposeInBatches(pieces []meta.InodeExtentPair, propose func([]meta.InodeExtentPair) error) []error {
	errs := make([]error, len(pieces))
	var ops sync.WaitGroup
	slots := make(chan struct{}, inFlightPiecesMax)

	for first, end := 0, 1; first < len(pieces); first, end = end, end+1 {
		for end < min(len(pieces), first+batchPieces) && pieces[end].Ino == pieces[first].Ino &&
			pieces[end].Extent.Off >= pieces[end-1].Extent.End() {
			end++
		}

		batch := pieces[first:end]
		results := errs[first:end]
		for range batch {
			slots <- struct{}{}
		}

		ops.Go(func() {
			err := propose(batch)

			// One changed piece makes the log refuse the whole batch, so the others get an op each.
			retrySingly := len(batch) > 1 && (errors.Is(err, fault.Conflict) || errors.Is(err, fault.TooBig))
			for i := range batch {
				results[i] = err
				if retrySingly {
					results[i] = propose(batch[i : i+1])
				}
				<-slots
			}
		})
	}

	ops.Wait()
	return errs
}
