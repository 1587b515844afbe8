package echo

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
)

const (
	passIntervalMin  = 50 * time.Millisecond // least time between two passes through the queue
	retryAfter       = 250 * time.Millisecond
	triesMax         = 4
	chunkSize        = 128 // events that share a question to their writer
	floodTimeDivisor = 30  // during a flood, replays get the time divided by this
)

// WatchedMount is the kernel's side of a Replayer.
type WatchedMount interface {
	Has(meta.Ino) bool       // the kernel knows the inode
	KnownInodes() []meta.Ino // all such inodes
	// Watches returns the inodes that inotify watches, and the processor time of that search.
	Watches() (map[meta.Ino]bool, time.Duration)
	Repeat(context.Context, Step) error // see HelperRunner.Repeat
}

// MetaSource is this peer's metadata.
type MetaSource interface {
	NewestFullView() (*meta.StateView, error)
	Released(ctx context.Context, index uint64) error
}

// CloseChecker asks the other mounts.
type CloseChecker interface {
	// ClosedFiles returns the files that w is known to have closed, when their commits are applied here. The error is
	// fault.Ended if w's session has ended, so that its files may be incomplete. So may those that it has written
	// up to the log index redone, from the journal of an earlier session.
	ClosedFiles(
		ctx context.Context, w FileWriterSessions, inos []meta.Ino,
	) (closed []meta.Ino, redone uint64, err error)
}

// ReplayCounts are the results of a Replayer.
type ReplayCounts struct {
	Repeated atomic.Uint64 // steps that have succeeded
	Gaps     atomic.Uint64 // times that watchers have missed events
	LastGap  atomic.Pointer[time.Time]
}

func (c *ReplayCounts) addGap() {
	c.LastGap.Store(new(time.Now().UTC()))
	c.Gaps.Add(1)
}

// Replayer repeats the events of a Queue that somebody watches.
type Replayer struct {
	Queue     *Queue
	Mount     WatchedMount
	State     MetaSource
	Writers   CloseChecker
	All       bool // see the constant
	Inherited bool // the mount is older than this daemon, so its watchers have missed events
	Counts    *ReplayCounts
	Log       *slog.Logger

	watches   watchTracker
	nextPass  time.Time // of the pass that the remaining events need; zero: none
	gapSince  time.Time // of a loss that the watchers have not heard of; zero: none
	hasWarned bool

	postponedDirs map[meta.Ino]bool // directories whose new names this pass has left for a later one
}

// eventSnapshot is an event with its state at one moment.
type eventSnapshot struct {
	*queuedEvent
	latestInodeChange
}

// Run repeats events until ctx ends.
func (r *Replayer) Run(ctx context.Context) error {
	r.watches = watchTracker{mount: r.Mount, watchesAll: r.All, newDirTimes: map[meta.Ino]time.Time{}}
	r.Queue.startAccepting(r.Inherited)
	for r.runPass(ctx); clock.Sleep(ctx, passIntervalMin); r.runPass(ctx) {
		var due <-chan time.Time
		if !r.nextPass.IsZero() {
			due = time.After(time.Until(r.nextPass))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.Queue.wake:
		case <-due:
		}
	}
	return nil
}

// runPass looks at each waiting event once.
func (r *Replayer) runPass(ctx context.Context) {
	events, lost := r.Queue.pendingEvents()
	r.nextPass = time.Time{}
	r.postponedDirs = map[meta.Ino]bool{}
	if lost {
		r.gapSince = time.Now()
	}
	if len(r.watches.newDirTimes) > 0 {
		r.watches.refreshWatches()
	}

	for chunk := range slices.Chunk(events, chunkSize) {
		began := time.Now()
		stepsBefore := r.Counts.Repeated.Load()
		r.replayNames(ctx, r.dueEvents(chunk, true))
		r.replayChanges(ctx, r.dueEvents(chunk, false))
		if r.Counts.Repeated.Load() > stepsBefore {
			r.pauseDuringFlood(ctx, began)
		}
		if ctx.Err() != nil {
			return
		}
	}

	if !r.gapSince.IsZero() {
		r.reportGap(ctx)
	}
}

// pauseDuringFlood pauses after some work during a flood, because a watcher that follows a copy closely ends its
// delegations.
func (r *Replayer) pauseDuringFlood(ctx context.Context, began time.Time) {
	for end := began.Add(floodTimeDivisor * time.Since(began)); ; {
		if wait := min(time.Until(end), time.Until(r.Queue.floodEnd())); wait <= 0 || !clock.Sleep(ctx, wait) {
			return
		}
	}
}

