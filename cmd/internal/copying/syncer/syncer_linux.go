package syncer

import (
	"context"
	"log/slog"
	"reflect"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"dfs/cmd/internal/cli"
	"dfs/fs/synced"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	burstPause      = 100 * time.Millisecond // without events, which ends a burst
	burstMax        = time.Second
	settleRoundsMax = 6               // so that a command ends although files keep changing
	longRound       = 4 * time.Second // after which memory goes back to the system
)

// folderSyncer runs the rounds of one folder.
type folderSyncer struct {
	FolderConfig
	store          FolderStore
	log            *slog.Logger
	pair           *synced.FolderPair
	localWatcher   *treeWatcher
	changeSignal   chan struct{}
	pairLock       chan struct{}                // full while the loop or a command uses the pair
	savedStatus    atomic.Pointer[FolderStatus] // as in the store
	roundSucceeded atomic.Bool                  // a round has succeeded, so the pair knows its conflicts

	notifySignal chan struct{} // wakes notifyDesktop
}

var _ pathChangeListener = (*folderSyncer)(nil)

// syncFolder works until ctx ends or a command stops it. The caller has the folder's lock. Notices go to bus, if any.
func (s FolderStore) syncFolder(ctx context.Context, id, bus string, log *slog.Logger) error {
	f, err := s.loadFolder(id)
	if err != nil {
		return err
	}

	syncer := &folderSyncer{
		FolderConfig: f,
		store:        s,
		log:          log.With("folder", f.Local),
		changeSignal: make(chan struct{}, 1),
		pairLock:     make(chan struct{}, 1),
		notifySignal: make(chan struct{}, 1),
	}
	syncer.pair, err = synced.New(f.Options())
	if err != nil {
		return err
	}

	last := s.lastReport(f)
	syncer.savedStatus.Store(&last)
	syncer.localWatcher = newTreeWatcher(f.Local, syncer.pair.Ignores, syncer)
	debug.SetGCPercent(50) // most of the heap is the base, which stays

	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { syncer.localWatcher.run(ctx) })
	wg.Go(func() { (&daemonClient{driveDir: f.Drive}).followEvents(ctx, syncer) })
	wg.Go(func() { syncer.loop(ctx) })
	wg.Go(func() { syncer.notifyDesktop(ctx, bus, last) })

	err = syncer.serve(ctx, stop)
	stop()
	wg.Wait()
	syncer.pairLock <- struct{}{} // the lock must outlast the round of a command
	return err
}

func (s *folderSyncer) pathChanged(path string) {
	if s.pair.Hint(path) {
		clock.Wake(s.changeSignal)
	}
}

// rightsChanged may be a cure, or make a directory private. The rights of the top folder do not travel.
func (s *folderSyncer) rightsChanged(dir string) {
	if dir != "." || s.savedStatus.Load().State != synced.Equal {
		s.pathChanged(dir)
	} else {
		clock.Wake(s.notifySignal) // others may reach private files now
	}
}

func (s *folderSyncer) loop(ctx context.Context) {
	timer := time.NewTimer(statusTimeout) // the first scan should follow the beginning of the drive's events
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-s.changeSignal:
		}

		s.awaitBurst(ctx)
		if s.lockPair(ctx) {
			s.runRound(ctx)
			<-s.pairLock
		}
		timer.Reset(time.Until(s.pair.Due()))
	}
}

// awaitBurst lets the events of one act, such as both ends of a rename, come into one round.
func (s *folderSyncer) awaitBurst(ctx context.Context) {
	for began := time.Now(); clock.Sleep(ctx, burstPause) && time.Since(began) < burstMax; {
		select {
		case <-s.changeSignal:
		default:
			return
		}
	}
}

