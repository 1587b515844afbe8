package repair

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

func TestBatchesAreBoundedAndFailPieceByPiece(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const files, piecesPerFile, changedPiece = 10, 300, 330
		var pieces []meta.InodeExtentPair
		for i := range int64(files * piecesPerFile) {
			e := extent.Extent{Off: i * blockstore.Size, Span: blockstore.Span{Count: 1}}
			pieces = append(pieces, meta.InodeExtentPair{Ino: meta.Ino(i / piecesPerFile), Extent: e})
		}
		isChanged := func(k meta.InodeExtentPair) bool { return k.Extent.Off == changedPiece*blockstore.Size }

		var inFlight, ops atomic.Int64
		errs := proposeInBatches(pieces, func(first, end int) error {
			part := pieces[first:end]
			if n := inFlight.Add(int64(len(part))); n > inFlightPiecesMax || part[0].Ino != part[len(part)-1].Ino {
				t.Errorf("%d pieces at once, of the files %d to %d", n, part[0].Ino, part[len(part)-1].Ino)
			}
			defer inFlight.Add(-int64(len(part)))
			ops.Add(1)
			time.Sleep(time.Millisecond)
			if slices.ContainsFunc(part, isChanged) {
				return fault.Conflict
			}
			return nil
		})

		for i, err := range errs {
			if (err != nil) != (i == changedPiece) {
				t.Errorf("piece %d: %v", i, err)
			}
		}
		if ops.Load() != 2*files+inFlightPiecesMax {
			t.Errorf("%d ops", ops.Load())
		}
	})
}
