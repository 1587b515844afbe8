package drive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/raft"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	logStuckAfter   = 30 * time.Second       // a log that lacks entries and does not grow for this time has stalled
	logPollMax      = 100 * time.Millisecond // longest pause between two looks at a peer that is awaited
	logQueryTimeout = time.Second / 2        // time limit of the first question to a peer; it doubles when it passes
)

// ReplicatedLog is the part of raft.Group that LogReplicaWaiter needs.
type ReplicatedLog interface {
	Status() raft.Status
	AwaitMatch(ctx context.Context, peer cluster.PeerID, index uint64) (uint64, error)
}

var _ ReplicatedLog = (*raft.Group)(nil)

// LogReplicaWaiter waits until entries of the log are on the disks of enough peers. A commit does not promise that:
// with one voter it needs one disk. All fields are required. It is safe for concurrent use.
type LogReplicaWaiter struct {
	Log     ReplicatedLog
	Members func() cluster.View
	// asks a peer for the synced end of its log
	TailOf  func(context.Context, cluster.PeerID) (raft.LogTail, error)
	Silent  func(cluster.PeerID) bool
	Loaded  func(cluster.PeerID) bool // its link is up and may be full, so that its silence proves nothing
	CutOff  func() error
	Stretch func(time.Duration) time.Duration

	mu        sync.Mutex
	lagByPeer map[cluster.PeerID]logLag
}

// logLag says how long a peer has been awaited while its log ended with the same entry.
type logLag struct {
	lastIndex uint64
	waited    time.Duration
	checkedAt time.Time
}

// HasOneVoter implements vfs.Options.HasOneVoter. While the voters change, the old ones may be a single peer.
func (l *LogReplicaWaiter) HasOneVoter() bool {
	status := l.Log.Status()
	return len(status.Voters) == 1 || status.Joint
}

// SecureNames is the last step of an fsync, and with one voter of a write-through close. It returns when the entries up
// to index are in as many logs as the layout w needs. Like the sync of the bytes, it does without peers that are away,
// stalled or far.
func (l *LogReplicaWaiter) SecureNames(ctx context.Context, index uint64, w placement.Layout) error {
	j := placement.RedundancyCheckerFor(l.Members()).WithAbsent()
	_, err := l.await(ctx, index, j.FarMembers(), func(logs []cluster.PeerID) bool { return j.IsMetadataSafe(w, logs) })
	return err
}

// Await waits until enough accepts the peers that have synced an entry which is applied here. It returns false if only
// storing peers that are away or stalled could change that.
func (l *LogReplicaWaiter) Await(ctx context.Context, index uint64, enough func([]cluster.PeerID) bool) (bool, error) {
	return l.await(ctx, index, nil, enough)
}

// await is Await, but does not ask the peers in skip.
func (l *LogReplicaWaiter) await(
	ctx context.Context, index uint64, skip []cluster.PeerID, enough func([]cluster.PeerID) bool,
) (bool, error) {
	status := l.Log.Status()
	holders := []cluster.PeerID{status.Self}

	// The entry is committed, so the only voter has it.
	if len(status.Voters) == 1 && status.Voters[0] != status.Self {
		holders = append(holders, status.Voters[0])
	}

	// A commit proves that some majority has the entry. If each majority is enough, no peer has to be asked.
	if enough(holders) ||
		(!status.Joint && len(status.Voters)%2 == 1 && everyMajoritySuffices(status.Self, status.Voters, enough)) {
		return true, nil
	}

	type answer struct {
		peer cluster.PeerID
		has  bool
		err  error
	}

	peers := l.Members().Peers
	requestCount := 0
	answers := make(chan answer, len(peers))
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// All other storing peers are asked at once, and the first answers that suffice end the wait.
	for _, p := range peers {
		if p.Awaited() && !slices.Contains(holders, p.ID) && !slices.Contains(skip, p.ID) {
			requestCount++
			wg.Go(func() {
				has, err := l.awaitPeer(ctx, p.ID, index, status)
				answers <- answer{p.ID, has, err}
			})
		}
	}

	var err error
	for range requestCount {
		a := <-answers
		err = cmp.Or(err, a.err)
		if !a.has {
			continue
		}
		if holders = append(holders, a.peer); enough(holders) {
			return true, nil
		}
	}
	return false, err
}

