package drive

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"dfs/cluster/lease"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/fs/drive/message"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

const (
	SessionExpiry   = 10 * time.Minute // a session ends after this time of silence
	lockExpiry      = 30 * time.Second // a silent session that has locks, or waits for some, ends earlier
	contendedExpiry = 5 * time.Second  // and still earlier if others wait for its locks and its mount has no lease
	// After settling commits, the leader pauses for settlePauseFactor times as long, up to settlePauseMax. Over long
	// distances the op delays the changes of programs, and on a hard disk it interrupts their streams.
	settlePauseFactor = 20
	settlePauseMax    = 2 * time.Second
)

// LeaderDuties is the leader's work for all mounts. It settles commits, and ends the sessions, delegations and locks of
// mounts that are gone.
type LeaderDuties struct {
	Log           *slog.Logger
	Store         *MetaStore
	Roster        *roster.Roster
	SessionExpiry time.Duration                     // a session ends after this time of silence
	Stretch       func(time.Duration) time.Duration // lengthens the shorter times on slow machines and links

	nextSettle time.Time // used only by RunRound: before that, commits are not settled again

	mu          sync.Mutex
	peerReports map[cluster.PeerID]repair.PeerSyncWatermarks // reports of the peers in this term
	reportedAt  map[uint64]time.Time                         // see lastReport
	leaseLapses map[uint64]leaseLapse                        // of the sessions that have delegations and no lease
}

// NewTerm forgets all reports. It is called when this peer becomes the leader or stops leading.
func (l *LeaderDuties) NewTerm() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peerReports = map[cluster.PeerID]repair.PeerSyncWatermarks{}
	l.reportedAt = map[uint64]time.Time{}
	l.leaseLapses = nil
}

// HandleReport processes a peer's report on the leader.
func (l *LeaderDuties) HandleReport(from cluster.PeerID, report message.PeerReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reportedAt[report.Session] = time.Now()
	session := report.Session
	if report.Many {
		session = 0 // then no deleted file is removed, because the list of this session is missing
	}
	l.peerReports[from] = repair.PeerSyncWatermarks{
		Peer:        from,
		Session:     session,
		Acked:       report.Acked,
		Synced:      report.Synced,
		Deleted:     report.Confirmed,
		OpenOrphans: slices.Clone(report.Held),
		NoMount:     !report.Mounted,
	}
}

// RunRound does the short tasks once, and passes their errors to warn.
func (l *LeaderDuties) RunRound(ctx context.Context, repairer *repair.Repairer, warn func(what string, err error)) {
	reports := l.AllReports()
	view := l.Roster.View()
	var absent []cluster.PeerID
	for _, p := range view.Peers {
		if p.Seen == cluster.Dead {
			absent = append(absent, p.ID)
		}
	}

	if began := time.Now(); began.After(l.nextSettle) {
		warn("commits are not settled", repairer.Settle(ctx, reports, absent))
		l.nextSettle = time.Now().Add(min(settlePauseFactor*time.Since(began), settlePauseMax))
	}

	sessions, err := l.Store.Sessions()
	warn("cannot read the sessions", err)
	l.EndDelegations(ctx, repairer)

	lockers, ended, err := l.lockingSessions()
	warn("locks cannot be read", err)
	warn("sessions are not ended", l.expireSessions(ctx, sessions, lockers))
	warn("locks of ended sessions are not freed", repairer.EndLocks(ctx, ended))
}

// Unseen implements repair.ClusterHooks.FirstUnseen.
func (l *LeaderDuties) Unseen() map[cluster.PeerID]uint64 {
	unseen := map[cluster.PeerID]uint64{}
	for id, m := range l.Store.Group.Status().Match {
		if !m.Idle { // an idle mount reports like any other
			unseen[id] = m.Unseen
		}
	}
	return unseen
}

// ResetSilence starts to measure each session's silence again.
func (l *LeaderDuties) ResetSilence() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.reportedAt)
	l.leaseLapses = nil
}

