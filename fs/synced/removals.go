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
	files       int // when it began
	gone        map[string]bool
	lost, added int
	last        time.Time
	growing     bool // so the last pass has put its removals off
}

// losesFile reports whether a step removes or empties a file.
func (s planStep) losesFile() bool {
	return s.op == remove ||
		(s.op == copyFile && !s.conflict && s.item.current[s.source()].Size == 0 && s.item.current[s.target].Size > 0)
}

// guardRemovals takes the removals out of a plan while more keep coming, and during a pause.
func (r *syncRound) guardRemovals(plan *syncPlan) {
	streak := &r.streak
	now := r.opts.Now()
	if r.mayRemove {
		*streak = massDeletionDetector{}
		r.notes.Paused = false
		return
	}

	if !streak.growing && now.Sub(streak.last) > streakGap {
		*streak = massDeletionDetector{files: r.base.files, gone: map[string]bool{}}
	}

	lost := 0
	before := len(streak.gone) - streak.added
	for _, steps := range plan {
		for _, s := range steps {
			if s.op == copyFile && s.item.base == absentNode {
				streak.added++
			} else if s.losesFile() {
				if !(s.op == remove && s.item.inGit && s.repo.hasPacks(s.source())) {
					lost++
					if !streak.gone[s.item.path()] {
						streak.lost++
					}
				}
				streak.gone[s.item.path()] = true
				streak.last = now
			}
		}
	}
	isMajority := func(lost, files int) bool { return files >= guardedFilesMin && 2*lost > files }
	r.notes.Paused = r.notes.Paused || isMajority(lost, r.base.files) ||
		(lost > 0 && isMajority(streak.lost-streak.added, streak.files))

		// While removals keep coming, they are put off, because together they may still turn out to be a majority.
	more := len(streak.gone) - streak.added - before
	streak.growing = !r.notes.Paused && streak.files >= guardedFilesMin && more > 0 &&
		(streak.growing || more >= guardedFilesMin || r.hasNewHints())

	if streak.growing || r.notes.Paused {
		r.withholdRemovals(plan)
	}
}

// withholdRemovals drops the steps that take files, and the removals of directories. A git directory waits as a whole
// or not at all, because a reference that stayed would hide its packed successor.
func (r *syncRound) withholdRemovals(plan *syncPlan) {
	waits := map[*gitRepo]bool{}
	anyWithheld := false
	for _, steps := range plan {
		for _, s := range steps {
			if _, known := waits[s.repo]; s.losesFile() && s.item.inGit && !known {
				waits[s.repo] = r.streak.growing || s.repo.hasLostEssentialFiles()
			}
			anyWithheld = anyWithheld || (s.losesFile() && (!s.item.inGit || waits[s.repo]))
		}
	}

	for stage := range plan {
		plan[stage] = slices.DeleteFunc(plan[stage], func(s planStep) bool {
			switch {
			case s.item.inGit && !waits[s.repo], !s.item.inGit && !s.losesFile() && !(s.op == removeDir && anyWithheld):
				return false
			case r.streak.growing:
				r.revisit(s.item.path())
			case s.losesFile():
				r.stuck[s.item.path()] = errWithheld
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
			p.counts.Files),
		"dfsctl sync resume DIR --delete does the same on the other side; --keep brings them back"}
}

// endPause lets removals travel again when none is left. One may hide behind another problem, until the user decides.
func (r *syncRound) endPause() {
	if !r.notes.Paused {
		return
	}
	for path, problem := range r.problems {
		if errors.Is(problem.err, errWithheld) ||
			(!r.kept && !isSkipped(problem.err) && r.base.find(path) != absentNode) {
			r.kept = false
			return
		}
	}
	r.notes.Paused = false
	r.kept = false
	r.streak = massDeletionDetector{}
	r.revisit(".") // for the directories that have waited
}
