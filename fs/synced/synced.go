// Package synced keeps an ordinary local folder equal to a folder of the drive, so that its files can be changed
// without a network. It uses both folders as any program would, through the interface Tree.
//
// The base is the last state on which both sides agreed (basetree.go, basefile.go). A round compares hinted paths with
// it (scan.go), and waits until they are quiet (round.go). A pure function turns the differences into steps (plan.go),
// which run in batches (batch.go, job.go). No step overwrites or unlinks a user's file: the file is moved aside, and
// examined there (displaced.go). An upload writes only the changed chunks of a large file (patch.go, chunks.go).
// DESIGN.md has the rules and their reasons.
//
// A FolderPair has no goroutine and no timer. Its owner passes on events with Hint, and calls Round when it is Due.
package synced

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	quietTime        = 2 * time.Second       // for which a change must last before it travels
	stampTime        = 50 * time.Millisecond // after which a write gives a file another ctime
	fullScanInterval = 24 * time.Hour
	passesMax        = 8 // of one round; the next round does the rest
)

// Options describe a pair of folders.
type Options struct {
	ID           string // from NewID; it stays the same for the life of the pair
	Local, Drive TreeOpener
	// Ignore has patterns of glob.Match. One with a slash matches a path from the top, any other a name. "**" stands
	// for any number of directories.
	Ignore []string
	Paths  []string // the absolute paths of the folders, with which a pattern may begin

	Now     func() time.Time                          // time.Now by default
	Sleep   func(context.Context, time.Duration) bool // clock.Sleep by default
	Workers int                                       // files that are copied at once; 16 by default
}

// FolderPair is a synced folder. Hint, Ignores, Due and Report may be called at any time, the other methods one at a
// time. Only one process may use a pair.
type FolderPair struct {
	opts             Options
	ignore           ignoreRules
	tempNameCounter  atomic.Uint32
	oldVersionBytes  atomic.Int64    // of the old versions that may be dropped
	base             *lastSyncedTree // nil until it is loaded
	failedRenames    map[string]bool // paths whose rename has failed, and which are copied instead
	mayRemove        bool            // see AllowRemovals
	userChoseKeep    bool            // Keep has answered the pause in the notes
	deletionDetector massDeletionDetector
	notes            persistedPairState // loaded with the base
	batchBytes       int64
	outlineThreshold int
	chunking         chunkRules

	mu            sync.Mutex
	hints         *subtreesToRescan
	problems      map[string]syncProblem // by path; only a round changes it
	running       bool
	roundFailure  syncProblem // of the last round as a whole
	removalsPause error       // for removals, during which rounds go on
	nextScan      time.Time
	report        PairReport // without the state and its reason
}

// New returns a pair whose first round scans everything. It touches no folder.
func New(opts Options) (*FolderPair, error) {
	if !validID.MatchString(opts.ID) {
		return nil, fault.New("sync", fault.Invalid, "%q is not the id of a synced folder", opts.ID)
	}
	ignore, err := parsePatterns(opts.Ignore, opts.Paths...)
	if err != nil {
		return nil, err
	}

	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Sleep == nil {
		opts.Sleep = clock.Sleep
	}

	opts.Workers = cmp.Or(opts.Workers, 16)
	p := &FolderPair{
		opts:             opts,
		ignore:           ignore,
		batchBytes:       batchBytesMax,
		outlineThreshold: outlineItemsMin,
		chunking:         defaultChunkRules,
		hints:            &subtreesToRescan{all: true},
		failedRenames:    map[string]bool{},
		problems:         map[string]syncProblem{},
	}
	p.notes.Pair = opts.ID
	p.notes.storedText = p.notes.text()
	p.tempNameCounter.Store(uint32(opts.Now().UnixMicro()))
	return p, nil
}

// Hint makes the next round look at a path and all below it. It reports whether the path is of interest.
func (p *FolderPair) Hint(name string) bool {
	if name = path.Clean(name); isOutside(name) {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if database, suffix := cutSidecar(path.Base(name)); suffix != "" && p.Ignores(name) {
		name = join(path.Dir(name), database)
	}
	if rescuedDraft.MatchString(path.Base(name)) { // it may appear after the scan that follows a lost connection
		name = path.Dir(name)
	}

	// An ignored file matters only if it has kept its directory from being removed.
	if p.Ignores(name) {
		if name = path.Dir(name); !errors.Is(p.problems[name].err, errNotEmpty) {
			return false
		}
	}
	p.hints.add(name)
	return true
}

// Ignores reports whether a path is left alone, with all below it.
func (p *FolderPair) Ignores(name string) bool { return p.ignore.covers(name) }

// Due returns the time of the next round, unless a hint comes first.
func (p *FolderPair) Due() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.roundFailure.err != nil:
		return p.roundFailure.retryAt
	case !p.hints.isEmpty():
		return p.opts.Now()
	}

	due := p.nextScan
	for _, problem := range p.problems {
		if problem.isDue(due) {
			due = problem.retryAt
		}
	}
	return due
}

