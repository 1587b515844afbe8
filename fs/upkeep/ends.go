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
	endsWithin = 10 * time.Second // the longest time for which lost ends delay a start
	endsShare  = 100              // a pass is followed by a pause so many times as long
	endsNamed  = 3                // files that an event names
)

func (u *Upkeep) endChecker() *repair.EndChecker {
	return &repair.EndChecker{Self: u.ID.ID(), View: u.Store.NewestImage, Store: u.Blocks, Propose: u.Store.Apply,
		Recall: u.Recall, Whole: func() bool { return u.Blocks.Whole() && u.Blocks.Unread() == 0 }}
}

// CutLostEnds shortens the files whose ends a power cut has taken. It is called before this peer serves, so that these
// files can be read as soon as all their holders serve. Unfinished work continues in the background.
func (u *Upkeep) CutLostEnds(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, endsWithin)
	defer cancel()
	u.endsBegun.Store(u.endChecker().Begin(ctx) == nil)
	u.continueEnds(ctx)
}

// beginEnds finishes the first part of CutLostEnds.
func (u *Upkeep) beginEnds(ctx context.Context) (err error) {
	if !u.endsBegun.Load() {
		err = u.endChecker().Begin(ctx)
		u.endsBegun.Store(err == nil)
	}
	return err
}

// followEnds continues the checks of ends until ctx ends. Thousands of them may wait for a peer that is off.
func (u *Upkeep) followEnds(ctx context.Context) error {
	for pause := time.Second; clock.Sleep(ctx, pause); {
		began := time.Now()
		if u.Started.Load() {
			u.continueEnds(ctx)
			if err := u.followOlderCuts(ctx); err != nil {
				u.Log.Debug("the list of shortened files is unfinished", "err", err)
			}
		}
		pause = min(max(time.Second, endsShare*time.Since(began)), endsWithin)
	}
	return nil
}

func (u *Upkeep) continueEnds(ctx context.Context) {
	shortened, err := u.endChecker().Continue(ctx)
	if err != nil {
		u.Log.Debug("the check of unsynced ends is unfinished", "err", err)
	}
	if len(shortened) > 0 {
		u.Healer.Retry()
		u.tellShortened(shortened)
	}
}

func (u *Upkeep) tellShortened(files []meta.Ino) {
	v := u.Store.Image(0)
	defer v.Close()
	names := make([]string, len(files))
	for i, ino := range files {
		path, _ := v.Path(ino)
		names[i] = cmp.Or(path, fmt.Sprint("inode ", ino))
		u.Log.Warn("a power cut has taken the unsynced end of a file", "file", names[i])
	}
	if more := len(names) - endsNamed; more > 0 {
		names = append(names[:endsNamed], fmt.Sprintf("and %d more in this peer's log", more))
	}
	// The text reaches other peers and their hooks, so the names are a detail.
	u.Events.Add(filesShortened, "a power cut has taken the unsynced ends of files; dfsctl events on this machine "+
		"names them", "files", len(files), "names", strings.Join(names, ", "))
}
