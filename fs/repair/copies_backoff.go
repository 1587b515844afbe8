package repair

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

const (
	fullPauseRatio = 50 // the pause after a walk that found no room, as a multiple of its duration
	fullPauseMax   = 6 * time.Hour
)

// noRoomBackoff is the result of a walk that made no copy, because all peers that could take one were full.
type noSpaceBackoff struct {
	freeBytes int64 // see roomForCopies
	retryAt   time.Time
}

// restoreUnlessFull is restoreCopies, but repeats a useless walk only seldom, or when there is more room. A walk over 8
// TB takes minutes, and a home may wait days for its new disk.
func (j *Jobs) restoreUnlessFull(ctx context.Context) (restored, remaining int, err error) {
	began := time.Now()
	free, freeErr := j.repairer.freeSpaceForCopies()
	if freeErr == nil && free <= j.noSpace.freeBytes && began.Before(j.noSpace.retryAt) {
		return 0, 0, nil
	}
	restored, remaining, err = j.restoreCopies(ctx)
	j.noSpace = noSpaceBackoff{}

	// The walk was useless if it made no copy, and no peer has room for a full extent.
	if restored == 0 && cmp.Or(freeErr, err) == nil && free < blockstore.MaxBlocks*blockstore.Size {
		j.noSpace = noSpaceBackoff{free, time.Now().Add(min(fullPauseRatio*time.Since(began), fullPauseMax))}
	}
	return restored, remaining, err
}

// roomForCopies returns the most room that a present peer has for any of the missing copies. It reads only the
// histogram.
func (rp *Repairer) freeSpaceForCopies() (largest int64, err error) {
	v, err := rp.opts.View()
	if err != nil {
		return 0, err
	}
	defer v.Close()
	members := rp.opts.Members()
	f, err := v.NewFreeingForecast(nil)
	if err = cmp.Or(err, f.CountMissing(placement.RedundancyCheckerFor(members))); err != nil {
		return 0, err
	}
	for _, m := range f.Missing {
		for _, p := range rp.targetMembers(&CopyPlan{hasDeadHolder: anyDead(&members, m.From)}).Peers {
			if p.Available() && slices.Contains(m.To, p.ID) {
				largest = max(largest, placement.Room(&p))
			}
		}
	}
	return largest, nil
}

// anyDead reports whether one of the peers stores data, and is away beyond its grace time.
func anyDead(members *cluster.View, peers []cluster.PeerID) bool {
	return slices.ContainsFunc(peers, func(id cluster.PeerID) bool {
		m := members.Find(id)
		return m != nil && m.State == cluster.Dead && !m.NoStore
	})
}
