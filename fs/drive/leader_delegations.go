package drive

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

// A mount without a lease answers nothing, but it may have answered closes that are not in the log yet. Only its
// delegations keep other mounts from reading these files as empty. A lease ends in any pause, so they outlast it.
const (
	silentGrace = 2 * time.Second // by this time if the mount is silent
	aliveGrace  = 5 * time.Second // and by this time if it reports, but asks for no lease or is refused
)

// leaseLapse is the leader's memory of a session that has delegations and no lease.
type leaseLapse struct{ began, silentSince time.Time }

// EndDelegations ends the delegations of mounts that stay without a lease.
func (l *LeaderDuties) EndDelegations(ctx context.Context, repairer *repair.Repairer) {
	expired, files, err := l.expiredDelegations()
	for _, op := range files {
		if err == nil {
			_, err = l.Store.ApplyUnreleased(ctx, op)
		}
	}
	if err == nil {
		err = repairer.EndDelegations(ctx, expired)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, statelog.ErrFetching) {
		l.Log.Warn("cannot end the delegations of lost mounts", "err", err)
	}
}

// expiredDelegations returns the sessions whose delegations must end: those whose grace is over, and ended sessions
// that had too many delegations for one entry. It also returns the ops for the files that need no grace.
func (l *LeaderDuties) expiredDelegations() (expired []uint64, files []meta.EndDelegation, err error) {
	// Both are read from one state, so a session that is missing in it has no valid delegation.
	r, at := l.Store.Machine.At(0)
	v := meta.NewView(r, at)
	defer v.Close()
	if at == 0 {
		return nil, nil, statelog.ErrFetching
	}

	sessions, err := state.NewView(r).Sessions()
	if err != nil {
		return nil, nil, err
	}
	holders, err := v.DelegationHolders()
	if err != nil {
		return nil, nil, err
	}
	// A resting mount may wake at any time, and keeps the delegations that it gets then.
	leaselessHolders := slices.DeleteFunc(l.leaselessSessions(sessions), func(id uint64) bool {
		return !slices.Contains(holders, id)
	})
	begun, expired := l.trackLeaseLapses(leaselessHolders)
	for _, id := range begun {
		inos, err := v.DelegatedUntilClose(id, meta.ListMax)
		if err != nil {
			return nil, nil, err
		}
		if len(inos) > 0 {
			files = append(files, meta.EndDelegation{Session: id, Inos: inos})
		}
	}

	for _, id := range holders {
		if !slices.ContainsFunc(sessions, func(s state.Session) bool { return s.ID == id }) {
			expired = append(expired, id)
		}
	}
	return expired, files, nil
}

// trackLeaseLapses takes the sessions without a lease. It returns those whose grace begins, and those whose grace is
// over.
func (l *LeaderDuties) trackLeaseLapses(lost []uint64) (begun, expired []uint64) {
	now := time.Now()
	silentLimit := l.Stretch(silentGrace)
	aliveLimit := l.Stretch(aliveGrace)
	l.mu.Lock()
	defer l.mu.Unlock()

	// The map is built anew, so a session that has its lease again gets a new grace next time.
	lapses := map[uint64]leaseLapse{}
	for _, id := range lost {
		lapse, known := l.leaseLapses[id]
		if !known {
			lapse.began = now
			begun = append(begun, id)
		}
		if !known || l.reportedAt[id].After(lapse.silentSince) {
			lapse.silentSince = now
		}
		lapses[id] = lapse
		if now.Sub(lapse.silentSince) >= silentLimit || now.Sub(lapse.began) >= aliveLimit {
			expired = append(expired, id)
		}
	}
	l.leaseLapses = lapses
	return begun, expired
}
