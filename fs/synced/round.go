package synced

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/net/clock"
)

// syncRound is a pair whose sides are open.
type syncRound struct {
	*FolderPair
	ctx            context.Context
	stop           context.CancelCauseFunc
	trees          [2]Tree
	roots          [2]FileInfo
	largeCopySlots chan struct{} // has a value for each large file that is being copied

	stuckPaths       map[string]error // the problems of this pass, by path
	needsAnotherPass atomic.Bool      // this pass leaves work to another one

	sharedFolders struct { // see inSharedFolder
		sync.Once
		dirs []string
		err  error
	}

	notesMu clock.Mutex // for jobs that change the notes

	quietAt time.Time // see awaitQuiet

	outlineOnly, usedOutline bool // this pass works on an outline; some pass has done so
}

func (r *syncRound) run() error {
	if err := r.loadBase(); err != nil {
		return err
	}
	if err := r.checkRoots(); err != nil {
		return err
	}
	r.moveOldMarker()
	if err := r.noteTopMode(); err != nil {
		return err
	}
	if err := r.addMissingVersions(); err != nil {
		return err
	}

	defer clear(r.failedRenames)
	for range passesMax {
		unsettled, err := r.settleIntents()
		if err != nil {
			return err
		}

		r.needsAnotherPass.Store(false)
		hints := r.takeHints()
		err = r.runPass(hints, unsettled)
		r.endPass(hints, err)
		if err != nil {
			return err
		}
		if !r.needsAnotherPass.Load() {
			return r.pruneNotes()
		}
	}
	return nil
}

func (r *syncRound) takeHints() *subtreesToRescan {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hintSuccessors()
	h := r.hints
	r.hints = &subtreesToRescan{}
	return h
}

// revisit makes another pass look at a path.
func (r *syncRound) revisit(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hints.add(path)
	r.needsAnotherPass.Store(true)
}

// runPass scans the hinted paths, plans, and runs the steps.
func (r *syncRound) runPass(hints *subtreesToRescan, unsettled map[string]error) error {
	if hints.all {
		r.sweepOldVersions()
		r.sweepChunks()
	}

	scanner := r.newDiffScanner(r.base)
	scanner.unsettledPaths = unsettled
	scanner.mayUseOutline = !r.usedOutline && r.base.fileCount >= r.outlineThreshold && len(r.notes.Dropped) == 0
	top := scanner.scan(hints)
	if err := r.saveNotes(r.trees[local]); err != nil {
		return err
	}
	if err := r.recheckEra(top); err != nil {
		return err
	}

	// The base has changed, so this scan is outdated, and the next pass repeats it.
	if spared := r.protectUnignoredFiles(top); len(spared) > 0 {
		r.revisit(".")
		return r.saveInBatches(spared)
	}

	scannedAt := r.opts.Now()
	r.outlineOnly = scanner.usedOutline
	r.clearTempFiles(scanner.leftovers)
	r.holdOpenFiles(top)
	r.releaseOpenDocuments(top)
	holdRepositories(top)
	if top.anyBelow(func(it *diffItem) bool { return it.holdReason == nil && !it.isUntouched() }) {
		r.quietAt = scannedAt.Add(quietTime)
		if r.mayDraftEarly(top) {
			r.opts.Sleep(r.ctx, stampTime)
		} else {
			r.awaitQuiet()
		}
	}

	r.propagateModes(top)
	plan, err := r.hashAndPlan(top)
	if err == nil && scanner.usedOutline {
		return r.passOverOutline(plan, hints)
	}
	if err == nil {
		if r.notes.Precedence != nil {
			r.notes.Precedence.apply(plan)
		}
		r.guardRemovals(plan)
		err = r.saveNotes(r.trees[local])
	}
	if err != nil {
		return err
	}

	r.clearRoundFailure()
	releaseItems(top)
	return r.execute(plan)
}

// awaitQuiet comes before each step checks that its file is still as the scan saw it. So the file was quiet meanwhile.
func (r *syncRound) awaitQuiet() {
	if left := r.quietAt.Sub(r.opts.Now()); left > 0 {
		r.opts.Sleep(r.ctx, min(quietTime, left))
	}
	r.quietAt = time.Time{}
}

// mayDraftEarly reports whether this is a first copy that only adds names. Its drafts are written during the quiet
// time, unless a file system counts whole seconds, and so could hide a further write.
func (r *syncRound) mayDraftEarly(top *diffItem) bool {
	return r.base.fileCount == 0 && !top.anyBelow(func(it *diffItem) bool {
		return it != top &&
			(it.base != absentNode || (it.current[local].Kind != Absent && it.current[drive].Kind != Absent) ||
				(it.current[local].Ctime+it.current[drive].Ctime)%int64(time.Second) == 0)
	})
}

// endPass replaces the problems of the scanned paths. A pass that has failed gives its hints back instead.
func (r *syncRound) endPass(hints *subtreesToRescan, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.stuckPaths)
	if err != nil {
		r.hints.merge(hints)
		for path := range r.stuckPaths {
			r.hints.add(path)
		}
		return
	}

	for path := range r.problems {
		if r.stuckPaths[path] == nil && hints.covers(path) && !r.outlineOnly {
			delete(r.problems, path)
		}
	}
	for path, err := range r.stuckPaths {
		r.problems[path] = r.problems[path].afterFailure(err, r.opts.Now(), delayMaxOfFile(err))
	}
	r.updateStuckList()
}

func (r *syncRound) holdOpenFiles(top *diffItem) {
	for _, s := range sides {
		var files []*diffItem
		for it := range top.subtree() {
			if it.holdReason == nil && it.current[s].Kind == File {
				files = append(files, it)
			}
		}
		var q pathCheckBatch
		for batch := range slices.Chunk(files, batchFiles) {
			for _, it := range batch {
				q.add(s, it.path(), &it.holdReason)
			}
			q.run(r, Tree.Writers)
		}
	}
}

