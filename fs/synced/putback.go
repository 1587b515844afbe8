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
func (r *syncRound) findStrayJournal(l *tempFile) error {
	of, tags := parseStaged(l.path)
	if written := l.err != nil && tags[0] != (fileHash{}).tag(); written || l.inGit || tags[0] == tags[1] {
		return nil
	}
	if err := r.checkJournals(l.side, of); !errors.Is(err, errJournal) {
		return err
	}
	if unused, err := r.successorUnused(l); !unused {
		return err
	}
	return errStrayJournal
}

// successorUnused reports whether the old name of a staged file is as the displacement has left it.
func (r *syncRound) successorUnused(l *tempFile) (bool, error) {
	of, tags := parseStaged(l.path)
	var hash fileHash
	now, err := r.stat(l.side, of)
	if now.Kind == File {
		if err = r.trees[l.side].Writers([]string{of})[0]; errors.Is(err, ErrWriter) {
			return false, nil
		} else if err == nil {
			hash, err = r.hashFile(l.side, of, of)
		}
	}
	return err == nil && (now.Kind == File || now.Kind == Absent) && hash.tag() == tags[1], err
}

// belongsBack reports whether an examined file is such a part.
func (r *syncRound) belongsBack(l *tempFile) (bool, error) {
	if !l.needsName() {
		return false, nil
	}
	of, tags := parseStaged(l.path)
	if inConflict := tags[0] == (fileHash{}).tag(); inConflict && errors.Is(l.err, errChanged) {
		return false, nil
	}
	if info, err := r.stat(l.side, l.path); info.Kind != File || l.inGit {
		return info.Kind == File, err
	}
	if err := r.checkJournals(l.side, of); errors.Is(err, errJournal) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	return r.isDatabase(l.side, l.path)
}

func (r *syncRound) putBack(l *tempFile) error {
	of, tags := parseStaged(l.path)
	mode := Exchange
	if tags[1] == (fileHash{}).tag() {
		mode = NoReplace
	}
	return onSide(l.side, r.trees[l.side].Rename(l.path, of, mode))
}

// putBackIfNeeded fails if it undoes the step. So soon, a stray journal is taken for that of the displaced file.
func (j *stepJob) putBackIfNeeded() error {
	if back, err := j.r.belongsBack(j.staged); !back {
		return err
	}
	return cmp.Or(j.r.putBack(j.staged), j.staged.err)
}

// putBackLate does that after a crash or an error. The base may have advanced, so it first forgets the name: both sides
// then count as changed. So the other side keeps its version, also if this file must become a conflict copy.
func (r *syncRound) putBackLate(l *tempFile) error {
	if back, err := r.belongsBack(l); !back {
		return err
	}

	of, _ := parseStaged(l.path)
	r.revisit(of)
	if _, intended := r.base.intents[of]; intended || r.base.find(of) != absentNode {
		if err := r.save([]baseChange{{path: of}}, false); err != nil {
			return err
		}
	}

	if unused, err := r.successorUnused(l); !unused || errors.Is(l.err, errStrayJournal) {
		return err
	}
	if err := r.putBack(l); err != nil {
		return err
	}
	r.examineStaged([]*tempFile{l})
	return nil
}

// copyJournals gives a conflict copy the journals of the name "of". Long after a displacement nobody can tell whose a
// stray journal is, so both databases get it.
func (r *syncRound) copyJournals(s pairSide, of, conflict string) error {
	t := r.trees[s]
	if taken, err := r.stat(s, conflict); err != nil || taken.Kind != Absent {
		return cmp.Or(err, fs.ErrExist)
	}

	for _, to := range journalsOf(conflict) {
		from := of + to[len(conflict):]
		draft := r.draftPath(of)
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