// awaitPeer waits until a peer has synced the entry at index, or is away or stalled. status is from after that entry's
// commit.
func (l *LogReplicaWaiter) awaitPeer(
	ctx context.Context, id cluster.PeerID, index uint64, status raft.Status,
) (has bool, err error) {
	term := status.Term
	timeout := l.Stretch(logQueryTimeout)
	for pause := time.Millisecond; !l.isAway(id); pause = min(2*pause, logPollMax) {
		var last uint64
		if status.Leading {
			waitCtx, cancel := context.WithTimeout(ctx, pause)
			last, err = l.Log.AwaitMatch(waitCtx, id, index)
			cancel()
			has = last >= index
		} else {
			queryCtx, cancel := context.WithTimeout(ctx, timeout)
			last, has, err = l.queryTail(queryCtx, id, index, term)
			if queryCtx.Err() != nil {
				timeout = min(2*timeout, l.Stretch(logStuckAfter))
			}
			cancel()
		}

		if has || errors.Is(err, fault.Unsupported) {
			break
		}
		if cut := l.CutOff(); cut != nil {
			return false, cut
		}
		if status.Leader.IsZero() { // that is not the peer's fault
			l.clearLag(id)
		} else if l.noteLag(id, last) {
			return false, nil
		}

		if !status.Leading || err != nil {
			clock.Sleep(ctx, pause)
		}
		if ctx.Err() != nil {
			return false, fault.WrapKind("wait for the log of another peer", fault.KindOfContext(ctx), ctx.Err())
		}
		status = l.Log.Status()
	}

	l.clearLag(id)
	return has, nil
}

// queryTail asks a peer whether it has synced the entry at index, which was committed in term or before. It does
// without the answer if the leader passes on that peer's acknowledgement first.
func (l *LogReplicaWaiter) queryTail(
	ctx context.Context, id cluster.PeerID, index, term uint64,
) (last uint64, has bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var listener sync.WaitGroup
	listener.Go(func() {
		if last, _ = l.Log.AwaitMatch(ctx, id, index); last >= index {
			cancel()
		}
	})

	tail, err := l.TailOf(ctx, id)
	cancel()
	listener.Wait()
	if last >= index {
		return last, true, nil
	}
	// A log that ends in an older term may have another entry at this index.
	return tail.Last, tail.Last >= index && tail.Term >= term, err
}

// wouldSkip reports whether an fsync would do without the log of a peer now.
func (l *LogReplicaWaiter) wouldSkip(id cluster.PeerID) bool {
	l.mu.Lock()
	waited := l.lagByPeer[id].waited
	l.mu.Unlock()
	return waited >= l.Stretch(logStuckAfter) || l.isAway(id)
}

func (l *LogReplicaWaiter) isAway(id cluster.PeerID) bool {
	members := l.Members()
	p := members.Find(id)
	return p == nil || p.Stalled || ((p.Seen == cluster.Dead || l.Silent(id)) && !l.Loaded(id))
}

// noteLag records the last entry of a log that lacks some, or 0 if that is unknown. It reports whether the log has
// stalled. The record outlasts the call, so that only the first fsync waits for such a log.
func (l *LogReplicaWaiter) noteLag(id cluster.PeerID, last uint64) bool {
	limit := l.Stretch(logStuckAfter)
	l.mu.Lock()
	defer l.mu.Unlock()
	if lag, ok := l.lagByPeer[id]; ok && (last == 0 || last == lag.lastIndex) {
		if pause := time.Since(lag.checkedAt); pause < 2*limit { // after a longer one, nobody has waited meanwhile
			lag.waited += pause
		}
		lag.checkedAt = time.Now()
		l.lagByPeer[id] = lag
		return lag.waited >= limit
	}

	if l.lagByPeer == nil {
		l.lagByPeer = map[cluster.PeerID]logLag{}
	}
	l.lagByPeer[id] = logLag{lastIndex: last, checkedAt: time.Now()}
	return false
}

func (l *LogReplicaWaiter) clearLag(id cluster.PeerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.lagByPeer, id)
}
