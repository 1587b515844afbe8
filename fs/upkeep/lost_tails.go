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
	tailCheckTimeout    = 10 * time.Second // the longest time for which lost ends delay a start
	tailCheckPauseRatio = 100              // a pass is followed by a pause of this multiple of its duration
	eventFileNamesMax   = 3                // files that an event names
)

func (sm *StoreMaintainer) newTailChecker() *repair.LostFileTailChecker {
	return &repair.LostFileTailChecker{
		Self:    sm.ID.ID(),
		View:    sm.Store.NewestFullView,
		Store:   sm.Blocks,
		Propose: sm.Store.Apply,
		Recall:  sm.Recall,
		Whole:   func() bool { return sm.Blocks.AllDisksInUse() && sm.Blocks.UnreadPages() == 0 },
	}
}

// TruncateLostTails shortens the files whose ends a power cut has taken. It is called before this peer serves, so that
// these files can be read as soon as all their holders serve. Unfinished work continues in the background.
func (sm *StoreMaintainer) TruncateLostTails(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, tailCheckTimeout)
	defer cancel()
	sm.tailCheckBegun.Store(sm.newTailChecker().BeginChecks(ctx) == nil)
	sm.continueTailCheck(ctx)
}

// beginTailCheck finishes the first part of TruncateLostTails.
func (sm *StoreMaintainer) beginTailCheck(ctx context.Context) (err error) {
	if !sm.tailCheckBegun.Load() {
		err = sm.newTailChecker().BeginChecks(ctx)
		sm.tailCheckBegun.Store(err == nil)
	}
	return err
}

// runTailChecks continues the checks of ends until ctx ends. Thousands of them may wait for a peer that is off.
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
	// The text reaches other peers and their hooks, so the names are a detail.
	sm.Events.Add(lostTailsEvent, "a power cut has taken the unsynced ends of files; dfsctl events on this machine "+
		"names them", "files", len(files), "names", strings.Join(names, ", "))
}
