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
	fullPauseRatio = 50 // backoff after a scan that found no free space, as a multiple of its duration
	fullPauseMax   = 6 * time.Hour
)

// noSpaceBackoff records a repair scan that copied nothing because all candidate peers were full.
type noSpaceBackoff struct {
	freeBytes int64 // result of freeSpaceForCopies before the scan
	retryAt   time.Time
}

// restoreUnlessFull calls restoreCopies, but backs off while all peers are full, until free space grows. Scanning 8 TB
// takes minutes, and a replacement disk may take days to arrive.
func (j *Jobs) restoreUnlessFull(ctx context.Context) (restored, remaining int, err error) {
	began := time.Now()
	free, freeErr := j.repairer.freeSpaceForCopies()
	if freeErr == nil && free <= j.noSpace.freeBytes && began.Before(j.noSpace.retryAt) {
		return 0, 0, nil
	}
	restored, remaining, err = j.restoreCopies(ctx)
	j.noSpace = noSpaceBackoff{}

	// Back off if nothing was copied and no peer has space for a full-size extent.
	if restored == 0 && cmp.Or(freeErr, err) == nil && free < blockstore.MaxBlocks*blockstore.Size {
		j.noSpace = noSpaceBackoff{free, time.Now().Add(min(fullPauseRatio*time.Since(began), fullPauseMax))}
	}
	return restored, remaining, err
}

// freeSpaceForCopies returns the largest free space, in bytes, among the available peers that could receive a missing
// replica. It reads only the redundancy histogram, not the maps.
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

// anyDead reports whether any of the peers is a storage peer that has been offline beyond its grace period.
func anyDead(members *cluster.View, peers []cluster.PeerID) bool {
	return slices.ContainsFunc(peers, func(id cluster.PeerID) bool {
		m := members.Find(id)
		return m != nil && m.State == cluster.Dead && !m.NoStore
	})
}
