package raft

import (
	"context"
	"time"

	"dfs/cluster/raft/wal"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
	"dfs/net/progress"
	"dfs/net/wire"
)

// fetchSnapshot installs a snapshot of at least install.Index into the machine. It asks the peer that offered the
// snapshot, and then all others. It tries until it succeeds, ctx ends, or the machine itself fails.
func (g *Group) fetchSnapshot(ctx context.Context, install *SnapshotInstall) error {
	from := append([]cluster.PeerID{install.From}, install.conf.peers...)
	g.pullProgress.totalBytes.Store(install.Bytes)
	opened, err := g.pullFromAny(ctx, from, install.Index)
	if err == nil {
		g.restoredSnapshot = opened
	}
	return err
}

// pullFromAny installs a snapshot of at least minIndex from the first of sources that can send one, and returns its
// description. It goes through sources again and again, and fails only when ctx ends or the machine fails.
func (g *Group) pullFromAny(
	ctx context.Context, sources []cluster.PeerID, minIndex uint64,
) (*snapshotOpenReply, error) {
	wait := 100 * time.Millisecond
	for {
		for _, id := range sources {
			if id == g.options.Self || id.IsZero() {
				continue
			}
			opened, machineFailed, err := g.pullSnapshot(ctx, id, minIndex)
			if machineFailed || err == nil {
				return opened, err
			}
			g.options.Log.Info("snapshot not received", "peer", id.Short(), "err", err)
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
		}
		if !clock.Sleep(ctx, wait) {
			return nil, ctx.Err()
		}
		wait = min(2*wait, 2*time.Second)
	}
}

// pullSnapshot installs one peer's snapshot of at least minIndex, and returns its description. machineFailed says that
// err comes from this peer's machine, so that another source would not help.
func (g *Group) pullSnapshot(
	ctx context.Context, from cluster.PeerID, minIndex uint64,
) (opened *snapshotOpenReply, machineFailed bool, err error) {
	opened = &snapshotOpenReply{}
	if err := g.callWithRetries(ctx, from, &snapshotOpenRequest{minIndex}, opened); err != nil {
		return nil, false, err
	}
	if opened.index < minIndex {
		return nil, false, fault.New("snapshot", fault.Invalid, "of entry %d, asked for %d", opened.index, minIndex)
	}

	g.options.Log.Info("snapshot begins", "peer", from.Short(), "index", opened.index)
	g.pullProgress.begin()
	defer g.pullProgress.end()
	if g.options.OnFetched != nil {
		ctx = progress.Observe(ctx, g.options.OnFetched)
	}

	var callErr error
	var number uint64
	var pullTime time.Duration // spent on the chunks so far
	err = g.options.Machine.Restore(opened.index, func() ([]byte, error) {
		number++
		var chunk snapshotChunk

		// A new pull would begin with the first chunk again. So wait for a silent peer as long as the pull has taken so
		// far.
		for deadline := g.options.Now() + min(pullTime, claimedTimeout); ; {
			began := g.options.Now()
			if callErr = g.callWithRetries(ctx, from, &snapshotChunkRequest{opened.id, number},
				&chunk); callErr == nil {
				pullTime += g.options.Now() - began
			}
			if !isUnanswered(callErr) || g.options.Now()+chunkRetryDelay > deadline ||
				!clock.Sleep(ctx, chunkRetryDelay) {
				break
			}
		}

		if callErr == nil && chunk.number != number {
			callErr = fault.New("snapshot", fault.Invalid, "chunk %d for %d", chunk.number, number)
		}
		if callErr != nil || len(chunk.data) == 0 {
			return nil, callErr
		}

		g.pullProgress.doneBytes.Add(int64(len(chunk.data)))
		progress.Report(ctx)
		return chunk.data, nil
	})

	// If no call has failed, the error is the machine's own, and another peer would not help.
	if err != nil {
		return nil, callErr == nil, err
	}

	g.lastReported = max(g.lastReported, opened.index)
	if g.options.OnReset != nil {
		g.options.OnReset(opened.index)
	}
	return opened, false, nil
}

// callWithRetries sends one request of a pull. If no answer comes, it tries chunkTries times in all.
func (g *Group) callWithRetries(ctx context.Context, to cluster.PeerID, req, reply wire.Message) (err error) {
	for range chunkTries {
		limit := chunkIdleTimeout
		if g.options.Delays != nil {
			limit = latency.ScaleTimeout(limit, g.options.Delays.Delay(to))
		}
		callCtx, cancel := progress.WithIdleTimeout(ctx, limit)
		err = g.options.Transport.Call(callCtx, to, req, reply)
		cancel()
		if !isUnanswered(err) || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// isUnanswered reports whether err means that the peer gave no answer, as opposed to a refusal.
func isUnanswered(err error) bool {
	return err != nil && (fault.KindOf(err) == fault.Timeout || fault.KindOf(err) == fault.Unreachable)
}

// fetchState fills an empty machine from another peer's snapshot. That is needed if the log no longer has its first
// entry.
func (g *Group) fetchState(ctx context.Context) error {
	conf, err := readConfig(g.log.Conf().Data)
	if err != nil {
		return fault.WrapKind("raft open", fault.Corrupt, err)
	}
	g.options.Log.Info("state is being fetched", "index", g.log.First()-1)
	opened, err := g.pullFromAny(ctx, conf.peers, g.log.First()-1)
	if err != nil {
		return err
	}
	return g.beginAfter(opened)
}

// alignLog advances the log to the state when the replica ends. A snapshot is installed before the log records it,
// and it may be newer than the log's record. Without this step the log would seem to have lost its end at the next
// start.
func (g *Group) alignLog() error {
	// If the machine has applied entries since the snapshot, the log has reached them too.
	if g.restoredSnapshot == nil || g.options.Machine.Applied() != g.restoredSnapshot.index {
		return nil
	}
	return g.beginAfter(g.restoredSnapshot)
}

// beginAfter makes the log begin after a snapshot that is in the machine, unless the log reaches that far. The
// dropped entries are part of the snapshot, or were never committed.
func (g *Group) beginAfter(opened *snapshotOpenReply) error {
	if opened.index <= g.log.Last() {
		return nil
	}
	return g.log.Save(wal.Batch{
		Base: &wal.LogPosition{Index: opened.index, Term: opened.term},
		Conf: &wal.Conf{Index: opened.index, Data: opened.conf},
	})
}