func (s *folderSyncer) lockPair(ctx context.Context) bool {
	select {
	case s.pairLock <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// runRound returns the report after one round, which includes its error.
func (s *folderSyncer) runRound(ctx context.Context) FolderStatus {
	began := time.Now()
	s.localWatcher.checkRoot()
	if s.pair.Round(ctx) == nil {
		s.roundSucceeded.Store(true)
	}
	if time.Since(began) > longRound {
		debug.FreeOSMemory()
	}

	r := s.report()
	if ctx.Err() == nil {
		s.saveReport(r)
	}
	return r
}

// settle carries out a decision, scans everything, and returns when no work is left that could be done soon.
func (s *folderSyncer) settle(ctx context.Context, decision PausedSyncUserChoice) (r FolderStatus, err error) {
	if !s.lockPair(ctx) {
		return r, errStopped
	}
	defer func() {
		<-s.pairLock
		clock.Wake(s.changeSignal) // the loop needs a new timer
	}()

	s.pair.Hint(".")
	if err := s.applyDecision(ctx, decision); err != nil {
		return r, err
	}
	for range settleRoundsMax {
		r = s.runRound(ctx)
		untilNextRound := time.Until(s.pair.Due())
		if (r.State != synced.Copying && (r.State != synced.Waiting || untilNextRound > burstMax)) ||
			!clock.Sleep(ctx, untilNextRound) {
			break
		}
	}

	if ctx.Err() != nil {
		return r, errStopped
	}
	return r, nil
}

// applyDecision ends a pause. A round must first show that there is one.
func (s *folderSyncer) applyDecision(ctx context.Context, decision PausedSyncUserChoice) error {
	if decision == NoDecision {
		return nil
	}
	switch r := s.runRound(ctx); {
	case r.State != synced.Paused:
		return nil
	case decision == Keep && r.Cause != synced.RootMissing:
		return s.pair.Keep(ctx)
	case decision == Delete && r.Cause == synced.TooManyRemovals:
		return s.pair.AllowRemovals()
	default:
		return cli.Hint(fault.New("sync resume", fault.Refused, "--%s does not help: %s", decision, r.Reason), "%s",
			r.Cure)
	}
}

func (s *folderSyncer) report() FolderStatus {
	r := FolderStatus{FolderConfig: s.FolderConfig, PairReport: s.pair.Report(), Note: s.localWatcher.limitNote()}
	r.Cure = strings.ReplaceAll(r.Cure, " DIR", " "+cli.ShellQuote(s.Local))
	for i := range r.Stuck {
		r.Stuck[i].Path = quoteIfNotUTF8(r.Stuck[i].Path)
	}
	for i := range r.Conflicts {
		r.Conflicts[i] = quoteIfNotUTF8(r.Conflicts[i])
	}
	for i := range r.PrivateFiles {
		r.PrivateFiles[i] = quoteIfNotUTF8(r.PrivateFiles[i])
	}

	// Before its first successful round the pair knows no conflicts, so the saved ones are shown.
	if !s.roundSucceeded.Load() {
		r.Conflicts = s.savedStatus.Load().Conflicts
	}
	return r
}

// quoteIfNotUTF8 quotes a name that is not UTF-8.
func quoteIfNotUTF8(name string) string {
	if utf8.ValidString(name) {
		return name
	}
	return cli.Printable(name)
}

// saveReport logs and stores the problems of a report if they have changed. Ordinary rounds write nothing.
func (s *folderSyncer) saveReport(r FolderStatus) {
	defer clock.Wake(s.notifySignal)

	// Progress is left out, so that ordinary rounds give equal reports.
	r.Files = 0
	r.Done = synced.FileCount{}
	r.Total = synced.FileCount{}
	if r.State == synced.Copying {
		r.State = synced.Equal
		if r.StuckCount > 0 {
			r.State = synced.Waiting
		}
	}

	if last := s.savedStatus.Swap(&r); reflect.DeepEqual(*last, r) ||
		(last.State == synced.Offline && r.State == last.State) {
		return
	}
	s.log.Info(strings.TrimSuffix(string(r.State)+": "+r.Reason, ": "), "unsent", r.StuckCount,
		"conflicts", len(r.Conflicts))
	if err := s.store.writeJSON(s.ID+reportExt, r); err != nil {
		s.log.Warn("cannot save the report", "err", err)
	}
}
