package repair

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// LostFileTailChecker runs this peer's side of the recovery of files that lost their unsynced tail in a power cut; see
// meta.PowerCutTailCheck. All fields are required.
type LostFileTailChecker struct {
	Self             cluster.PeerID
	View             func() (*meta.StateView, error)
	Store            IndexedStore
	AllDisksReadable func() bool // if true, an extent missing from Store is gone for good
	Propose          func(context.Context, meta.Op) (meta.Result, error)
	Recall           func(ctx context.Context, session uint64, ino meta.Ino) error
}

// BeginChecks starts the tail checks after a restart. It must succeed before StartupVerifier runs and before this peer
// reports any sync progress, because the state then forgets which data was unsynced.
func (c *LostFileTailChecker) BeginChecks(ctx context.Context) error {
	_, err := c.filterFiles((*meta.StateView).UnsyncedInos, func(ino meta.Ino) (bool, error) {
		_, err := c.proposePlanned(ctx, ino, c.firstReports)
		if errors.Is(err, fault.Conflict) {
			err = nil // another peer started the check, or the file is being written
		}
		return false, err
	})
	return err
}

// tailCheckStepsMax covers the usual steps of a check: report, truncate, report the pieces that the truncation moved to
// a shadow file, and finish.
const tailCheckStepsMax = 4

// ContinueChecks advances the checks that are waiting for this peer, and removes lost pieces from their files. It
// returns the files that it changed, even on error.
func (c *LostFileTailChecker) ContinueChecks(ctx context.Context) (shortened []meta.Ino, err error) {
	return c.filterFiles((*meta.StateView).FilesWithTailChecks, func(ino meta.Ino) (changed bool, _ error) {
		for range tailCheckStepsMax {
			done, err := c.proposePlanned(ctx, ino, c.nextOps)
			changed = changed || slices.ContainsFunc(done, changesFile)
			if err != nil || len(done) == 0 {
				return changed, err
			}
		}
		return changed, nil
	})
}

func changesFile(op meta.Op) bool { return meta.TraitsOf(op).Effect == meta.Contents }

// filterFiles returns the listed files for which fn returns true. It calls fn concurrently, so that the resulting ops
// share log syncs.
func (c *LostFileTailChecker) filterFiles(
	list func(*meta.StateView, meta.Ino, int) ([]meta.Ino, error), fn func(meta.Ino) (bool, error),
) (matching []meta.Ino, firstErr error) {
	for after := meta.Ino(0); ; {
		v, err := c.View()
		if err != nil {
			return matching, err
		}
		inos, err := list(v, after, filesPerView)
		v.Close()
		if err != nil || len(inos) == 0 {
			return matching, cmp.Or(err, firstErr)
		}

		matches := make([]bool, len(inos))
		errs := make([]error, len(inos))
		ForEachSized(len(inos), func(int) int64 { return 0 }, func(i int) { matches[i], errs[i] = fn(inos[i]) })
		for i, ino := range inos {
			after = ino
			firstErr = cmp.Or(firstErr, errs[i])
			if matches[i] {
				matching = append(matching, ino)
			}
		}
	}
}

// fileUnderTailCheck is a file and its tail checks in one view. For a deleted file, only inode.Ino is set.
type fileUnderTailCheck struct {
	view   *meta.StateView
	inode  meta.Inode
	checks meta.PowerCutTailChecks
}

// proposePlanned proposes the ops that plan returns for a file, in order, and returns those that succeeded.
func (c *LostFileTailChecker) proposePlanned(
	ctx context.Context, ino meta.Ino, plan func(context.Context, fileUnderTailCheck) ([]meta.Op, error),
) (ops []meta.Op, err error) {
	var file fileUnderTailCheck
	file.view, err = c.View()
	if err != nil {
		return nil, err
	}

	file.inode, err = file.view.Stat(ino)
	if err == nil || errors.Is(err, fault.NotExist) {
		file.inode.Ino = ino
		file.checks, err = file.view.TailChecks(ino)
	}
	if err == nil {
		ops, err = plan(ctx, file)
	}
	file.view.Close()

	// A delegated file must be recalled before an op can change it.
	if err == nil && file.inode.DelegatedTo != 0 && slices.ContainsFunc(ops, changesFile) {
		err = c.Recall(ctx, file.inode.DelegatedTo, ino)
	}
	if err != nil {
		return nil, err
	}

	for i, op := range ops {
		if _, err := c.Propose(ctx, op); err != nil {
			return ops[:i], err
		}
	}
	return ops, nil
}

