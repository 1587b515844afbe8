package repair

import (
	"context"
	"errors"
	"slices"
	"sync"

	"dfs/cluster"
	"dfs/fs/meta"
)

// PeerReport is the latest report of a peer to the leader of this term.
type PeerReport struct {
	Peer    cluster.PeerID
	Session uint64
	Acked   uint64     // its kernel has acknowledged all changes up to this index
	Synced  uint64     // its store has synced the extents of all commits up to this index
	Dropped uint64     // its store has deleted everything freed up to this index
	Held    []meta.Ino // orphans that its programs have open
}

// Settle proposes that commits are stable, as far as the peers have synced them, and removes the records of freed
// blocks that they have deleted. It does not wait for peers in absent.
func (k *Keeper) Settle(ctx context.Context, words []PeerReport, absent []cluster.PeerID) error {
	v, err := k.o.View()
	if err != nil {
		return err
	}
	defer v.Close()
	op := meta.Stable{Absent: absent}
	for _, w := range words {
		op.Marks = append(op.Marks, meta.Mark{Peer: w.Peer, Index: w.Synced})
	}
	// An op that settles nothing is still a log entry. After it every peer would have something to sync and to report
	// again.
	var ops []meta.Op
	if ripe, err := v.Settles(op); err != nil {
		return err
	} else if ripe {
		ops = append(ops, op)
	}
	for _, w := range words {
		freed, err := v.FreedFor(w.Peer, 0, 1)
		if err != nil {
			return err
		}
		if len(freed) > 0 && freed[0].Index <= w.Dropped {
			ops = append(ops, meta.Confirm{Peer: w.Peer, Index: w.Dropped})
		}
	}
	return k.repeatAll(ctx, ops)
}

// repeatAll calls repeat for all ops at once, because a change of a program takes longer while earlier entries are on
// their way.
func (k *Keeper) repeatAll(ctx context.Context, ops []meta.Op) error {
	errs := make([]error, len(ops))
	var all sync.WaitGroup
	for i, op := range ops {
		all.Go(func() { errs[i] = k.repeat(ctx, op) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// ReapOrphans deletes orphans (files without a name) that no mount has open, and trims truncated files. sessions are
// those of all peers that may have files open. A mount may have opened a file just before its last name was removed,
// and not have reported that yet. So one pass only notes an orphan. A later pass deletes it, once every session has
// sent a report that is newer than the state in which the orphan was noted, and no report lists the file as open.
func (k *Keeper) ReapOrphans(ctx context.Context, words []PeerReport, sessions []uint64) error {
	v, err := k.o.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if held, all := holders(words, sessions, k.orphansAt); all && len(k.orphans) > 0 {
		free := slices.DeleteFunc(k.orphans, func(ino meta.Ino) bool { return held[ino] })
		k.orphans = nil
		if len(free) > 0 {
			if err := k.repeat(ctx, meta.Reap{Inos: free}); err != nil {
				return err
			}
		}
	}
	if len(k.orphans) == 0 {
		if k.orphans, err = k.nextOrphans(v); err != nil {
			return err
		}
		k.orphansAt = v.Index()
	}
	pending, err := v.TrimPending(0, listMax)
	for _, ino := range pending {
		if err == nil {
			err = k.repeat(ctx, meta.Trim{Ino: ino})
		}
	}
	return err
}

const listMax = 512 // inodes per pass

// nextOrphans returns the next orphans to check. It continues after the last one and then starts again, so that open
// orphans do not block the others.
func (k *Keeper) nextOrphans(v *meta.Image) ([]meta.Ino, error) {
	list, err := v.Orphans(k.lastOrphan, listMax)
	if err != nil || len(list) == 0 {
		k.lastOrphan = 0
		return nil, err
	}
	k.lastOrphan = list[len(list)-1]
	// The mount that has just created a nameless file reports whether it has the file open only after the end of its
	// delegation. Earlier reports do not count.
	return slices.DeleteFunc(list, func(ino meta.Ino) bool {
		st, err := v.Stat(ino)
		return err == nil && st.NewNameless()
	}), nil
}

// holders returns the orphans that sessions have open, and whether all sessions have reported after index.
func holders(words []PeerReport, sessions []uint64, index uint64) (held map[meta.Ino]bool, all bool) {
	held = map[meta.Ino]bool{}
	for _, s := range sessions {
		i := slices.IndexFunc(words, func(w PeerReport) bool { return w.Session == s })
		if i < 0 || words[i].Acked < index {
			return nil, false
		}
		for _, ino := range words[i].Held {
			held[ino] = true
		}
	}
	return held, true
}

// EndDelegations ends the delegations of sessions whose mounts are gone, so that nobody waits for them.
func (k *Keeper) EndDelegations(ctx context.Context, sessions []uint64) error {
	v, err := k.o.View()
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
			if err := k.repeat(ctx, meta.EndDelegation{Session: s}); err != nil {
				return err
			}
		}
	}
	return nil
}

// EndLocks removes the remaining locks of ended sessions. The end of a session itself removes only a bounded number.
func (k *Keeper) EndLocks(ctx context.Context, sessions []uint64) error {
	for _, s := range sessions {
		if err := k.repeat(ctx, meta.EndLocks{Session: s}); err != nil {
			return err
		}
	}
	return nil
}

const roundsMax = 64 // repetitions of one op in one pass

// repeat proposes a bounded op until it has no work left, or up to roundsMax times. The next pass continues.
func (k *Keeper) repeat(ctx context.Context, op meta.Op) error {
	for range roundsMax {
		r, err := k.o.Propose(ctx, op)
		if err != nil || !r.More {
			return err
		}
	}
	return nil
}