// hashAndPlan reads the files whose hashes the plan needs, and notes the held items as stuck.
func (r *syncRound) hashAndPlan(top *diffItem) (*syncPlan, error) {
	var files []*diffItem
	for it := range top.subtree() {
		if it.holdReason == nil && (it.needsHash(local) || it.needsHash(drive)) {
			files = append(files, it)
		}
	}

	r.findVersions(files)
	InParallel(r.opts.Workers, len(files), func(i int) { files[i].holdReason = r.stopIfOffline(r.hashItem(files[i])) })
	r.holdDocuments(top)
	if err := context.Cause(r.ctx); err != nil {
		return nil, err
	}

	plan, err := makePlan(top, r.failedRenames)
	for it := range top.subtree() {
		if it.holdReason != nil {
			r.stuckPaths[it.path()] = it.holdReason
		}
	}
	return plan, err
}

func (r *syncRound) hashItem(it *diffItem) error {
	it.hashes = new([2]fileHash)
	path := it.path()
	err := context.Cause(r.ctx)
	for _, s := range sides {
		if err == nil && it.needsHash(s) {
			it.hashes[s] = it.base.hash
			if s == local || !it.hasBaseVersion() {
				it.hashes[s], err = r.hashFile(s, path, path)
			}
			if err == nil {
				err = r.expectUnchanged(s, path, it.current[s])
			}
		}
	}
	return err
}

// releaseItems lets the memory of each item go with its step. Git directories stay for checkRepository.
func releaseItems(it *diffItem) {
	if !it.isGitDir {
		for _, child := range it.children {
			releaseItems(child)
		}
		it.children = nil
	}
}

func (r *syncRound) preview(b *lastSyncedTree) (result SyncPreview, err error) {
	scanner := r.newDiffScanner(b)
	plan, err := r.hashAndPlan(scanner.scan(nil))
	if err != nil {
		return result, err
	}

	result.Ignored = r.countMatches(scanner.ignoredPaths)
	for _, s := range slices.Concat(plan[:]...) {
		if (s.op == opCopyFile || s.op == opSetAside) && r.notes.Dropped.covers(s.item.path()) {
			result.Unignored = append(result.Unignored, s.item.path())
		}
		switch {
		case s.op == opSetAside, s.conflict:
			result.Conflicts = append(result.Conflicts, s.item.path())
		case s.op == opCopyFile && s.target == drive:
			result.Upload.add(s.copySize())
		case s.op == opCopyFile:
			result.Download.add(s.copySize())
		case s.item.hasBytes():
			result.Equal++
		case isPrivateOnlyLocally(s.item.current):
			result.ClosedHere = append(result.ClosedHere, s.item.path())
		}
	}

	for _, path := range sortedKeys(r.stuckPaths) {
		result.Stuck = append(result.Stuck,
			syncProblem{err: r.stuckPaths[path], stuckSince: r.opts.Now()}.describe(path))
	}
	return result, nil
}

// stat is Tree.Stat, for which an absent name is no error.
func (r *syncRound) stat(s pairSide, path string) (FileInfo, error) {
	info, err := r.trees[s].Stat(path)
	if err != nil {
		return FileInfo{}, onSide(s, ignoreAbsent(err))
	}
	return info, nil
}

// expectUnchanged fails unless a path is as it was.
func (r *syncRound) expectUnchanged(s pairSide, path string, was FileInfo) error {
	now, err := r.stat(s, path)
	if err == nil && !now.same(was) {
		return onSide(s, errChanged)
	}
	return err
}

// stopIfOffline returns err, and ends the round if the drive has gone offline. Otherwise each further file would wait
// for its own failure.
func (r *syncRound) stopIfOffline(err error) error {
	if err != nil && r.ctx.Err() == nil && adviceFor(err) == "" {
		if t, offlineErr := r.opts.Drive(r.ctx); offlineErr != nil {
			r.stop(offlineErr)
		} else {
			t.Close()
		}
	}
	return err
}

// pathCheckBatch gathers paths for one call on each side, and the places for their errors.
type pathCheckBatch [2]map[string][]*error

func (b *pathCheckBatch) add(s pairSide, path string, result *error) {
	if b[s] == nil {
		b[s] = map[string][]*error{}
	}
	b[s][path] = append(b[s][path], result)
}

// run makes the calls, and empties b. A result keeps its first error.
func (b *pathCheckBatch) run(r *syncRound, call func(Tree, []string) []error) {
	var answers [2][]error
	paths := [2][]string{sortedKeys(b[local]), sortedKeys(b[drive])}
	InParallel(r.opts.Workers, len(sides), func(s int) {
		if err := context.Cause(r.ctx); err != nil {
			answers[s] = slices.Repeat([]error{err}, len(paths[s]))
		} else if len(paths[s]) > 0 {
			answers[s] = call(r.trees[s], paths[s])
		}
	})

	var last error
	for _, s := range sides {
		for i, path := range paths[s] {
			for _, result := range b[s][path] {
				if *result == nil && answers[s][i] != nil {
					last = onSide(s, answers[s][i])
					*result = last
				}
			}
		}
	}
	r.stopIfOffline(last)
	*b = pathCheckBatch{}
}

// InParallel calls work for each number below n, in up to workers goroutines. One worker keeps the order.
func InParallel(workers, n int, work func(int)) {
	var next atomic.Int64
	worker := func() {
		for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
			work(i - 1)
		}
	}

	var others sync.WaitGroup
	for range min(workers, n) - 1 {
		others.Go(worker)
	}
	worker()
	others.Wait()
}
