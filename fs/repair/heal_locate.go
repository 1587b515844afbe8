package repair

import (
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// newSuspect returns a suspect for the extent of a piece.
func newSuspect(piece meta.InodeExtentPair) *suspectExtent {
	s := &suspectExtent{id: piece.Extent.Span.Extent, ino: piece.Ino}
	if isWhole(piece) {
		s.locatedIn = piece.Ino
		s.filePieces = []meta.InodeExtentPair{piece}
	}
	return s
}

// isWhole reports whether a piece is known to cover its whole extent. Maps record the length only for encrypted
// extents.
func isWhole(piece meta.InodeExtentPair) bool {
	return piece.Extent.Location.IsSealed() && piece.Extent.Span.Count == piece.Extent.Location.Blocks
}

// locatePieces sets filePieces of each suspect, reading each file's map at most once.
//
// If a suspect's file is a snapshot's shadow, and the live file also has pieces of the extent on this peer, the suspect
// switches to the live file. Only the live map lists those blocks, whereas reference counts cover the shadow's.
func (rep *LocalReplicaRepairer) locatePieces(
	v *meta.StateView, list []*suspectExtent, healths []blockstore.ExtentHealth,
) error {
	piecesByFile := map[meta.Ino]map[blockstore.ID][]meta.InodeExtentPair{}
	liveFileOf := map[*suspectExtent]meta.Ino{}
	for i, s := range list {
		if found, err := s.locateQuickly(v, healths[i]); err != nil {
			return err
		} else if found {
			continue
		}

		liveFileOf[s] = s.ino
		if s.ino.IsShadow() {
			if shadow, err := v.Stat(s.ino); err == nil {
				liveFileOf[s] = shadow.Parent
			} else if !errors.Is(err, fault.NotExist) {
				return err
			}
		}

		for _, ino := range []meta.Ino{s.ino, liveFileOf[s]} {
			if piecesByFile[ino] == nil {
				piecesByFile[ino] = map[blockstore.ID][]meta.InodeExtentPair{}
			}
			piecesByFile[ino][s.id] = nil
		}
	}

	for ino, pieces := range piecesByFile {
		if err := collectPieces(v, ino, pieces); err != nil {
			return err
		}
	}

	for s, ino := range liveFileOf {
		if slices.ContainsFunc(piecesByFile[ino][s.id], rep.isHolderOf) {
			s.ino = ino
		}
		s.locatedIn = s.ino
		s.filePieces = piecesByFile[s.ino][s.id]
	}
	return nil
}

func (rep *LocalReplicaRepairer) isHolderOf(piece meta.InodeExtentPair) bool {
	return slices.Contains(piece.Extent.Location.Peers, rep.Self)
}

// locateQuickly looks for the pieces at their last known offsets, and at the offset in the extent's header. It reports
// whether a scan of the file's map can be skipped.
func (s *suspectExtent) locateQuickly(
	v *meta.StateView, health blockstore.ExtentHealth,
) (found bool, err error) {
	if s.ino == 0 || s.ino == noFile || s.ino == meta.Striped {
		return true, nil
	}
	if _, isShard, err := v.Stripe(s.id); isShard || err != nil {
		return true, err
	}

	var list []meta.InodeExtentPair
	if s.locatedIn == s.ino && len(s.filePieces) > 0 {
		list, err = refreshPieces(v, s.filePieces)
		found = coveredBlocks(list) == coveredBlocks(s.filePieces)
	}
	if !found && err == nil && health.Noted {
		list, err = v.Pieces(s.id, s.ino, health.Note.Off, int64(health.Blocks)*blockstore.Size)
		found = coveredBlocks(list) >= health.Blocks
	}

	if found && err == nil {
		s.locatedIn = s.ino
		s.filePieces = list
	}
	return found, err
}

// refreshPieces returns the parts of pieces that are still at the same file offsets in v.
func refreshPieces(
	v *meta.StateView, pieces []meta.InodeExtentPair,
) (list []meta.InodeExtentPair, err error) {
	for _, piece := range pieces {
		current, err := v.Pieces(piece.Extent.Span.Extent, piece.Ino, piece.Extent.Off, piece.Extent.Span.Bytes())
		if err != nil {
			return nil, err
		}
		list = append(list, current...)
	}
	return list, nil
}

// collectPieces scans a file's map, and appends each record to pieces if its extent is already a key there.
func collectPieces(v *meta.StateView, ino meta.Ino, pieces map[blockstore.ID][]meta.InodeExtentPair) error {
	for pos, step := (meta.ExtentScanCursor{Ino: ino}), 2; ; step = min(2*step, WalkStep) { // most files are small
		found, next, done, err := v.Replicas(cluster.PeerID{}, pos, step)
		for _, piece := range found {
			if list, wanted := pieces[piece.Extent.Span.Extent]; wanted && piece.Ino == ino {
				pieces[piece.Extent.Span.Extent] = append(list, piece)
			}
		}
		if pos = next; err != nil || done || pos.Ino != ino {
			return err
		}
	}
}