// firstReports returns the ops that start a tail check, or none if the file needs no check.
func (c *LostFileTailChecker) firstReports(ctx context.Context, f fileUnderTailCheck) ([]meta.Op, error) {
	check, err := f.view.NextTailCheck(f.inode, f.checks)
	if err != nil || !slices.Contains(check.Waiting, c.Self) {
		return nil, err
	}
	found, err := c.checkPieces(ctx, f, check)
	// Even if nothing is missing here, a check is needed when the writer is gone and other peers hold pieces. This
	// peer's sync would mark the commits durable, although an offline peer may have lost its pieces.
	if err != nil || (len(found.missing) == 0 && !(found.writerEnded && found.othersHoldPieces)) {
		return nil, err
	}
	if ops := c.reportOps(f, check, found); len(ops) > 0 {
		return ops, nil
	}
	return []meta.Op{c.emptyReport(f, check)}, nil
}

// nextOps returns the ops for the first of the file's checks that this peer can advance.
func (c *LostFileTailChecker) nextOps(ctx context.Context, f fileUnderTailCheck) ([]meta.Op, error) {
	for _, check := range f.checks {
		if check.CanTruncate(f.inode) {
			if ended, err := f.view.WriterEnded(check); err != nil || ended {
				return []meta.Op{meta.TruncateLostFileTail{Ino: f.inode.Ino}}, err
			}
		}
		if len(check.Waiting) == 0 { // all its peers were removed, so any report ends the check
			return []meta.Op{c.emptyReport(f, check)}, nil
		}
		if slices.Contains(check.Waiting, c.Self) {
			found, err := c.checkPieces(ctx, f, check)
			if ops := c.reportOps(f, check, found); err != nil || len(ops) > 0 {
				return ops, err
			}
		}
	}
	return nil, nil
}

func (c *LostFileTailChecker) emptyReport(
	f fileUnderTailCheck, check meta.PowerCutTailCheck,
) meta.ReportMissingFileTail {
	return meta.ReportMissingFileTail{Ino: f.inode.Ino, DataGen: check.DataGen, Peer: c.Self}
}

// missingTailPieces is the result of looking up a check's pieces in the local store.
type missingTailPieces struct {
	missing          []meta.InodeExtentPair
	lossIsCertain    bool // the missing pieces are not on an offline disk
	othersHoldPieces bool // some pieces are stored only on other peers
	hasMorePieces    bool // see meta.StateView.CheckedPieces
	writerEnded      bool
}

func (c *LostFileTailChecker) checkPieces(
	ctx context.Context, f fileUnderTailCheck, check meta.PowerCutTailCheck,
) (found missingTailPieces, _ error) {
	// A disk can go offline during the lookups, so check the disks before and after.
	wasReadable := c.AllDisksReadable()
	pieces, more, err := f.view.CheckedPieces(f.inode.Ino, check)
	if err != nil {
		return found, err
	}

	for _, piece := range pieces {
		found.othersHoldPieces = found.othersHoldPieces || !slices.Contains(piece.Extent.Holders(), c.Self)
		if lost, err := hasLost(ctx, f.view, c.Store, c.Self, piece.Extent); err != nil {
			return found, err
		} else if lost {
			found.missing = append(found.missing, piece)
		}
	}

	found.hasMorePieces = more
	found.lossIsCertain = len(found.missing) == 0 || (wasReadable && c.AllDisksReadable())
	found.writerEnded, err = f.view.WriterEnded(check)
	return found, err
}

// reportOps returns the ops that record the findings. It returns none while the loss is uncertain.
func (c *LostFileTailChecker) reportOps(
	f fileUnderTailCheck, check meta.PowerCutTailCheck, found missingTailPieces,
) (ops []meta.Op) {
	if !found.lossIsCertain {
		return nil
	}

	var holes extent.Map
	unreported := map[meta.Ino]extent.Map{}
	for _, piece := range found.missing {
		switch e := piece.Extent; {
		case len(e.Holders()) > 1 || piece.Ino.IsShadow() || (check.DataGen == f.inode.DataGen && e.Off < check.Lost):
			unreported[piece.Ino] = append(unreported[piece.Ino], e)
		case check.DataGen != f.inode.DataGen && found.writerEnded:
			holes = append(holes, e)
		}
	}

	op := c.emptyReport(f, check)
	op.Final = len(found.missing) == 0 && !found.hasMorePieces
	if op.Final {
		return []meta.Op{op}
	}

	for _, op.In = range slices.Sorted(maps.Keys(unreported)) {
		for part := range slices.Chunk(unreported[op.In], meta.ReportMax) {
			// A report that spans several ops is not final: an earlier op may make this peer the last holder, so it
			// must check again.
			op.Missing = part
			op.Final = len(part) == len(found.missing) && !found.hasMorePieces
			ops = append(ops, op)
		}
	}
	for part := range slices.Chunk(holes, meta.ReportMax) {
		ops = append(ops, meta.PunchLostFileTail{Ino: op.Ino, DataGen: op.DataGen, Peer: op.Peer, Missing: part})
	}
	return ops
}