// dueEvents returns the events of names, or the others, without those that wait for their next try.
func (r *Replayer) dueEvents(events []*queuedEvent, nameEvents bool) (due []eventSnapshot) {
	for _, e := range events {
		if e.isNameEvent() != nameEvents {
			continue
		}
		event := eventSnapshot{e, r.Queue.stateOf(e)}
		if wait := time.Until(event.lastTry.Add(event.retryPause())); wait > 0 {
			r.schedulePass(wait)
		} else {
			due = append(due, event)
		}
	}
	return due
}

// retryPause is the time between two tries. It grows for a file that stays open without changes, such as an idle
// database.
func (s eventSnapshot) retryPause() time.Duration {
	return min(max(s.lastTry.Sub(s.at)/40, retryAfter), time.Minute)
}

func (r *Replayer) schedulePass(wait time.Duration) {
	if at := time.Now().Add(wait); r.nextPass.IsZero() || at.Before(r.nextPass) {
		r.nextPass = at
	}
}

// postpone leaves an event for another try.
func (r *Replayer) postpone(event eventSnapshot) {
	event.lastTry = time.Now()
	r.schedulePass(event.retryPause())
}

// isReady reports whether an event may be repeated now. It discards an unwatched one.
func (r *Replayer) isReady(ctx context.Context, event eventSnapshot, status eventWatchVerdict) bool {
	switch {
	case status == unwatched:
		r.Queue.finish(event.queuedEvent, event.latestInodeChange)
	case status == unknown:
		r.schedulePass(2 * passIntervalMin)
	case r.State.Released(ctx, event.index) != nil: // until then, the watcher would read the old state
		r.postpone(event)
	default:
		return true
	}
	return false
}

// finishOrRetry ends an event after its steps, or leaves it for another try. A true event that is refused is a gap.
func (r *Replayer) finishOrRetry(event eventSnapshot, err error) {
	if isTransient(err) {
		event.failedTries++
		if event.failedTries < triesMax {
			r.postpone(event)
			return
		}
		r.gapSince = time.Now()
		if !r.hasWarned {
			r.Log.Warn("cannot tell inotify of a change; status counts further gaps", "inode", event.ino, "err", err)
		}
		r.hasWarned = true
	} else if needsTouch(err) {
		r.Counts.addGap()
	}

	event.failedTries = 0
	r.Queue.finish(event.queuedEvent, event.latestInodeChange)
}

// isTransient reports whether a step has failed, and may succeed later.
func isTransient(err error) bool {
	return err != nil && err != Outdated && err != InUse && !errors.Is(err, errForbidden)
}

// errForbidden means that the kernel will never accept a step of this daemon's user.
var errForbidden = errors.New("the kernel refuses the call")

// runStep finds the paths of a step, and runs it.
func (r *Replayer) runStep(
	ctx context.Context, call CallKind, e *queuedEvent, from, to meta.NameInDir, dataGen uint64,
) error {
	s := Step{
		Call:    call,
		Ino:     e.ino,
		Dir:     e.typ == meta.Dir,
		From:    StepLocation{NameInDir: from},
		To:      StepLocation{NameInDir: to},
		DataGen: dataGen,
		Insist:  e.failedTries == triesMax-1,
	}
	err := r.resolvePaths(&s.From, &s.To)
	if err == nil {
		err = r.Mount.Repeat(ctx, s)
	}
	if err == nil {
		r.Counts.Repeated.Add(1)
	}
	return err
}

func (r *Replayer) resolvePaths(places ...*StepLocation) error {
	v, err := r.State.NewestFullView()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, p := range places {
		if p.Dir == 0 {
			continue
		}
		path, err := v.Path(p.Dir)
		if err != nil {
			return err
		}
		if path == "" {
			return Outdated
		}
		p.Path = "." + path
	}
	return nil
}

// reportGap gives ATTRIB to the watched directories.
func (r *Replayer) reportGap(ctx context.Context) {
	r.watches.refreshWatches()

	// Only a search from after the loss finds all watchers that have missed events.
	if r.watches.searchedAt.Before(r.gapSince) {
		r.schedulePass(retryAfter)
		return
	}

	inos := slices.Collect(maps.Keys(r.watches.watchedInodes))
	if r.All {
		inos = r.Mount.KnownInodes()
	}
	r.gapSince = (time.Time{})
	if len(inos) > 0 {
		r.Counts.addGap()
	}

	for _, ino := range inos {
		if n, _, err := r.statWithNames(ino); err == nil && n.Type == meta.Dir && ctx.Err() == nil {
			_ = r.touchDir(ctx, ino) // the gap is counted
		}
	}
}

func (r *Replayer) touchDir(ctx context.Context, dir meta.Ino) error {
	return r.runStep(ctx, Touch, &queuedEvent{ino: dir, typ: meta.Dir}, meta.NameInDir{}, dotEntry(dir), 0)
}

// dotEntry is a name that every directory has, even the root.
func dotEntry(dir meta.Ino) meta.NameInDir { return meta.NameInDir{Dir: dir, Name: "."} }
