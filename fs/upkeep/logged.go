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
	// confirmTimeout limits the wait for the log, so that a peer that is cut off goes on with its other upkeep.
	confirmTimeout = 5 * time.Second
	// confirmInterval is the pause after a confirmation. A program's commit that follows another entry closely takes a
	// round trip more.
	confirmInterval = time.Second

	// A pass costs a disk about eight flushes, so a lasting trickle of small writes gets a longer pause. It must stay
	// well below the wait of drive.LoggedWritePolicy.Secure.
	trickleInterval      = 5 * time.Second
	trickleConfirmations = 3                         // confirmations in a row
	trickleBlocks        = 1 << 20 / blockstore.Size // this number of logged and freed blocks end the pause

	promptStoreTimeout = time.Second
)

// loggedFlushState is the progress of storeLoggedExtents.
type loggedFlushState struct {
	deletableIndex uint64
	lastConfirmAt  time.Time
	confirmStreak  atomic.Int64 // confirmations since the last lull or RequestPromptStore
}

// storeLoggedExtents stores the logged extents that wait for this peer. It returns the index up to which freed blocks
// may be deleted.
func (sm *StoreMaintainer) storeLoggedExtents(ctx context.Context) (deletable uint64) {
	if !sm.Started.Load() { // an old state lists extents that were stored and deleted long ago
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

// isTrickling reports whether small writes keep coming, and little waits for the next pass.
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

// RequestPromptStore asks a member to store a logged extent soon, because a caller waits for that. Any Examine has this
// effect.
func (sm *StoreMaintainer) RequestPromptStore(ctx context.Context, p cluster.PeerID, id blockstore.ID) {
	ctx, cancel := context.WithTimeout(ctx, promptStoreTimeout)
	defer cancel()
	_, _ = sm.sendExamine(ctx, p, ExtentHealthRequest{Extent: id, Quick: true}) // its pause ends anyway
}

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
