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

// LostFileTailChecker does a peer's part in mending the files whose unsynced ends a power cut has taken; see
// meta.PowerCutTailCheck. All fields are required.
type LostFileTailChecker struct {
	Self             cluster.PeerID
	View             func() (*meta.StateView, error)
	Store            IndexedStore
	AllDisksReadable func() bool // no disk is away or unreadable, so an extent that Store lacks will not come back
	Propose          func(context.Context, meta.Op) (meta.Result, error)
	Recall           func(ctx context.Context, session uint64, ino meta.Ino) error
}

// BeginChecks begins the checks after a start. It must succeed before the StartupVerifier runs, and before this peer
// reports that it has synced anything. Afterwards the state no longer knows which bytes were unsynced.
func (c *LostFileTailChecker) BeginChecks(ctx context.Context) error {
	_, err := c.filterFiles((*meta.StateView).UnsyncedInos, func(ino meta.Ino) (bool, error) {
		_, err := c.proposePlanned(ctx, ino, c.firstReports)
		if errors.Is(err, fault.Conflict) {
			err = nil // another peer has begun the check, or a program is writing to the file
		}
		return false, err
	})
	return err
}

// endSteps is the number of steps that a check usually needs at most: to report, to cut, to report the pieces that the
// cut has moved to a shadow, and to finish.
const tailCheckStepsMax = 4

// ContinueChecks answers the checks that wait for this peer, and removes lost pieces from their files. It returns those
// files, also after an error.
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

// filterFiles returns the listed files for which fn returns true. It makes many calls at once, so that their ops share
// the syncs of the log.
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

// fileUnderTailCheck is a file in one view. If the file is gone, inode has only its number.
type fileUnderTailCheck struct {
	view   *meta.StateView
	inode  meta.Inode
	checks meta.PowerCutTailChecks
}

// proposePlanned proposes the ops that plan returns for a file, and returns those that have succeeded.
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

	// The mount that holds the delegation must give it up before an op may change the file.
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

// firstReports returns the ops that begin a check, if the file needs one.
func (c *LostFileTailChecker) firstReports(ctx context.Context, f fileUnderTailCheck) ([]meta.Op, error) {
	check, err := f.view.NextTailCheck(f.inode, f.checks)
	if err != nil || !slices.Contains(check.Waiting, c.Self) {
		return nil, err
	}
	found, err := c.checkPieces(ctx, f, check)
	// With others, this peer's sync will make the commits stable, although an absent peer may have lost its pieces.
	if err != nil || (len(found.missing) == 0 && !(found.writerEnded && found.othersHoldPieces)) {
		return nil, err
	}
	if ops := c.reportOps(f, check, found); len(ops) > 0 {
		return ops, nil
	}
	return []meta.Op{c.emptyReport(f, check)}, nil
}

// nextOps returns the ops of the first check that this peer can advance.
func (c *LostFileTailChecker) nextOps(ctx context.Context, f fileUnderTailCheck) ([]meta.Op, error) {
	for _, check := range f.checks {
		if check.CanTruncate(f.inode) {
			if ended, err := f.view.WriterEnded(check); err != nil || ended {
				return []meta.Op{meta.TruncateLostFileTail{Ino: f.inode.Ino}}, err
			}
		}
		if len(check.Waiting) == 0 { // its peers were removed, and any report drops it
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

// missingTailPieces are the result of looking for the pieces of a check in this peer's store.
type missingTailPieces struct {
	missing          []meta.InodeExtentPair
	lossIsCertain    bool // the missing pieces will not come back with a disk
	othersHoldPieces bool // there are pieces that only other peers hold
	hasMorePieces    bool // see meta.StateView.CheckedPieces
	writerEnded      bool
}

func (c *LostFileTailChecker) checkPieces(
	ctx context.Context, f fileUnderTailCheck, check meta.PowerCutTailCheck,
) (found missingTailPieces, _ error) {
	// A disk may leave during the look-ups, so Whole is asked before and after them.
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

// reportOps returns the ops that tell the state of the findings. It returns none while the check has to wait.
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
			// After several ops the peer looks again, because it may have become the last holder in an earlier one.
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
