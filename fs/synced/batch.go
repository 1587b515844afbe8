package synced

import (
	"cmp"
	"context"
	"slices"
)

// The steps of a batch share their syncs, their queries for writers, and their records in the base. A batch that is
// interrupted is copied again, so batches shrink while the link keeps failing.
const (
	batchFiles    = 1024
	batchBytesMax = 256 << 20
	batchBytesMin = 1 << 20
)

func (r *syncRound) execute(plan *syncPlan) error {
	var total FileCount
	for _, steps := range plan {
		for _, s := range steps {
			total.add(s.copySize())
		}
	}
	r.addToCount(&r.report.Total, total)

	// Documents do not wait for the videos of the same round.
	slices.SortStableFunc(plan[stageCopy], func(a, b planStep) int {
		return cmp.Compare(a.copySize().Bytes/(16*largeFileBytes), b.copySize().Bytes/(16*largeFileBytes))
	})

	for stage, steps := range plan {
		for len(steps) > 0 {
			b := r.newBatch(planStage(stage), steps)
			clear(steps[:len(b.steps)])
			steps = steps[len(b.steps):]
			if err := b.finish(b.run()); err != nil {
				r.batchBytes = max(r.batchBytes/4, batchBytesMin)
				return err
			}
			r.enforceOldVersionsLimit()
			r.batchBytes = min(r.batchBytes+b.bytes, batchBytesMax)
		}
	}
	return nil
}

type stepBatch struct {
	*syncRound
	stage planStage
	steps []*runningSyncStep
	bytes int64
}

// newBatch takes as many of the first steps as fit, and at least one.
func (r *syncRound) newBatch(stage planStage, steps []planStep) *stepBatch {
	b := &stepBatch{syncRound: r, stage: stage}
	for _, s := range steps[:min(len(steps), batchFiles)] {
		if len(b.steps) > 0 && b.bytes+s.copySize().Bytes > r.batchBytes {
			break
		}
		b.steps = append(b.steps, newRunningSyncStep(r, s))
		b.bytes += s.copySize().Bytes
	}
	if !stage.isOrdered() {
		b.interleave()
	}
	return b
}

// interleave lets the workers be in different directories, because the kernel changes one name of a directory at a
// time. Git directories come first, so that their references change close together.
func (b *stepBatch) interleave() {
	rankInDir := map[*runningSyncStep]int{}
	countByDir := map[*diffItem]int{}
	for _, j := range b.steps {
		if !j.item.inGit {
			countByDir[j.item.parent]++
			rankInDir[j] = countByDir[j.item.parent]
		}
	}
	slices.SortStableFunc(b.steps, func(x, y *runningSyncStep) int { return rankInDir[x] - rankInDir[y] })
}

// run fails only if the round cannot go on. A step that fails drops out, and leaves its intent to
// syncRound.settleIntents.
func (b *stepBatch) run() error {
	b.fetchCopyVersions(local)
	b.forEachStep((*runningSyncStep).writeDraft)
	b.forEachStep((*runningSyncStep).checkDocument)
	if b.stage != stageMakeDirs {
		b.awaitQuiet()
	}

	b.checkPaths((*runningSyncStep).syncBefore, Tree.Sync)
	b.fetchCopyVersions(drive)
	if err := b.saveChanges((*runningSyncStep).intent); err != nil {
		return err
	}

	b.checkPaths((*runningSyncStep).findWriters, Tree.Writers)
	b.checkRepositories()
	b.forEachStep((*runningSyncStep).apply)
	b.examineDisplaced()
	b.checkPaths((*runningSyncStep).syncAfter, Tree.Sync)
	if err := b.saveChanges((*runningSyncStep).result); err != nil {
		return err
	}

	for j := range b.liveSteps {
		j.updateChunks()
	}
	return nil
}

// liveSteps yields the steps that have not failed.
func (b *stepBatch) liveSteps(yield func(*runningSyncStep) bool) {
	for _, j := range b.steps {
		if j.err == nil && !yield(j) {
			return
		}
	}
}

func (b *stepBatch) forEachStep(work func(*runningSyncStep) error) {
	b.noteFailures()
	workers := b.opts.Workers
	ordered := b.stage.isOrdered()
	if ordered {
		workers = 1
	}

	InParallel(workers, len(b.steps), func(i int) {
		j := b.steps[i]
		j.err = cmp.Or(j.err, context.Cause(b.ctx), j.checkDependencies())
		if j.err == nil {
			j.err = b.stopIfOffline(work(j))
		}
		if ordered {
			j.noteFailure()
		}
	})
}

func (b *stepBatch) noteFailures() {
	for _, j := range b.steps {
		j.noteFailure()
	}
}

func (b *stepBatch) checkPaths(gather func(*runningSyncStep, *pathCheckBatch), call func(Tree, []string) []error) {
	var q pathCheckBatch
	for j := range b.liveSteps {
		gather(j, &q)
	}
	q.run(b.syncRound, call)
}

func (b *stepBatch) saveChanges(changeOf func(*runningSyncStep) (c *baselinePathUpdate, newSerial bool)) error {
	if err := context.Cause(b.ctx); err != nil {
		return err
	}

	var changes []baselinePathUpdate
	newSerial := false
	b.noteFailures()
	for j := range b.liveSteps {
		j.err = j.checkDependencies()
		if j.err != nil { // the base takes no entry without its directory
			continue
		}
		if c, needs := changeOf(j); c != nil {
			changes = append(changes, *c)
			newSerial = newSerial || needs
		}
	}
	return b.save(changes, newSerial)
}

// checkRepositories stops the steps in repositories that have changed. Further objects can do no harm.
func (b *stepBatch) checkRepositories() {
	results := map[*gitRepo]error{}
	for j := range b.liveSteps {
		if j.repo == nil || b.stage < stageCopy {
			continue
		}
		if _, known := results[j.repo]; !known {
			results[j.repo] = b.checkRepository(j.repo)
		}
		j.err = results[j.repo]
	}
}

// examineDisplaced finds the files that a program has reached between their last check and their displacement.
func (b *stepBatch) examineDisplaced() {
	var displaced []*tempFile
	for j := range b.liveSteps {
		if j.staged != nil {
			displaced = append(displaced, j.staged)
		}
	}
	b.examineStaged(displaced)
	for j := range b.liveSteps {
		if j.staged != nil {
			j.err = j.putBackIfNeeded()
		}
	}
}

// finish clears up after run, notes the stuck files, and returns the error of the round.
func (b *stepBatch) finish(err error) error {
	b.noteFailures()
	var leftovers []*tempFile
	for _, j := range b.steps {
		if j.draftPath != "" {
			leftovers = append(leftovers, &tempFile{side: j.target, path: j.draftPath})
		}
		if j.staged != nil {
			leftovers = append(leftovers, j.staged)
		}

		j.err = cmp.Or(j.err, err)
		switch {
		case j.err == nil:
			j.hintRemainingWork()
		case j.op == opMove && delayMaxOfFile(j.err) == failureDelayMax:
			b.failedRenames[j.change.from] = true
			j.hintRemainingWork()
		case j.op == opMove:
			b.stuckPaths[j.path] = j.err
			b.stuckPaths[j.change.from] = j.err
		case !j.item.parent.anyAbove((*diffItem).isHeld): // or else the directory is listed, and tried again as a whole
			b.stuckPaths[j.path] = j.err
		}
	}

	b.clearTempFiles(leftovers)
	return cmp.Or(context.Cause(b.ctx), err)
}
