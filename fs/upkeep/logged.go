package upkeep

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/cluster/statelog"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

const (
	// confirmTimeout limits the wait for the Raft log, so that a disconnected peer continues its other maintenance.
	confirmTimeout = 5 * time.Second
	// confirmInterval is the pause after each confirmation. Frequent confirmations would slow down programs,
	// because a commit that closely follows another log entry takes an extra round trip.
	confirmInterval = time.Second

	// A pass costs about eight disk flushes, so the pause is longer during a steady trickle of small writes. It must
	// stay well below the timeout of drive.LoggedWritePolicy.Secure.
	trickleInterval      = 5 * time.Second
	trickleConfirmations = 3                         // consecutive ones that count as a trickle
	trickleBlocks        = 1 << 20 / blockstore.Size // this many logged and freed blocks end the pause early

	promptStoreTimeout = time.Second
)

// loggedFlushState is the state that storeLoggedExtents keeps between calls.
type loggedFlushState struct {
	deletableIndex uint64
	lastConfirmAt  time.Time
	confirmStreak  atomic.Int64 // confirmations since the last idle period or RequestPromptStore
}

// storeLoggedExtents copies this peer's pending logged extents from the metadata to the block store. It returns the log
// index up to which freed blocks may be deleted.
func (sm *StoreMaintainer) storeLoggedExtents(ctx context.Context) (deletable uint64) {
	if !sm.Started.Load() { // a stale state may list extents that were stored and deleted long ago
		v := sm.Store.FullView(0)
		defer v.Close()
		if n, err := v.LoggedBlocks(); err != nil || n > 0 {
			return 0
		}
		return v.Index()
	}

	if since := time.Since(sm.loggedFlush.lastConfirmAt); since < confirmInterval ||
		(since < trickleInterval && sm.isTrickling()) {
		return sm.loggedFlush.deletableIndex
	}

	wasRefused := sm.loggedFlusher.Refused()
	deletable, err := sm.loggedFlusher.StorePending(ctx)
	sm.loggedFlush.deletableIndex = deletable
	if sm.loggedFlusher.Refused() && !wasRefused && !errors.Is(err, statelog.ErrFetching) {
		sm.Log.Warn("cannot store small synced writes; the metadata keeps their bytes", "err", err)
	}
	return deletable
}

// isTrickling reports whether small writes arrive steadily, but amount to too little for another pass yet.
func (sm *StoreMaintainer) isTrickling() bool {
	if sm.loggedFlush.confirmStreak.Load() < trickleConfirmations {
		return false
	}
	v := sm.Store.FullView(0)
	defer v.Close()
	blocks, err := v.LoggedBlocks()
	freed, freedErr := v.FreedFor(sm.ID.ID(), sm.loggedFlush.deletableIndex, trickleBlocks)
	for _, f := range freed {
		for _, s := range f.Spans {
			blocks += uint64(s.Count)
		}
	}
	return err == nil && freedErr == nil && blocks < trickleBlocks
}

// RequestPromptStore asks a member to store a logged extent soon, because a caller is waiting for it. Any
// ExtentHealthRequest for a pending logged extent ends the member's trickle pause.
func (sm *StoreMaintainer) RequestPromptStore(ctx context.Context, p cluster.PeerID, id blockstore.ID) {
	ctx, cancel := context.WithTimeout(ctx, promptStoreTimeout)
	defer cancel()
	_, _ = sm.sendExamine(ctx, p, ExtentHealthRequest{Extent: id, Quick: true}) // only a hint
}

// confirmLogged proposes the op that confirms stored logged extents, and updates the statistics for isTrickling.
func (sm *StoreMaintainer) confirmLogged(ctx context.Context, op meta.Op) (meta.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, sm.Net.ScaleTimeout(confirmTimeout))
	defer cancel()
	if time.Since(sm.loggedFlush.lastConfirmAt) > 2*trickleInterval {
		sm.loggedFlush.confirmStreak.Store(0)
	}
	sm.loggedFlush.confirmStreak.Add(1)
	sm.loggedFlush.lastConfirmAt = time.Now()
	return sm.Store.ApplyUnreleased(ctx, op)
}
