package synced

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
)

// A displaced part of a database or a repository that turns out to be in use gets its name back. As a conflict copy it
// would lose its other parts, and these would join the wrong file.

// errStrayJournal says that a displaced database and its successor are both closed and unchanged, but their name has a
// hot journal. SQLite leaves its WAL behind if it closes a database that was renamed, and so does any crash.
var errStrayJournal = fmt.Errorf("%w", errJournal)

// findStrayJournal examines a staged file without a writer.
func (r *syncRound) findStrayJournal(temp *tempFile) error {
	original, tags := parseStaged(temp.path)
	if written := temp.err != nil && tags[0] != (fileHash{}).tag(); written || temp.inGit || tags[0] == tags[1] {
		return nil
	}
	if err := r.checkJournals(temp.side, original); !errors.Is(err, errJournal) {
		return err
	}
	if unused, err := r.isSuccessorUnused(temp); !unused {
		return err
	}
	return errStrayJournal
}

// isSuccessorUnused reports whether the old name of a staged file is as the displacement has left it.
func (r *syncRound) isSuccessorUnused(temp *tempFile) (bool, error) {
	original, tags := parseStaged(temp.path)
	var hash fileHash
	now, err := r.stat(temp.side, original)
	if now.Kind == File {
		if err = r.trees[temp.side].Writers([]string{original})[0]; errors.Is(err, ErrWriter) {
			return false, nil
		} else if err == nil {
			hash, err = r.hashFile(temp.side, original, original)
		}
	}
	return err == nil && (now.Kind == File || now.Kind == Absent) && hash.tag() == tags[1], err
}

// needsPutBack reports whether an examined file is such a part.
func (r *syncRound) needsPutBack(temp *tempFile) (bool, error) {
	if !temp.mustBePreserved() {
		return false, nil
	}
	original, tags := parseStaged(temp.path)
	if inConflict := tags[0] == (fileHash{}).tag(); inConflict && errors.Is(temp.err, errChanged) {
		return false, nil
	}
	if info, err := r.stat(temp.side, temp.path); info.Kind != File || temp.inGit {
		return info.Kind == File, err
	}
	if err := r.checkJournals(temp.side, original); errors.Is(err, errJournal) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	return r.isDatabase(temp.side, temp.path)
}

func (r *syncRound) putBack(temp *tempFile) error {
	original, tags := parseStaged(temp.path)
	mode := Exchange
	if tags[1] == (fileHash{}).tag() {
		mode = NoReplace
	}
	return onSide(temp.side, r.trees[temp.side].Rename(temp.path, original, mode))
}

// putBackIfNeeded fails if it undoes the step. So soon, a stray journal is taken for that of the displaced file.
func (r *runningSyncStep) putBackIfNeeded() error {
	if back, err := r.round.needsPutBack(r.staged); !back {
		return err
	}
	return cmp.Or(r.round.putBack(r.staged), r.staged.err)
}

// putBackAfterFailure does that after a crash or an error. The base may have advanced, so it first forgets the name:
// both sides then count as changed. So the other side keeps its version, also if this file must become a conflict copy.
func (r *syncRound) putBackAfterFailure(temp *tempFile) error {
	if back, err := r.needsPutBack(temp); !back {
		return err
	}

	original, _ := parseStaged(temp.path)
	r.revisit(original)
	if _, intended := r.base.intents[original]; intended || r.base.find(original) != absentNode {
		if err := r.save([]baselinePathUpdate{{path: original}}, false); err != nil {
			return err
		}
	}

	if unused, err := r.isSuccessorUnused(temp); !unused || errors.Is(temp.err, errStrayJournal) {
		return err
	}
	if err := r.putBack(temp); err != nil {
		return err
	}
	r.examineStaged([]*tempFile{temp})
	return nil
}

// copyJournals gives a conflict copy the journals of original. Long after a displacement nobody can tell whose a
// stray journal is, so both databases get it.
func (r *syncRound) copyJournals(s pairSide, original, conflict string) error {
	t := r.trees[s]
	if taken, err := r.stat(s, conflict); err != nil || taken.Kind != Absent {
		return cmp.Or(err, fs.ErrExist)
	}

	for _, to := range journalsOf(conflict) {
		from := original + to[len(conflict):]
		draft := r.draftPath(original)
		info, err := r.stat(s, from)
		if info.Kind == File {
			r.revisit(draft) // clears it after an error
			err = t.Read(from, func(in io.Reader) error { return t.Create(draft, info, from, in) })
			if err = cmp.Or(err, syncPaths(t, draft)); err == nil {
				err = cmp.Or(t.Rename(draft, to, NoReplace), syncPaths(t, path.Dir(to)))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
