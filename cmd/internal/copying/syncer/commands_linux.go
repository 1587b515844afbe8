package syncer

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/pidlock"
	"dfs/fs/synced"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	reportTimeout    = 5 * time.Second
	runnerPickupTime = 3 * time.Second // in which Run takes a folder up
	stopTimeout      = 30 * time.Second
	retryInterval    = 20 * time.Millisecond
)

// Report returns the present state of a folder. It touches neither side.
func (s FolderStore) Report(ctx context.Context, f FolderConfig) FolderStatus {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	r, err := s.callSyncer(ctx, f, "report", NoDecision)
	if err != nil {
		r = s.lastReport(f)
		if !isNoSyncerError(err) {
			r.Reason = fault.Text(err)
		}
	}
	return r
}

// lastReport describes a folder without a syncer.
func (s FolderStore) lastReport(f FolderConfig) (r FolderStatus) {
	_ = s.readJSON(f.ID+reportExt, &r) // the next round finds it all again
	r.FolderConfig = f
	r.Note = ""
	if r.State != synced.Paused {
		r.State = Stopped
		r.Reason = "no process keeps it equal"
		r.Cure = "dfsctl sync run; or for a service: dfsctl sync add " + cli.ShellQuote(f.Local) + " " +
			cli.ShellQuote(f.Drive)
	}
	return r
}

// HasSyncer reports whether a process keeps a folder, or is about to.
func (s FolderStore) HasSyncer(f FolderConfig) bool {
	return s.RunnerPID() != 0 || pidlock.Holder(s.path(f.ID+lockExt)) != 0
}

// Settle returns when all earlier changes of both sides have travelled, or the report says why not. The decision
// applies if the folder is paused. If no process keeps the folder, this one does meanwhile.
func (s FolderStore) Settle(ctx context.Context, f FolderConfig, decision PausedSyncUserChoice) (FolderStatus, error) {
	var ownSyncer sync.WaitGroup
	defer ownSyncer.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	for began := time.Now(); ; {
		r, err := s.callSyncer(ctx, f, "settle", decision)
		if !isNoSyncerError(err) && ctx.Err() == nil {
			return r, err
		}

		if !clock.Sleep(ctx, retryInterval) {
			return r, context.Cause(ctx)
		}

		// A running service gets time to take the folder up, before this process starts a syncer of its own.
		if time.Since(began) < runnerPickupTime && s.RunnerPID() != 0 {
			continue
		}

		if lock, err := pidlock.Take(s.path(f.ID + lockExt)); err == nil {
			ownSyncer.Go(func() {
				defer lock.Release()
				stop(s.syncFolder(ctx, f.ID, "", slog.New(slog.DiscardHandler)))
			})
		} else if !errors.Is(err, fault.Busy) {
			return r, err
		}
	}
}

// Add begins to keep a folder. The caller has the store's lock, as for Change and Remove.
func (s FolderStore) Add(ctx context.Context, f FolderConfig) error {
	pair, err := synced.New(f.Options())
	if err == nil {
		err = pair.Unite(ctx)
	}
	if err != nil {
		return err
	}
	return s.writeJSON(f.ID+settingsExt, f)
}

// Change replaces the settings of a folder.
func (s FolderStore) Change(ctx context.Context, f FolderConfig) error {
	lock, err := s.stopSyncerAndLock(ctx, f)
	if err != nil {
		return err
	}
	defer lock.Release()

	old, err := s.loadFolder(f.ID)
	if err != nil {
		return err
	}

	pair, err := synced.New(old.Options())
	if err == nil {
		err = pair.DropPatterns(ctx, f.Ignore)
	}
	if err != nil {
		return cli.Hint(err, "the local folder must be in its place, and have free space; see dfsctl sync list")
	}
	return s.writeJSON(f.ID+settingsExt, f)
}

// Remove forgets a folder. It reports whether it could also clear the pair's own files from both sides.
func (s FolderStore) Remove(ctx context.Context, f FolderConfig) (cleared bool, err error) {
	lock, err := s.stopSyncerAndLock(ctx, f)
	if err != nil {
		return false, err
	}
	defer lock.Release()

	if err := disk.RemoveSynced(s.path(f.ID + settingsExt)); err != nil {
		return false, err
	}
	for _, ext := range []string{reportExt, socketExt, lockExt} {
		os.Remove(s.path(f.ID + ext)) // without the settings they mean nothing
	}

	pair, err := synced.New(f.Options())
	return err == nil && pair.Detach(ctx) == nil, nil
}

// stopSyncerAndLock stops the syncer of a folder, and returns its lock.
func (s FolderStore) stopSyncerAndLock(ctx context.Context, f FolderConfig) (*pidlock.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	for {
		_, _ = s.callSyncer(ctx, f, "stop", NoDecision) // the lock shows whether it has ended
		lock, err := pidlock.Take(s.path(f.ID + lockExt))
		if !errors.Is(err, fault.Busy) || !clock.Sleep(ctx, retryInterval) {
			return lock, cli.Hint(err, "it may wait for the drive: see dfsctl status, and try again")
		}
	}
}
