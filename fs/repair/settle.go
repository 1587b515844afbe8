package repair

import (
	"context"
	"errors"
	"sync"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

// PeerSyncWatermarks is the latest report of a peer to the leader of this term.
type PeerSyncWatermarks struct {
	Peer        cluster.PeerID
	Session     uint64
	Acked       uint64     // its kernel has acknowledged all changes up to this index
	Synced      uint64     // its store has synced the extents of all commits up to this index
	Deleted     uint64     // its store has deleted everything freed up to this index
	OpenOrphans []meta.Ino // orphans that its programs have open
	NoMount     bool       // it has no mount, so it never has a file open
}

// Settle proposes that commits are stable, as far as the peers have synced them, and removes the records of freed
// blocks that they have deleted. It does not wait for peers in absent.
func (rp *Repairer) Settle(ctx context.Context, reports []PeerSyncWatermarks, absent []cluster.PeerID) error {
	v, err := rp.opts.View()
	if err != nil {
		return err
	}
	defer v.Close()

	op := meta.MarkCommitsDurable{Absent: absent}
	for _, report := range reports {
		op.Marks = append(op.Marks, meta.PeerSyncedIndex{Peer: report.Peer, Index: report.Synced})
	}

	// An op that settles nothing is still a log entry. After it every peer would have something to sync and to report
	// again.
	var ops []meta.Op
	if settles, err := v.WouldSettle(op); err != nil {
		return err
	} else if settles {
		ops = append(ops, op)
	}

	for _, report := range reports {
		freed, err := v.FreedFor(report.Peer, 0, 1)
		if err != nil {
			return err
		}
		if len(freed) > 0 && freed[0].Index <= report.Deleted {
			ops = append(ops, meta.ConfirmFreed{Peer: report.Peer, Index: report.Deleted})
		}
	}

	return rp.proposeAllUntilDone(ctx, ops)
}

// proposeAllUntilDone calls proposeUntilDone for all ops at once, because a change of a program takes longer while
// earlier entries are on their way.
func (rp *Repairer) proposeAllUntilDone(ctx context.Context, ops []meta.Op) error {
	errs := make([]error, len(ops))
	var wg sync.WaitGroup
	for i, op := range ops {
		wg.Go(func() { errs[i] = rp.proposeUntilDone(ctx, op) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// EndDelegations ends the delegations of sessions whose mounts are gone, so that nobody waits for them.
func (rp *Repairer) EndDelegations(ctx context.Context, sessions []uint64) error {
	v, err := rp.opts.View()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, s := range sessions {
		delegated, err := v.DelegatedTo(s, 0, 1)
		if err != nil {
			return err
		}
		if len(delegated) > 0 {
			if err := rp.proposeUntilDone(ctx, meta.EndDelegation{Session: s}); err != nil {
				return err
			}
		}
	}
	return nil
}

// EndLocks removes the remaining locks of ended sessions. The end of a session itself removes only a bounded number.
func (rp *Repairer) EndLocks(ctx context.Context, sessions []uint64) error {
	for _, s := range sessions {
		if err := rp.proposeUntilDone(ctx, meta.ReleaseEndedSessionLocks{Session: s}); err != nil {
			return err
		}
	}
	return nil
}

const roundsMax = 64 // repetitions of one op in one pass

// proposeUntilDone proposes a bounded op until it has no work left, or up to roundsMax times. The next pass continues.
func (rp *Repairer) proposeUntilDone(ctx context.Context, op meta.Op) error {
	for range roundsMax {
		r, err := rp.opts.Propose(ctx, op)
		if err != nil || !r.More {
			return err
		}
	}
	return nil
}