// leaselessSessions returns the sessions whose leases have certainly ended, so that their mounts answer nothing any
// more.
func (l *LeaderDuties) leaselessSessions(sessions []state.Session) (ids []uint64) {
	st := l.Store.Group.Status()
	if !st.HoldersKnown {
		return nil
	}
	for _, s := range sessions {
		if !slices.Contains(st.Holders, s.Peer) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// lockingSessions returns the sessions that have locks or wait for some. It also returns those of them that have ended,
// and that had too many locks for one entry.
func (l *LeaderDuties) lockingSessions() (lockers, ended []uint64, err error) {
	r, at := l.Store.Machine.At(0) // both are read from one state, so a session that is missing in it never comes back
	v := meta.NewView(r, at)
	defer v.Close()
	if at == 0 {
		return nil, nil, nil // the state is being fetched
	}

	sessions, err := state.NewView(r).Sessions()
	if err != nil {
		return nil, nil, err
	}

	lockers, err = v.Lockers()
	for _, id := range lockers {
		if !slices.ContainsFunc(sessions, func(s state.Session) bool { return s.ID == id }) {
			ended = append(ended, id)
		}
	}
	return lockers, ended, err
}

// expireSessions ends sessions that have been silent for long: earlier if they have or await locks, and earliest if
// others wait for their locks.
func (l *LeaderDuties) expireSessions(ctx context.Context, sessions []state.Session, lockers []uint64) error {
	leaseless := l.leaselessSessions(sessions)
	for _, s := range sessions {
		timeout := l.SessionExpiry
		if slices.Contains(lockers, s.ID) {
			timeout = min(timeout, l.Stretch(lockExpiry))
		}

		silence := time.Since(l.lastReport(s.ID))
		expired := silence >= timeout
		if !expired && silence >= l.Stretch(contendedExpiry) && slices.Contains(leaseless, s.ID) {
			var err error
			if expired, err = l.hasLiveWaiter(s.ID, leaseless); err != nil {
				return err
			}
		}
		if !expired {
			continue
		}

		if _, err := l.Store.Propose(ctx, state.EndSession{Session: s.ID, Silent: true}); err != nil {
			return err
		}
	}
	return nil
}

// hasLiveWaiter reports whether a live session waits for a lock of this one.
func (l *LeaderDuties) hasLiveWaiter(session uint64, leaseless []uint64) (bool, error) {
	v := l.Store.FullView(0)
	defer v.Close()
	waiters, err := v.WaitersFor(session)
	return slices.ContainsFunc(waiters, func(w uint64) bool { return !slices.Contains(leaseless, w) }), err
}

// lastReport returns the time of a session's last report. The silence of a session that has not reported counts from
// the first call, because a new session can take locks before its first report.
func (l *LeaderDuties) lastReport(session uint64) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.reportedAt[session]; !ok {
		l.reportedAt[session] = time.Now()
	}
	return l.reportedAt[session]
}

// ReportsOnOpenFiles is AllReports for the deletion of files without a name. The last report of a member that stores
// nothing and is away counts as current. So only the files that it lists wait for that member. On standby, its
// silence may have begun lease.StandbyReportInterval before its absence.
func (l *LeaderDuties) ReportsOnOpenFiles() []repair.PeerSyncWatermarks {
	members := l.Roster.View()
	return excuseStorelessPeers(l.AllReports(), &members, func(session uint64) bool {
		return time.Since(l.lastReport(session)) >= l.Stretch(lockExpiry)+lease.StandbyReportInterval
	})
}

func excuseStorelessPeers(
	reports []repair.PeerSyncWatermarks, members *cluster.View, silentForLong func(session uint64) bool,
) []repair.PeerSyncWatermarks {
	for i, r := range reports {
		if p := members.Find(r.Peer); p != nil && p.NoStore && p.Seen == cluster.Dead && silentForLong(r.Session) {
			reports[i].Acked = math.MaxUint64
		}
	}
	return reports
}

// AllReports returns the newest report of each peer in this term.
func (l *LeaderDuties) AllReports() []repair.PeerSyncWatermarks {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := slices.Collect(maps.Values(l.peerReports))
	slices.SortFunc(out, func(a, b repair.PeerSyncWatermarks) int { return a.Peer.Compare(b.Peer) })
	return out
}
