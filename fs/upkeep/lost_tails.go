package upkeep

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
)

const (
	tailCheckTimeout    = 10 * time.Second // longest delay of a start, and longest pause between passes
	tailCheckPauseRatio = 100              // pause after a pass, as a multiple of its duration
	eventFileNamesMax   = 3                // file names listed in one event
)

func (sm *StoreMaintainer) newTailChecker() *repair.LostFileTailChecker {
	return &repair.LostFileTailChecker{
		Self:             sm.ID.ID(),
		View:             sm.Store.NewestFullView,
		Store:            sm.Blocks,
		Propose:          sm.Store.Apply,
		Recall:           sm.Recall,
		AllDisksReadable: func() bool { return sm.Blocks.AllDisksInUse() && sm.Blocks.UnreadPages() == 0 },
	}
}

// TruncateLostTails truncates the files whose unsynced tails were lost in a power cut. It is called before this peer
// starts serving, so that these files are readable as soon as all their holders are up. Unfinished work continues in
// the background.
func (sm *StoreMaintainer) TruncateLostTails(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, tailCheckTimeout)
	defer cancel()
	sm.tailCheckBegun.Store(sm.newTailChecker().BeginChecks(ctx) == nil)
	sm.continueTailCheck(ctx)
}

// beginTailCheck registers the tails to check, unless TruncateLostTails or an earlier call has already done so.
func (sm *StoreMaintainer) beginTailCheck(ctx context.Context) (err error) {
	if !sm.tailCheckBegun.Load() {
		err = sm.newTailChecker().BeginChecks(ctx)
		sm.tailCheckBegun.Store(err == nil)
	}
	return err
}

// runTailChecks retries the pending tail checks until ctx ends. It pauses in proportion to the work, because thousands
// of checks may be waiting for an offline peer.
func (sm *StoreMaintainer) runTailChecks(ctx context.Context) error {
	for pause := time.Second; clock.Sleep(ctx, pause); {
		began := time.Now()
		if sm.Started.Load() {
			sm.continueTailCheck(ctx)
			if err := sm.recordLegacyTruncations(ctx); err != nil {
				sm.Log.Debug("the list of shortened files is unfinished", "err", err)
			}
		}
		pause = min(max(time.Second, tailCheckPauseRatio*time.Since(began)), tailCheckTimeout)
	}
	return nil
}

func (sm *StoreMaintainer) continueTailCheck(ctx context.Context) {
	truncated, err := sm.newTailChecker().ContinueChecks(ctx)
	if err != nil {
		sm.Log.Debug("the check of unsynced ends is unfinished", "err", err)
	}
	if len(truncated) > 0 {
		sm.Healer.Retry()
		sm.reportTruncated(truncated)
	}
}

func (sm *StoreMaintainer) reportTruncated(files []meta.Ino) {
	v := sm.Store.FullView(0)
	defer v.Close()
	names := make([]string, len(files))
	for i, ino := range files {
		path, _ := v.Path(ino)
		names[i] = cmp.Or(path, fmt.Sprint("inode ", ino))
		sm.Log.Warn("a power cut has taken the unsynced end of a file", "file", names[i])
	}
	if more := len(names) - eventFileNamesMax; more > 0 {
		names = append(names[:eventFileNamesMax], fmt.Sprintf("and %d more in this peer's log", more))
	}
	// The event's text is sent to other peers and their hooks, so file names go only into its local details.
	sm.Events.Add(lostTailsEvent, "a power cut has taken the unsynced ends of files; dfsctl events on this machine "+
		"names them", "files", len(files), "names", strings.Join(names, ", "))
}
