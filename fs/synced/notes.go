package synced

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"dfs/net/fault"
)

const notesPath = basePath + ".notes"

// persistedPairState are the facts about a pair that outlast its base. Their file exists only once there is something
// to note.
type persistedPairState struct {
	Pair string `json:"pair"` // Options.ID; the notes of an earlier pair do not count
	// replaces Options.ID in the names of the pair's own files
	ID     string `json:"id,omitempty"`
	Paused bool   `json:"paused,omitempty"` // removals wait for a decision
	// set by 0.6.0, and kept for it until both sides are united
	Uniting bool                    `json:"uniting,omitempty"`
	Dropped ignoreRules             `json:"dropped,omitempty"` // see protectUnignoredFiles
	Carried ignoreRules             `json:"carried,omitempty"` // see carry.go
	Seen    []ignoreRuleDirLocation `json:"seen,omitempty"`    // likewise

	Precedence *rolledBackDriveFiles `json:"precedence,omitempty"` // until both sides are united again

	storedText string // the text of the file, or "" if that is unknown
}

func (s *persistedPairState) text() string {
	text, _ := json.Marshal(s) // it has only plain values
	return string(text) + "\n"
}

func (p *FolderPair) loadNotes(t Tree) error {
	var n persistedPairState
	text, err := readHead(t, notesPath, math.MaxInt64)
	if ignoreAbsent(err) != nil {
		return err
	}
	if err == nil && (json.Unmarshal([]byte(text), &n) != nil || (n.ID != "" && !validID.MatchString(n.ID))) {
		return fault.Advise(fmt.Errorf("%s is damaged", notesPath),
			"dfsctl sync remove DIR; delete that file; then repeat dfsctl sync add, which deletes nothing")
	}

	if n.Pair != p.opts.ID {
		n = persistedPairState{Pair: p.opts.ID}
	}
	n.storedText = n.text()
	p.notes = n
	p.dropUnlistedCarried()
	return nil
}

// saveNotes makes the notes durable, if they have changed.
func (p *FolderPair) saveNotes(t Tree) error {
	const draft = notesPath + ".new"
	text := p.notes.text()
	if text == p.notes.storedText {
		return nil
	}

	// After an error the text of the file is unknown, so the next call must write it again.
	p.notes.storedText = ""
	err := cmp.Or(ignoreAbsent(t.Unlink(draft)),
		t.Create(draft, FileInfo{Kind: File, Perm: 0o600, Mtime: p.opts.Now().UnixNano()}, "", strings.NewReader(text)),
		syncPaths(t, draft))
	if err == nil {
		err = cmp.Or(t.Rename(draft, notesPath, Replace), syncPaths(t, StateDir))
	}
	if err == nil {
		p.notes.storedText = text
	}
	return onSide(local, err)
}

// pruneNotes drops the notes that have done their work. It follows the last pass of a round.
func (r *syncRound) pruneNotes() error {
	r.forgetDroppedRules()
	if !r.hasNewHints() {
		r.endPause()
		r.pruneCarriedRules()
		if r.report.StuckCount == 0 {
			r.notes.Precedence = nil
			r.notes.Uniting = false
		}
	}
	return r.saveNotes(r.trees[local])
}

// hasNewHints reports whether hints have come since the pass began.
func (r *syncRound) hasNewHints() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.hints.isEmpty()
}
