package syncer

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/clock"
	"dfs/net/fault"
)

const lockRetryInterval = 500 * time.Millisecond // while a command has a folder

// settingsListener is the listener for the store's directory.
type settingsListener chan struct{}

func (settingsListener) rightsChanged(string) {}

func (l settingsListener) pathChanged(name string) {
	if name == "." || strings.HasSuffix(name, settingsExt) {
		clock.Wake(l)
	}
}

// Run keeps all folders, also those that are added later, until ctx ends. It calls ready once RunnerPID returns this
// process.
func (s FolderStore) Run(ctx context.Context, log *slog.Logger, ready func()) error {
	if err := s.create(); err != nil {
		return err
	}

	lockCtx, cancel := context.WithTimeout(ctx, time.Second) // RunnerPID takes the lock for a moment
	defer cancel()
	lock, err := pidlock.TakeWithin(lockCtx, s.path(runLockFile))
	if errors.Is(err, fault.Busy) {
		return cli.Hint(fault.New("sync run", fault.Busy, "process %d keeps your folders already", s.RunnerPID()),
			"dfsctl sync list")
	} else if err != nil {
		return err
	}
	defer lock.Release()
	ready()

	var wg sync.WaitGroup
	defer wg.Wait()
	changed := make(settingsListener, 1)
	watcher := newTreeWatcher(s.Dir(), func(string) bool { return false }, changed)
	watcher.checkRoot()
	wg.Go(func() { watcher.run(ctx) })

	var runningSyncers sync.Map // by id
	for clock.Await(ctx, changed) {
		folders, err := s.Folders()
		if err != nil {
			log.Error("a folder is not kept", "err", err)
		} else if len(folders) == 0 {
			log.Info("no folder is synced; waiting for dfsctl sync add")
		}
		for _, f := range folders {
			if _, running := runningSyncers.LoadOrStore(f.ID, true); !running {
				wg.Go(func() {
					defer runningSyncers.Delete(f.ID)
					s.syncUntilRemoved(ctx, f, log)
				})
			}
		}
	}
	return nil
}

func (s FolderStore) syncUntilRemoved(ctx context.Context, f FolderConfig, log *slog.Logger) {
	for pause := time.Duration(0); clock.Sleep(ctx, pause) && ctx.Err() == nil; {
		if _, err := s.loadFolder(f.ID); errors.Is(err, fs.ErrNotExist) {
			return
		}
		lock, err := pidlock.Take(s.path(f.ID + lockExt))
		if err == nil {
			err = s.syncFolder(ctx, f.ID, sessionBus(), log)
			lock.Release()
		}

		pause = lockRetryInterval
		if err != nil && !errors.Is(err, fault.Busy) {
			log.Error("cannot keep the folder", "folder", f.Local, "err", err)
			pause = pollInterval
		}
	}
}
