package keeper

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
	burstPause   = 100 * time.Millisecond // without events, which ends a burst
	burstMax     = time.Second
	settleRounds = 6               // so that a command ends although files keep changing
	longRound    = 4 * time.Second // after which memory goes back to the system
)

// keeper runs the rounds of one folder.
type keeper struct {
	Folder
	store  Store
	log    *slog.Logger
	pair   *synced.FolderPair
	local  *treeWatch
	hinted chan struct{}
	turn   chan struct{}          // full while the loop or a command uses the pair
	saved  atomic.Pointer[Report] // as in the store
	loaded atomic.Bool            // a round has succeeded, so the pair knows its conflicts

	reported chan struct{} // wakes announce
}

var _ listener = (*keeper)(nil)

// keep works until ctx ends or a command stops it. The caller has the folder's lock. Notices go to bus, if any.
func (s Store) keep(ctx context.Context, id, bus string, log *slog.Logger) error {
	f, err := s.folder(id)
	if err != nil {
		return err
	}

	k := &keeper{Folder: f, store: s, log: log.With("folder", f.Local), hinted: make(chan struct{}, 1),
		turn: make(chan struct{}, 1), reported: make(chan struct{}, 1)}
	k.pair, err = synced.New(f.Options())
	if err != nil {
		return err
	}

	last := s.lastReport(f)
	k.saved.Store(&last)
	k.local = newTreeWatch(f.Local, k.pair.Ignores, k)
	debug.SetGCPercent(50) // most of the heap is the base, which stays

	ctx, stop := context.WithCancel(ctx)
	var parts sync.WaitGroup
	parts.Go(func() { k.local.run(ctx) })
	parts.Go(func() { (&daemon{dir: f.Drive}).follow(ctx, k) })
	parts.Go(func() { k.loop(ctx) })
	parts.Go(func() { k.announce(ctx, bus, last) })

	err = k.serve(ctx, stop)
	stop()
	parts.Wait()
	k.turn <- struct{}{} // the lock must outlast the round of a command
	return err
}

func (k *keeper) changed(path string) {
	if k.pair.Hint(path) {
		clock.Wake(k.hinted)
	}
}

// rightsChanged may be a cure, or make a directory private. The rights of the top folder do not travel.
func (k *keeper) rightsChanged(dir string) {
	if dir != "." || k.saved.Load().State != synced.Equal {
		k.changed(dir)
	} else {
		clock.Wake(k.reported) // others may reach private files now
	}
}

func (k *keeper) loop(ctx context.Context) {
	due := time.NewTimer(statusWithin) // the first scan should follow the beginning of the drive's events
	defer due.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-due.C:
		case <-k.hinted:
		}

		k.awaitBurst(ctx)
		if k.takeTurn(ctx) {
			k.round(ctx)
			<-k.turn
		}
		due.Reset(time.Until(k.pair.Due()))
	}
}

// awaitBurst lets the events of one act, such as both ends of a rename, come into one round.
func (k *keeper) awaitBurst(ctx context.Context) {
	for began := time.Now(); clock.Sleep(ctx, burstPause) && time.Since(began) < burstMax; {
		select {
		case <-k.hinted:
		default:
			return
		}
	}
}

func (k *keeper) takeTurn(ctx context.Context) bool {
	select {
	case k.turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// round returns the report after one round, which includes its error.
func (k *keeper) round(ctx context.Context) Report {
	began := time.Now()
	k.local.checkRoot()
	if k.pair.Round(ctx) == nil {
		k.loaded.Store(true)
	}
	if time.Since(began) > longRound {
		debug.FreeOSMemory()
	}

	r := k.report()
	if ctx.Err() == nil {
		k.save(r)
	}
	return r
}

// settle carries out a decision, scans everything, and returns when no work is left that could be done soon.
func (k *keeper) settle(ctx context.Context, d Decision) (r Report, err error) {
	if !k.takeTurn(ctx) {
		return r, errStopped
	}
	defer func() {
		<-k.turn
		clock.Wake(k.hinted) // the loop needs a new timer
	}()

	k.pair.Hint(".")
	if err := k.decide(ctx, d); err != nil {
		return r, err
	}
	for range settleRounds {
		r = k.round(ctx)
		next := time.Until(k.pair.Due())
		if (r.State != synced.Copying && (r.State != synced.Waiting || next > burstMax)) || !clock.Sleep(ctx, next) {
			break
		}
	}

	if ctx.Err() != nil {
		return r, errStopped
	}
	return r, nil
}

// decide ends a pause. A round must first show that there is one.
func (k *keeper) decide(ctx context.Context, d Decision) error {
	if d == NoDecision {
		return nil
	}
	switch r := k.round(ctx); {
	case r.State != synced.Paused:
		return nil
	case d == Keep && r.Cause != synced.RootMissing:
		return k.pair.Keep(ctx)
	case d == Delete && r.Cause == synced.TooManyRemovals:
		return k.pair.AllowRemovals()
	default:
		return cli.Hint(fault.New("sync resume", fault.Refused, "--%s does not help: %s", d, r.Reason), "%s", r.Cure)
	}
}

func (k *keeper) report() Report {
	r := Report{Folder: k.Folder, PairReport: k.pair.Report(), Note: k.local.note()}
	r.Cure = strings.ReplaceAll(r.Cure, " DIR", " "+cli.Quoted(k.Local))
	for i := range r.Stuck {
		r.Stuck[i].Path = forJSON(r.Stuck[i].Path)
	}
	for i := range r.Conflicts {
		r.Conflicts[i] = forJSON(r.Conflicts[i])
	}
	for i := range r.PrivateFiles {
		r.PrivateFiles[i] = forJSON(r.PrivateFiles[i])
	}
	if !k.loaded.Load() {
		r.Conflicts = k.saved.Load().Conflicts
	}
	return r
}

// forJSON quotes a name that is not UTF-8.
func forJSON(name string) string {
	if utf8.ValidString(name) {
		return name
	}
	return cli.Printable(name)
}

// save logs and stores the problems of a report if they have changed. Ordinary rounds write nothing.
func (k *keeper) save(r Report) {
	defer clock.Wake(k.reported)
	r.Files = 0
	r.Done = synced.FileCount{}
	r.Total = synced.FileCount{}
	if r.State == synced.Copying {
		r.State = synced.Equal
		if r.StuckCount > 0 {
			r.State = synced.Waiting
		}
	}

	if last := k.saved.Swap(&r); reflect.DeepEqual(*last, r) ||
		(last.State == synced.Offline && r.State == last.State) {
		return
	}
	k.log.Info(strings.TrimSuffix(string(r.State)+": "+r.Reason, ": "), "unsent", r.StuckCount,
		"conflicts", len(r.Conflicts))
	if err := k.store.write(k.ID+reportExt, r); err != nil {
		k.log.Warn("cannot save the report", "err", err)
	}
}
