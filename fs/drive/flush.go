package drive

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/fs/drive/message"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/progress"
	"dfs/net/wire"
)

const (
	answerTimeout = 10 * time.Second // for a peer that answers pings
	silentTimeout = time.Second      // for a peer that does not
	silencePoll   = 50 * time.Millisecond
	holdTimeout   = 3 * answerTimeout // a hold ends by itself after this time, in case its end is lost
	holdsMax      = 256               // holds of one mount at a time

	earlyFlushTimeout = time.Minute // for the flush before a hold, as long as it makes progress
)

// ClusterFlusher brings the changes that mounts have answered into the log, without ending their delegations. A recall
// would do that too, but it suspends the delegations for minutes.
type ClusterFlusher struct {
	Self    cluster.PeerID
	Net     *peer.Net
	Store   *MetaStore
	Roster  *roster.Roster
	Mounted *Mount

	mu    sync.Mutex
	holds map[uint64]func() // ends a hold of this mount
}

// FlushAll returns when the state of this peer has every change that a mount had answered before the call, apart from
// bytes in open files that no name change has followed. missed names the peers for which that is not certain.
func (f *ClusterFlusher) FlushAll(ctx context.Context) (missed []string, err error) {
	peers, err := f.RunningPeers()
	if err != nil {
		return nil, err
	}
	return f.flushPeers(ctx, peers, 0)
}

// Hold is FlushAll, and then calls fn. Until fn returns, the mounts answer each change only when it is in the log. So
// if the log has a change at some moment of fn, it also has all that were answered before that change began, on any
// mount. If fn outlasts the hold, all peers are missed. Only admins may hold.
func (f *ClusterFlusher) Hold(ctx context.Context, fn func() error) (missed []string, err error) {
	peers, err := f.RunningPeers()
	if err != nil {
		return nil, err
	}

	// A hold slows down all mounts and ends by itself, so most of the data is flushed before it. A peer that fails here
	// is asked again under the hold.
	earlyLimit := f.Net.ScaleTimeout(earlyFlushTimeout)
	if deadline, ok := ctx.Deadline(); ok { // a slow mount must be missed, and not fail the snapshot of a schedule
		earlyLimit = min(earlyLimit, time.Until(deadline)/3)
	}
	earlyCtx, cancel := context.WithTimeout(ctx, earlyLimit)
	f.sendToAll(earlyCtx, slices.DeleteFunc(slices.Clone(peers), f.Net.IsSilent), &message.FlushRequest{})
	cancel()

	// The number 0 means that there is no hold.
	hold := rand.Uint64() | 1
	began := time.Now()
	defer func() {
		// A silent peer would only delay the return. Its hold ends by itself.
		reachable := slices.DeleteFunc(peers, f.Net.IsSilent)
		f.sendToAll(context.WithoutCancel(ctx), reachable, &message.FlushRequest{Hold: hold, End: true})
	}()

	if missed, err = f.flushPeers(ctx, peers, hold); err != nil {
		return nil, err
	}
	err = fn()
	return f.missedPeerNames(time.Since(began), peers, missed), err
}

// missedPeerNames returns the names of the peers that may not have held for the duration held. Each peer stretches
// holdTimeout by its own measure, so only the plain limit is certain.
func (f *ClusterFlusher) missedPeerNames(
	held time.Duration, peers []cluster.PeerID, unflushed []string,
) (missed []string) {
	if held < holdTimeout {
		return unflushed
	}
	for _, p := range peers {
		missed = append(missed, f.Roster.NameOf(p))
	}
	slices.Sort(missed)
	return missed
}

// RunningPeers returns the peers with a session. The others have flushed when they stopped, or have been away for long.
func (f *ClusterFlusher) RunningPeers() ([]cluster.PeerID, error) {
	return f.peersWith(func(state.Session) bool { return true })
}

// PossibleWriters is RunningPeers without the peers that have promised to have no file open for writing. Only after a
// Barrier is it certain that they have not taken that back.
func (f *ClusterFlusher) PossibleWriters() ([]cluster.PeerID, error) {
	return f.peersWith(func(s state.Session) bool { return !s.NoWriters })
}

func (f *ClusterFlusher) peersWith(include func(state.Session) bool) (peers []cluster.PeerID, err error) {
	err = f.Store.ReadFacts(func(v state.View) error {
		sessions, err := v.Sessions()
		for _, s := range sessions {
			if include(s) && !slices.Contains(peers, s.Peer) {
				peers = append(peers, s.Peer)
			}
		}
		return err
	})
	return peers, err
}