// Round makes the hinted paths equal, and tries stuck files again if they are due. A stuck file is no error, nor is a
// pause for removals. The error is another *PauseError, or else the reason why the pair is offline.
func (p *FolderPair) Round(ctx context.Context) error {
	if !p.beginRound() {
		return nil
	}
	err := p.withTrees(ctx, (*syncRound).run)
	p.endRound(err)
	return err
}

// beginRound turns the work that is due into hints, and reports whether there is any work.
func (p *FolderPair) beginRound() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.opts.Now()
	if !now.Before(p.nextScan) {
		p.hints.add(".")
		p.nextScan = now.Add(fullScanInterval)
	}
	for name, problem := range p.problems {
		if problem.isDue(now) {
			p.hints.add(name)
		}
	}

	p.running = !p.hints.isEmpty() || p.roundFailure.err != nil
	if p.running {
		p.report.Done = FileCount{}
		p.report.Total = FileCount{}
	}
	return p.running
}

func (p *FolderPair) endRound(err error) {
	p.mayRemove = false
	if err == nil {
		p.clearRoundFailure()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = false
	if err != nil {
		p.roundFailure = p.roundFailure.afterFailure(err, p.opts.Now(), delayMaxOfRound(err))
	}
	if p.base != nil {
		p.report.Files = p.base.fileCount
		p.report.Conflicts = sortedKeys(p.base.conflicts)
		p.report.ClosedHere, p.report.PrivateFiles = p.base.listPrivatePaths()
	}
	p.removalsPause = p.pauseForRemovals()
}

// clearRoundFailure ends the state of being offline or paused. That time does not count for the age of stuck files.
func (p *FolderPair) clearRoundFailure() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.roundFailure.err == nil {
		return
	}
	p.roundFailure = syncProblem{}
	for name, problem := range p.problems {
		problem.stuckSince = p.opts.Now()
		p.problems[name] = problem
	}
	p.updateStuckList()
}

// Unite starts with an empty base, so that the next round gives each side the files of the other and removes nothing.
// A new pair needs it once.
func (p *FolderPair) Unite(ctx context.Context) error {
	err := p.withTrees(ctx, (*syncRound).resetBase)
	if err == nil {
		p.clearRoundFailure()
	}
	return err
}

// Preview returns the work that would follow Unite. It changes nothing.
func (p *FolderPair) Preview(ctx context.Context) (v SyncPreview, err error) {
	err = p.withTrees(ctx, func(r *syncRound) (err error) {
		v, err = r.preview(newLastSyncedTree(r.roots, ""))
		return err
	})
	return v, err
}

// Detach removes the pair's own files from both folders, except for the old versions of local files.
func (p *FolderPair) Detach(ctx context.Context) error {
	return p.withTrees(ctx, func(r *syncRound) error {
		if err := r.loadNotes(r.trees[local]); err != nil {
			return err
		}

		p.base = newLastSyncedTree(r.roots, "")
		defer func() { p.base = nil }()
		s := r.newDiffScanner(p.base)
		if top := s.scan(nil); top.holdReason != nil {
			return top.holdReason
		}

		r.clearTempFiles(s.leftovers)
		for _, err := range r.stuckPaths {
			return err
		}
		r.sweepChunks()
		r.trees[local].Rmdir(chunksDir)
		if _, err := r.trees[local].Stat(oldDir); isAbsent(err) {
			r.trees[local].Unlink(gitIgnorePath)
		}
		return errors.Join(ignoreAbsent(r.trees[local].Unlink(basePath)),
			ignoreAbsent(r.trees[local].Unlink(notesPath)),
			r.removeMarker())
	})
}

func isAbsent(err error) bool { return errors.Is(err, fs.ErrNotExist) }

func ignoreAbsent(err error) error {
	if isAbsent(err) {
		return nil
	}
	return err
}
