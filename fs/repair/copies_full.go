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
	fullRest    = 50 // the pause after a walk that found no room, as a multiple of its duration
	fullRestMax = 6 * time.Hour
)

// noRoomBackoff is the result of a walk that made no copy, because all peers that could take one were full.
type noRoomBackoff struct {
	room  int64 // see roomForCopies
	until time.Time
}

// restoreUnlessFull is raise, but repeats a useless walk only seldom, or when there is more room. A walk over 8 TB
// takes minutes, and a home may wait days for its new disk.
func (j *Jobs) restoreUnlessFull(ctx context.Context) (raised, left int, err error) {
	began := time.Now()
	room, roomErr := j.rp.roomForCopies()
	if roomErr == nil && room <= j.full.room && began.Before(j.full.until) {
		return 0, 0, nil
	}
	raised, left, err = j.restoreCopies(ctx)
	j.full = (noRoomBackoff{})
	if raised == 0 && cmp.Or(roomErr, err) == nil && room < blockstore.MaxBlocks*blockstore.Size {
		j.full = noRoomBackoff{room, time.Now().Add(min(fullRest*time.Since(began), fullRestMax))}
	}
	return raised, left, err
}

// roomForCopies returns the most room that a present peer has for any of the missing copies. It reads only the
// histogram.
func (rp *Repairer) roomForCopies() (most int64, err error) {
	v, err := rp.o.View()
	if err != nil {
		return 0, err
	}
	defer v.Close()
	members := rp.o.Members()
	f, err := v.NewFreeingForecast(nil)
	if err = cmp.Or(err, f.CountMissing(placement.JudgeOf(members))); err != nil {
		return 0, err
	}
	for _, m := range f.Missing {
		for _, p := range rp.targetMembers(&CopyPlan{around: anyDead(&members, m.From)}).Peers {
			if p.Available() && slices.Contains(m.To, p.ID) {
				most = max(most, placement.Room(&p))
			}
		}
	}
	return most, nil
}

// anyDead reports whether one of the peers stores data, and is away beyond its grace time.
func anyDead(members *cluster.View, peers []cluster.PeerID) bool {
	return slices.ContainsFunc(peers, func(id cluster.PeerID) bool {
		m := members.Find(id)
		return m != nil && m.State == cluster.Dead && !m.NoStore
	})
}
