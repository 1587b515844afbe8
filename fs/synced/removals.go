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

// removalStreak counts removals that follow each other closely. New files make up for removed ones.
type removalStreak struct {
	files       int // when it began
	gone        map[string]bool
	lost, added int
	last        time.Time
	growing     bool // so the last pass has put its removals off
}

// losesFile reports whether a step removes or empties a file.
func (s planStep) losesFile() bool {
	return s.op == remove ||
		(s.op == copyFile && !s.conflict && s.item.now[s.source()].Size == 0 && s.item.now[s.target].Size > 0)
}

// guardRemovals takes the removals out of a plan while more keep coming, and during a pause.
func (r *syncRound) guardRemovals(p *syncPlan) {
	k := &r.streak
	now := r.opts.Now()
	if r.mayRemove {
		*k = removalStreak{}
		r.notes.Paused = false
		return
	}

	if !k.growing && now.Sub(k.last) > streakGap {
		*k = removalStreak{files: r.base.files, gone: map[string]bool{}}
	}

	lost := 0
	before := len(k.gone) - k.added
	for _, steps := range p {
		for _, s := range steps {
			if s.op == copyFile && s.item.base == absentNode {
				k.added++
			} else if s.losesFile() {
				if !(s.op == remove && s.item.inGit && s.repo.hasPacks(s.source())) {
					lost++
					if !k.gone[s.item.path()] {
						k.lost++
					}
				}
				k.gone[s.item.path()] = true
				k.last = now
			}
		}
	}
	isMajority := func(lost, files int) bool { return files >= guardedFilesMin && 2*lost > files }
	r.notes.Paused = r.notes.Paused || isMajority(lost, r.base.files) ||
		(lost > 0 && isMajority(k.lost-k.added, k.files))

		// While removals keep coming, they are put off, because together they may still turn out to be a majority.
	more := len(k.gone) - k.added - before
	k.growing = !r.notes.Paused && k.files >= guardedFilesMin && more > 0 &&
		(k.growing || more >= guardedFilesMin || r.hasNewHints())

	if k.growing || r.notes.Paused {
		r.withhold(p)
	}
}

// withhold drops the steps that take files, and the removals of directories. A git directory waits as a whole or not at
// all, because a reference that stayed would hide its packed successor.
func (r *syncRound) withhold(p *syncPlan) {
	waits := map[*gitRepo]bool{}
	some := false
	for _, steps := range p {
		for _, s := range steps {
			if _, known := waits[s.repo]; s.losesFile() && s.item.inGit && !known {
				waits[s.repo] = r.streak.growing || s.repo.isGutted()
			}
			some = some || (s.losesFile() && (!s.item.inGit || waits[s.repo]))
		}
	}

	for stage := range p {
		p[stage] = slices.DeleteFunc(p[stage], func(s planStep) bool {
			switch {
			case s.item.inGit && !waits[s.repo], !s.item.inGit && !s.losesFile() && !(s.op == removeDir && some):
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

// isGutted reports whether a side has lost files that git itself would not have removed.
func (r *gitRepo) isGutted() bool {
	return slices.ContainsFunc(sides[:], func(s pairSide) bool {
		packed := r.hasPacks(s)
		return r.dir.anyBelow(func(it *diffItem) bool {
			return it.base.info[s].Size > 0 && it.base.kind() == File && it.now[s].Size == 0 &&
				(it == r.dir.child(gitHead) ||
					((!packed || it.now[s].Kind == File) && gitObject.MatchString(it.path())))
		})
	})
}

// pauseForRemovals returns nil unless files are withheld.
func (p *FolderPair) pauseForRemovals() error {
	withheld := 0
	for _, pr := range p.problems {
		if errors.Is(pr.err, errWithheld) {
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
	for path, pr := range r.problems {
		if errors.Is(pr.err, errWithheld) || (!r.kept && !isSkipped(pr.err) && r.base.find(path) != absentNode) {
			r.kept = false
			return
		}
	}
	r.notes.Paused = false
	r.kept = false
	r.streak = removalStreak{}
	r.revisit(".") // for the directories that have waited
}
