package synced

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file guards a folder against the loss of most of its files.

const (
	guardedFilesMin = 20          // files in the folder
	streakGap       = time.Minute // without a removal, after which the count begins anew
)

var errWithheld = newReason("it was removed or emptied on one side", "decide with dfsctl sync resume")

// massDeletionDetector counts removals that follow each other closely. New files make up for removed ones.
type massDeletionDetector struct {
	filesAtStart          int // when it began
	removedPaths          map[string]bool
	lostCount, addedCount int
	lastRemovalAt         time.Time
	isGrowing             bool // so the last pass has put its removals off
}

// losesFile reports whether a step removes or empties a file.
func (s planStep) losesFile() bool {
	return s.op == opRemove ||
		(s.op == opCopyFile && !s.conflict && s.item.current[s.source()].Size == 0 && s.item.current[s.target].Size > 0)
}

// guardRemovals takes the removals out of a plan while more keep coming, and during a pause.
func (r *syncRound) guardRemovals(plan *syncPlan) {
	streak := &r.deletionDetector
	now := r.opts.Now()
	if r.mayRemove {
		*streak = massDeletionDetector{}
		r.notes.Paused = false
		return
	}

	if !streak.isGrowing && now.Sub(streak.lastRemovalAt) > streakGap {
		*streak = massDeletionDetector{filesAtStart: r.base.fileCount, removedPaths: map[string]bool{}}
	}

	lostInPass := 0
	netRemovedBefore := len(streak.removedPaths) - streak.addedCount
	for _, steps := range plan {
		for _, s := range steps {
			if s.op == opCopyFile && s.item.base == absentNode {
				streak.addedCount++
			} else if s.losesFile() {
				if !(s.op == opRemove && s.item.inGit && s.repo.hasPacks(s.source())) {
					lostInPass++
					if !streak.removedPaths[s.item.path()] {
						streak.lostCount++
					}
				}
				streak.removedPaths[s.item.path()] = true
				streak.lastRemovalAt = now
			}
		}
	}
	isMajority := func(lost, files int) bool { return files >= guardedFilesMin && 2*lost > files }
	r.notes.Paused = r.notes.Paused || isMajority(lostInPass, r.base.fileCount) ||
		(lostInPass > 0 && isMajority(streak.lostCount-streak.addedCount, streak.filesAtStart))

		// While removals keep coming, they are put off, because together they may still turn out to be a majority.
	newRemovals := len(streak.removedPaths) - streak.addedCount - netRemovedBefore
	streak.isGrowing = !r.notes.Paused && streak.filesAtStart >= guardedFilesMin && newRemovals > 0 &&
		(streak.isGrowing || newRemovals >= guardedFilesMin || r.hasNewHints())

	if streak.isGrowing || r.notes.Paused {
		r.withholdRemovals(plan)
	}
}

// withholdRemovals drops the steps that take files, and the removals of directories. A git directory waits as a whole
// or not at all, because a reference that stayed would hide its packed successor.
func (r *syncRound) withholdRemovals(plan *syncPlan) {
	repoMustWait := map[*gitRepo]bool{}
	anyWithheld := false
	for _, steps := range plan {
		for _, s := range steps {
			if _, known := repoMustWait[s.repo]; s.losesFile() && s.item.inGit && !known {
				repoMustWait[s.repo] = r.deletionDetector.isGrowing || s.repo.hasLostEssentialFiles()
			}
			anyWithheld = anyWithheld || (s.losesFile() && (!s.item.inGit || repoMustWait[s.repo]))
		}
	}

	for stage := range plan {
		plan[stage] = slices.DeleteFunc(plan[stage], func(s planStep) bool {
			switch {
			case s.item.inGit && !repoMustWait[s.repo],
				!s.item.inGit && !s.losesFile() && !(s.op == opRemoveDir && anyWithheld):
				return false
			case r.deletionDetector.isGrowing:
				r.revisit(s.item.path())
			case s.losesFile():
				r.stuckPaths[s.item.path()] = errWithheld
			}
			return true
		})
	}
}

// hasLostEssentialFiles reports whether a side has lost files that git itself would not have removed.
func (r *gitRepo) hasLostEssentialFiles() bool {
	return slices.ContainsFunc(sides[:], func(s pairSide) bool {
		packed := r.hasPacks(s)
		return r.dir.anyBelow(func(it *diffItem) bool {
			return it.base.info[s].Size > 0 && it.base.kind() == File && it.current[s].Size == 0 &&
				(it == r.dir.child(gitHead) ||
					((!packed || it.current[s].Kind == File) && gitObject.MatchString(it.path())))
		})
	})
}

// pauseForRemovals returns nil unless files are withheld.
func (p *FolderPair) pauseForRemovals() error {
	withheld := 0
	for _, problem := range p.problems {
		if errors.Is(problem.err, errWithheld) {
			withheld++
		}
	}
	if withheld == 0 {
		return nil
	}
	return &PauseError{TooManyRemovals,
		fmt.Sprintf("%d of %d files were removed or emptied on one side; other changes still travel", withheld,
			p.report.Files),
		"dfsctl sync resume DIR --delete does the same on the other side; --keep brings them back"}
}

// endPause lets removals travel again when none is left. One may hide behind another problem, until the user decides.
func (r *syncRound) endPause() {
	if !r.notes.Paused {
		return
	}
	for path, problem := range r.problems {
		if errors.Is(problem.err, errWithheld) ||
			(!r.userChoseKeep && !isSkipped(problem.err) && r.base.find(path) != absentNode) {
			r.userChoseKeep = false
			return
		}
	}
	r.notes.Paused = false
	r.userChoseKeep = false
	r.deletionDetector = massDeletionDetector{}
	r.revisit(".") // for the directories that have waited
}
