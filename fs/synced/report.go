package synced

import (
	"cmp"
	"errors"
	"slices"
	"time"
)

// PairState sums up a pair in one word.
type PairState string

// The states.
const (
	Equal   PairState = "equal"
	Copying PairState = "copying" // or looking for changes
	Offline PairState = "offline"
	Waiting PairState = "waiting" // all is equal but the stuck files
	Paused  PairState = "paused"
)

// PauseCause is the kind of a pause.
type PauseCause string

// The causes.
const (
	RootMissing        PauseCause = "root_missing"
	RootReplaced       PauseCause = "root_replaced"
	WentBack           PauseCause = "went_back"
	TooManyRemovals    PauseCause = "too_many_removals"
	RepositoryConflict PauseCause = "repository_conflict"
)

// PauseError is the error of a round that would have had to guess. Each round finds it again, until its cause is gone.
// In the cure, DIR stands for the local folder.
type PauseError struct {
	Cause        PauseCause
	Reason, Cure string
}

func (p *PauseError) Error() string { return p.Reason }

// FileCount counts files and their bytes.
type FileCount struct {
	Files int   `json:"files"`
	Bytes int64 `json:"bytes"`
}

func (c *FileCount) add(o FileCount) {
	c.Files += o.Files
	c.Bytes += o.Bytes
}

// StuckPath is a path that is left as it is, with all below it.
type StuckPath struct {
	Path    string    `json:"path"`
	Reason  string    `json:"reason"`
	Cure    string    `json:"cure"`
	Since   time.Time `json:"since"`   // or since the pair is online again
	Skipped bool      `json:"skipped"` // it is not meant to travel
}

// SyncPreview is the work of a first round.
type SyncPreview struct {
	Upload    FileCount   `json:"upload"`
	Download  FileCount   `json:"download"`
	Equal     int         `json:"equal"`
	Conflicts []string    `json:"conflicts,omitempty"` // whose local side will become a conflict copy
	Stuck     []StuckPath `json:"stuck,omitempty"`

	ClosedHere []string `json:"-"` // as in Report

	Ignored   []PatternMatches `json:"ignored,omitempty"`
	Unignored []string         `json:"unignored,omitempty"` // files that begin to travel with a new list
}

// PairReport describes a pair.
type PairReport struct {
	State  PairState  `json:"state"`
	Cause  PauseCause `json:"cause,omitempty"`  // of a pause
	Reason string     `json:"reason,omitempty"` // why it is offline or paused
	Cure   string     `json:"cure,omitempty"`

	Files int       `json:"files"` // on which both sides agree
	Done  FileCount `json:"done"`  // of the copies of the latest round
	Total FileCount `json:"total"`

	Stuck      []StuckPath `json:"stuck,omitempty"`     // up to 1000, the oldest first, skipped ones last
	StuckCount int         `json:"stuck_count"`         // without the skipped ones
	Conflicts  []string    `json:"conflicts,omitempty"` // the conflict copies that both sides have

	// ClosedHere has up to 1000 inner directories of the user whose mode is private here, but not on the drive.
	ClosedHere []string `json:"closed_here,omitempty"`
	// PrivateFiles has up to 1000 files whose mode is private here, but lets others read on the drive.
	PrivateFiles []string `json:"private_files,omitempty"`

	Old OldVersionsReport `json:"old,omitzero"`
}

// OldVersionsReport tells of earlier versions of local files that do not stay for just seven days.
type OldVersionsReport struct {
	TrimmedOn string   `json:"trimmed_on,omitempty"` // the last day of the past week on which some made room
	Changed   []string `json:"changed,omitempty"`    // up to 1000 that a program has changed, and which stay
}

const listedMax = 1000

func (p *FolderPair) addToCount(sum *FileCount, more FileCount) {
	p.mu.Lock()
	defer p.mu.Unlock()
	sum.add(more)
}

// Report touches no folder.
func (p *FolderPair) Report() PairReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.report
	r.Stuck = slices.Clone(r.Stuck)
	r.Conflicts = slices.Clone(r.Conflicts)
	r.PrivateFiles = slices.Clone(r.PrivateFiles)

	switch pause, paused := errors.AsType[*PauseError](cmp.Or(p.roundFailure.err, p.removalsPause)); {
	case paused:
		r.State = Paused
		r.Cause = pause.Cause
		r.Reason = pause.Reason
		r.Cure = pause.Cure
	case p.roundFailure.err != nil:
		r.State = Offline
		r.Reason = p.roundFailure.err.Error()
		r.Cure = adviceFor(p.roundFailure.err)
	case p.running || !p.hints.isEmpty():
		r.State = Copying
	case r.StuckCount > 0:
		r.State = Waiting
	default:
		r.State = Equal
	}
	return r
}

// updateStuckList prepares that part of the report, after a change of the problems. The caller holds p.mu.
func (p *FolderPair) updateStuckList() {
	var unsent, others []string
	for _, path := range sortedKeys(p.problems) {
		if isSkipped(p.problems[path].err) {
			others = append(others, path)
		} else {
			unsent = append(unsent, path)
		}
	}

	slices.SortFunc(unsent, func(a, b string) int {
		return cmp.Or(p.problems[a].stuckSince.Compare(p.problems[b].stuckSince), cmp.Compare(a, b))
	})
	p.report.Stuck = nil
	p.report.StuckCount = len(unsent)
	for _, path := range append(unsent, others...)[:min(len(p.problems), listedMax)] {
		p.report.Stuck = append(p.report.Stuck, p.problems[path].describe(path))
	}
}
