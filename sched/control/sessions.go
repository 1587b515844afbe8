package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/clock"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

const (
	sessionTTL          = 15 * time.Second // how long a session lasts after its last renewal
	renewInterval       = sessionTTL / 5
	processPollInterval = 500 * time.Millisecond // interval of checks for processes that have ended
	renewBatchMax       = 500                    // sessions in one op
)

// Hold says how long a permit, message or claim is held: while the local process PID lives, or for the time TTL.
type Hold struct {
	PID   int           `json:"pid,omitempty"`
	TTL   time.Duration `json:"ttl_ns,omitempty"`
	Owner string        `json:"owner,omitempty"` // in the wait-for graph; default: PEER/PID

	session uint64 // if not 0, use this open session and ignore the other fields
}

// sessionRenewer opens sessions, renews those of living local processes, and closes those of processes that have ended.
type sessionRenewer struct {
	log          stateClient
	startStamp   func(pid int) string // the start time of a process
	sessionAdded chan struct{}        // capacity 1: there is a new session to renew
	inHandover   atomic.Bool          // see Service.BeginHandover

	mu             sync.Mutex
	sessionsByHome map[string]uint64   // session by the home of its process
	extraSessions  map[uint64]struct{} // further sessions that are renewed
}

func newSessionRenewer(log stateClient) *sessionRenewer {
	return &sessionRenewer{
		log:            log,
		startStamp:     processStartStamp,
		sessionAdded:   make(chan struct{}, 1),
		sessionsByHome: map[string]uint64{},
		extraSessions:  map[uint64]struct{}{},
	}
}

// startRenewing renews a session until stopRenewing is called for it.
func (s *sessionRenewer) startRenewing(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.extraSessions[id] = struct{}{}
	clock.Wake(s.sessionAdded)
}

// stopRenewing undoes startRenewing. The session then expires after its TTL.
func (s *sessionRenewer) stopRenewing(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.extraSessions, id)
}

// forget stops renewing the session of a process. The caller is about to close that session.
func (s *sessionRenewer) forget(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.sessionsByHome, func(_ string, sessionID uint64) bool { return sessionID == id })
}

// sessionOfHome returns the open session of a home, 0 if there is none.
func (s *sessionRenewer) sessionOfHome(home string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sessionsByHome[home]
}

// isRenewed reports whether a session is renewed.
func (s *sessionRenewer) isRenewed(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, found := s.extraSessions[id]; found {
		return true
	}
	for _, sessionID := range s.sessionsByHome {
		if sessionID == id {
			return true
		}
	}
	return false
}

// processName names a process that has no name of its own.
func processName(peer string, pid int) string { return fmt.Sprintf("%s/%d", peer, pid) }

// sessionHome identifies a process of this machine and the owner that it acts for. It contains the start time, because
// pids are used again. Homes are stored with the sessions, so that a restarted sidecar finds the processes to watch.
func sessionHome(peer string, pid int, owner string) string {
	return fmt.Sprintf("%s %d %s %s", peer, pid, processStartStamp(pid), owner)
}

// checkHome reports whether home belongs to peer, and whether its process lives.
func checkHome(home, peer string) (isLocal, alive bool) {
	pid, start, isLocal := parseHome(home, peer)
	return isLocal, isLocal && processStartStamp(pid) == start
}

// parseHome returns the number and the start time of the process in a home, if it belongs to peer.
func parseHome(home, peer string) (pid int, start string, isLocal bool) {
	rest, isLocal := strings.CutPrefix(home, peer+" ")
	if !isLocal {
		return 0, "", false
	}
	n, _ := fmt.Sscan(rest, &pid, &start)
	return pid, start, n == 2
}

