package repair

import (
	"context"
	"errors"
	"sync"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

// PeerSyncWatermarks is a peer's latest progress report to the current leader.
type PeerSyncWatermarks struct {
	Peer        cluster.PeerID
	Session     uint64
	Acked       uint64     // its kernel has acknowledged all changes up to this index
	Synced      uint64     // its store has synced the extents of all commits up to this index
	Deleted     uint64     // its store has deleted all blocks freed up to this index
	OpenOrphans []meta.Ino // unlinked files that are open on its mount
	NoMount     bool       // it has no mount, so it never has a file open
}

// Settle marks commits as durable up to the indexes that the peers have synced, and drops the records of freed blocks
// that they have deleted. It does not wait for the peers in absent.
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

	// Skip an op that would change nothing. Its log entry would give every peer a new index to sync and report, which
	// would trigger the next such op.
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

// proposeAllUntilDone runs proposeUntilDone for all ops concurrently. That keeps the log busy for less time, which
// matters because outstanding entries delay application writes.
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

const roundsMax = 64 // maximum repetitions of one op per pass

// proposeUntilDone repeats an incremental op until it reports no more work, at most roundsMax times. The next pass
// picks up any remainder.
func (rp *Repairer) proposeUntilDone(ctx context.Context, op meta.Op) error {
	for range roundsMax {
		r, err := rp.opts.Propose(ctx, op)
		if err != nil || !r.More {
			return err
		}
	}
	return nil
}
