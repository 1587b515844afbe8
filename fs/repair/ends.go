package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// EndChecker does a peer's part in shortening the files whose unsynced ends a power cut has taken; see meta.EndCheck.
// All fields are required.
type EndChecker struct {
	Self    cluster.PeerID
	View    func() (*meta.Image, error)
	Store   Indexed
	Whole   func() bool // no disk is away or unreadable, so an extent that Store lacks will not come back
	Propose func(context.Context, meta.Op) (meta.Result, error)
	Recall  func(ctx context.Context, session uint64, ino meta.Ino) error
}

// Begin begins the checks after a start. It must succeed before the Verifier runs, and before this peer reports that it
// has synced anything. Afterwards the state no longer knows which bytes were unsynced.
func (c *EndChecker) Begin(ctx context.Context) error {
	_, err := c.each((*meta.Image).UnsyncedInos, func(ino meta.Ino) (bool, error) {
		return false, c.report(ctx, ino, false)
	})
	return err
}

// Continue answers the checks that wait for this peer, and shortens the files whose ends are lost. It returns those
// files, also after an error.
func (c *EndChecker) Continue(ctx context.Context) (shortened []meta.Ino, err error) {
	return c.each((*meta.Image).CheckedEnds, func(ino meta.Ino) (bool, error) {
		if err := c.report(ctx, ino, true); err != nil {
			return false, err
		}
		return c.cut(ctx, ino)
	})
}

// each returns the listed files for which fn returns true. It makes many calls at once, so that their ops share the
// syncs of the log.
func (c *EndChecker) each(
	list func(*meta.Image, meta.Ino, int) ([]meta.Ino, error), fn func(meta.Ino) (bool, error),
) (chosen []meta.Ino, failed error) {
	for after := meta.Ino(0); ; {
		v, err := c.View()
		if err != nil {
			return chosen, err
		}
		inos, err := list(v, after, verifyInos)
		if v.Close(); err != nil || len(inos) == 0 {
			return chosen, cmp.Or(err, failed)
		}
		yes, errs := make([]bool, len(inos)), make([]error, len(inos))
		EachCopy(len(inos), func(int) int64 { return 0 }, func(i int) { yes[i], errs[i] = fn(inos[i]) })
		for i, ino := range inos {
			if after, failed = ino, cmp.Or(failed, errs[i]); yes[i] {
				chosen = append(chosen, ino)
			}
		}
	}
}

// report proposes this peer's reports on a file. listed says that the state has a check of it.
func (c *EndChecker) report(ctx context.Context, ino meta.Ino, listed bool) error {
	ops, err := c.reports(ctx, ino, listed)
	for i := 0; i < len(ops) && err == nil; i++ {
		_, err = c.Propose(ctx, ops[i])
	}
	if errors.Is(err, fault.Conflict) && !listed {
		return nil // another peer has shortened the file, or a program writes to it and would make a check void
	}
	return err
}

func (c *EndChecker) reports(ctx context.Context, ino meta.Ino, listed bool) (ops []meta.ReportEnd, _ error) {
	v, err := c.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	st, check, open, err := endOf(v, ino)
	op := meta.ReportEnd{Ino: ino, DataGen: st.DataGen, Peer: c.Self}
	if listed && !open {
		return append(ops, op), err // drops the void check
	}
	if err != nil || !slices.Contains(check.Waiting, c.Self) {
		return nil, err
	}
	wasWhole := c.Whole()
	missing, others, err := c.lacks(ctx, v, st, check.From)
	if err != nil {
		return nil, err
	}
	if !open && len(missing) == 0 {
		// This peer's sync will make the commits stable, although an absent peer may have lost other pieces.
		if ended, err := v.WriterEnded(st); err != nil || !ended || !others {
			return nil, err
		}
	}
	if len(missing) > 0 && !(wasWhole && c.Whole()) {
		if open {
			return nil, nil
		}
		return append(ops, op), nil // the check waits for the disk
	}
	for !op.Final {
		n := min(len(missing), meta.ReportMax)
		op.Missing, op.Final, missing = missing[:n], n == len(missing), missing[n:]
		ops = append(ops, op)
	}
	return ops, nil
}

// endOf returns a file and its check. Both are zero if the file is gone.
func endOf(v *meta.Image, ino meta.Ino) (st meta.Inode, check meta.EndCheck, open bool, err error) {
	if st, err = v.Stat(ino); err == nil {
		check, open, err = v.EndCheck(st)
	} else if errors.Is(err, fault.NotExist) {
		err = nil
	}
	return st, check, open, err
}

// lacks returns the pieces from an offset on that this peer should have and does not. others says that there are pieces
// which only other peers hold.
func (c *EndChecker) lacks(
	ctx context.Context, v *meta.Image, st meta.Inode, from int64,
) (missing extent.Map, others bool, _ error) {
	m, err := v.Extents(st.Ino, from, st.Size-from)
	if err != nil {
		return nil, false, err
	}
	for _, e := range m {
		if e.Off < from || e.Inline != "" || e.Location.Striped() {
			continue
		}
		others = others || !slices.Contains(e.Holders(), c.Self)
		if lost, err := hasLost(ctx, v, c.Store, c.Self, e); err != nil {
			return nil, false, err
		} else if lost {
			missing = append(missing, e)
		}
	}
	return missing, others, nil
}

// cut shortens a file if its end is lost, and reports whether it did.
func (c *EndChecker) cut(ctx context.Context, ino meta.Ino) (due bool, _ error) {
	v, err := c.View()
	if err != nil {
		return false, err
	}
	st, check, open, err := endOf(v, ino)
	if err == nil && open && check.Lost < st.Size {
		due, err = v.WriterEnded(st)
	}
	if v.Close(); due && st.DelegatedTo != 0 {
		err = c.Recall(ctx, st.DelegatedTo, ino)
	}
	if due && err == nil {
		_, err = c.Propose(ctx, meta.CutEnd{Ino: ino})
	}
	return due && err == nil, err
}