// sessionFor returns a session for hold. If hold names a process, the session is reused and is renewed while the
// process lives; renewed is then true. If hold has only a TTL, the session is new and is never renewed.
func (s *sessionRenewer) sessionFor(ctx context.Context, hold Hold) (id uint64, renewed bool, err error) {
	if hold.session != 0 {
		return hold.session, true, nil
	}
	if hold.PID == 0 {
		ttl := cmp.Or(hold.TTL, sessionTTL)
		res, err := s.log.Propose(ctx, &plane.Open{TTL: int64(ttl), Owner: hold.Owner})
		return res.ID, false, err
	}

	peer := s.log.Self()
	owner := hold.Owner
	if owner == "" {
		owner = processName(peer, hold.PID)
	}
	home := sessionHome(peer, hold.PID, owner)

	s.mu.Lock()
	id, ok := s.sessionsByHome[home]
	s.mu.Unlock()

	// The session may have expired while this peer was cut off, so ask before it is used again.
	if ok {
		if _, _, err := s.log.Ask(ctx, plane.Ask{What: plane.AskSession, Number: id}, true); err == nil {
			return id, true, nil
		}
	}

	res, err := s.log.Propose(ctx, &plane.Open{TTL: int64(sessionTTL), Owner: owner, Home: home})
	if err != nil {
		return 0, false, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.sessionsByHome[home] = res.ID
	clock.Wake(s.sessionAdded)
	return res.ID, true, nil
}

// run renews and closes sessions until ctx ends. It sleeps while there are none.
func (s *sessionRenewer) run(ctx context.Context) {
	for s.runWhileSessionsExist(ctx, false); clock.Await(ctx, s.sessionAdded); {
		s.runWhileSessionsExist(ctx, true)
	}
}

func (s *sessionRenewer) runWhileSessionsExist(ctx context.Context, adopted bool) {
	poll := clock.NewAlignedTicker(ctx, processPollInterval)
	renew := time.NewTicker(renewInterval)
	defer poll.Stop()
	defer renew.Stop()

	for {
		if !adopted {
			adopted = s.adoptSessions(ctx)
		}
		s.mu.Lock()
		noSessions := len(s.sessionsByHome)+len(s.extraSessions) == 0
		s.mu.Unlock()
		if adopted && noSessions {
			return
		}

		select {
		case <-ctx.Done():
			return
		case <-poll.C:
			s.closeOrphanedSessions(ctx)
		case <-renew.C:
			s.renewAll(ctx)
		}
	}
}

// adoptSessions takes over the sessions that an earlier sidecar of this machine renewed. It reports whether it could.
func (s *sessionRenewer) adoptSessions(ctx context.Context) bool {
	peer := s.log.Self()
	if peer == "" {
		return false
	}

	r, _, err := s.log.Ask(ctx, plane.Ask{What: plane.AskSessions}, true)
	if err != nil {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, session := range r.Sessions {
		if _, known := s.sessionsByHome[session.Home]; known || session.Home == "" {
			continue
		}
		if mine, _ := checkHome(session.Home, peer); mine {
			s.sessionsByHome[session.Home] = session.ID
		}
	}
	return true
}

// closeOrphanedSessions closes the sessions of processes that have ended.
func (s *sessionRenewer) closeOrphanedSessions(ctx context.Context) {
	peer := s.log.Self()
	s.mu.Lock()
	sessions := maps.Clone(s.sessionsByHome)
	s.mu.Unlock()

	stamps := map[int]string{} // read each start time once, because one process may have a thousand sessions
	for home, id := range sessions {
		pid, start, mine := parseHome(home, peer)
		if _, known := stamps[pid]; !known {
			stamps[pid] = s.startStamp(pid)
		}
		if mine && stamps[pid] == start {
			continue
		}

		opCtx, cancel := context.WithTimeout(ctx, cleanupTimeout)
		_, err := s.log.Propose(opCtx, &plane.Close{Session: id})
		cancel()
		if err != nil {
			s.log.logger.Warn("cannot close a session: left to expire", "session", id, "err", err)
		}

		s.mu.Lock()
		delete(s.sessionsByHome, home)
		s.mu.Unlock()
	}
}

// renewAll renews all sessions, and forgets those that the state no longer has.
func (s *sessionRenewer) renewAll(ctx context.Context) {
	s.mu.Lock()
	ids := slices.AppendSeq(slices.Collect(maps.Keys(s.extraSessions)), maps.Values(s.sessionsByHome))
	s.mu.Unlock()

	for chunk := range slices.Chunk(ids, renewBatchMax) {
		opCtx, cancel := context.WithTimeout(ctx, renewInterval)
		res, err := s.renew(opCtx, chunk)
		cancel()
		if err != nil {
			s.log.logger.Warn("cannot renew sessions", "sessions", len(chunk), "err", err)
			continue
		}

		s.mu.Lock()
		maps.DeleteFunc(s.sessionsByHome, func(_ string, id uint64) bool { return slices.Contains(res.Gone, id) })
		maps.DeleteFunc(s.extraSessions, func(id uint64, _ struct{}) bool { return slices.Contains(res.Gone, id) })
		s.mu.Unlock()
	}
}

// renew renews some sessions. During a handover they last until the next daemon is due.
func (s *sessionRenewer) renew(ctx context.Context, ids []uint64) (plane.Result, error) {
	op := plane.Renew{Sessions: ids}
	if s.inHandover.Load() {
		return s.log.Propose(ctx, &plane.RenewFor{Renew: op, Time: int64(worker.HandoverMax + sessionTTL)})
	}
	return s.log.Propose(ctx, &op)
}

// BeginHandover lets the grants of tasks and clients outlast the replacement of the daemon.
func (s *Service) BeginHandover(ctx context.Context) {
	s.sessions.inHandover.Store(true)
	s.sessions.renewAll(ctx)
}

// EndHandover undoes BeginHandover, from the next renewal on.
func (s *Service) EndHandover() { s.sessions.inHandover.Store(false) }