func (f *ClusterFlusher) flushPeers(
	ctx context.Context, peers []cluster.PeerID, hold uint64,
) (missed []string, err error) {
	for i, err := range f.sendToAll(ctx, peers, &message.FlushRequest{Hold: hold}) {
		if err != nil && ctx.Err() == nil {
			missed = append(missed, f.Roster.NameOf(peers[i]))
			f.Store.Log.Info("a mount has not flushed", "peer", missed[len(missed)-1], "err", err)
		}
	}
	slices.Sort(missed)
	return missed, f.Store.CatchUp(ctx)
}

func (f *ClusterFlusher) sendToAll(ctx context.Context, peers []cluster.PeerID, m *message.FlushRequest) []error {
	return f.ForEachPeer(ctx, peers, func(ctx context.Context, p cluster.PeerID) error {
		if p == f.Self {
			return f.flushLocal(ctx, *m)
		}
		return f.Net.Call(ctx, p, m, &message.FlushReply{})
	})
}

// ForEachPeer calls fn for all peers at once, and returns the results in their order. The context of a call ends when
// its peer is silent, or after some seconds without progress.
func (f *ClusterFlusher) ForEachPeer(
	ctx context.Context, peers []cluster.PeerID, fn func(context.Context, cluster.PeerID) error,
) []error {
	errs := make([]error, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		ctx, cancel := progress.WithIdleTimeout(ctx, f.Net.ScaleTimeout(answerTimeout))
		wg.Go(func() {
			defer cancel()
			errs[i] = fn(ctx, p)
		})
		wg.Go(func() {
			defer cancel()
			f.awaitSilence(ctx, p)
		})
	}
	wg.Wait()
	return errs
}

// awaitSilence returns when ctx ends, or p has been silent for a while, or is silent and taken for dead.
func (f *ClusterFlusher) awaitSilence(ctx context.Context, p cluster.PeerID) {
	for lastHeard := time.Now(); clock.Sleep(ctx, silencePoll); {
		if !f.Net.IsSilent(p) {
			lastHeard = time.Now()
			continue
		}
		members := f.Roster.View()
		if m := members.Find(p); m == nil || m.Seen == cluster.Dead ||
			time.Since(lastHeard) > f.Net.ScaleTimeout(silentTimeout) {
			return
		}
	}
}

// Serve answers another peer's FlushRequest.
func (f *ClusterFlusher) Serve(
	ctx context.Context, from cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m message.FlushRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	if m.Hold != 0 {
		if err := (roster.RoleChecker{Roster: f.Roster}).RequireAdmin(from); err != nil {
			return nil, err
		}
	}

	ctx, cancel := progress.WithIdleTimeout(ctx, f.Net.ScaleTimeout(answerTimeout))
	defer cancel()
	return &message.FlushReply{}, f.flushLocal(ctx, m)
}

func (f *ClusterFlusher) flushLocal(ctx context.Context, m message.FlushRequest) error {
	switch {
	case f.Mounted.FS == nil && m.Owed:
		return f.Mounted.CheckJournal()
	case f.Mounted.FS == nil:
		return nil
	case m.End:
		f.endHold(m.Hold)
		return nil
	case !f.Mounted.Started.Load():
		return errNotServing
	case m.Hold != 0:
		if err := f.beginHold(m.Hold); err != nil {
			return err
		}
	default: // a hold cannot wait for a slow link, because it slows down all mounts and ends by itself
		defer progress.Follow(ctx, f.Net.TransferCount)()
	}

	err := f.Mounted.FS.LogClosed(ctx)
	if err != nil || !m.Owed {
		return err
	}

	if f.Mounted.FS.AnyStuck() { // this peer's report says so only a moment later
		return fault.New("flush", fault.Busy, "the drive does not take some of its writes yet")
	}
	return f.Mounted.CheckJournal()
}

func (f *ClusterFlusher) beginHold(hold uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.holds[hold] != nil {
		return nil
	}

	if len(f.holds) >= holdsMax {
		return fault.New("flush", fault.Busy, "%d snapshots are being taken", len(f.holds))
	}
	if f.holds == nil {
		f.holds = map[uint64]func(){}
	}

	resumeOps := f.Mounted.Delegations.WriteThrough()
	resumeFiles := f.Mounted.FS.WriteThrough()
	timeout := time.AfterFunc(f.Net.ScaleTimeout(holdTimeout), func() { f.endHold(hold) })
	f.holds[hold] = func() {
		timeout.Stop()
		resumeFiles()
		resumeOps()
	}
	return nil
}

func (f *ClusterFlusher) endHold(hold uint64) {
	f.mu.Lock()
	end := f.holds[hold]
	delete(f.holds, hold)
	f.mu.Unlock()
	if end != nil {
		end()
	}
}
