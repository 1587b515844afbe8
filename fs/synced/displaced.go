package synced

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// tempFile is a draft or a staged file of this pair. One that a crash has left is treated like any other.
type tempFile struct {
	side  pairSide
	path  string
	inGit bool
	known FileInfo // a state in which it is known to have nothing new
	tag   string   // of its hash in that state, if it was read
	err   error    // nil if it has nothing new; see needsName; after other errors that is unknown
}

func (f *tempFile) needsName() bool {
	return errors.Is(f.err, ErrWriter) || errors.Is(f.err, errChanged) || errors.Is(f.err, errStrayJournal)
}

// examineStaged asks for the writers of staged files, and compares them only then. In the other order, a program could
// write and close in between.
func (r *syncRound) examineStaged(list []*tempFile) {
	var q pathQueries
	var staged []*tempFile
	for _, l := range list {
		l.err = context.Cause(r.ctx)
		if _, tags := parseStaged(l.path); tags == nil || l.err != nil {
			continue
		}
		staged = append(staged, l)
		if info, err := r.trees[l.side].Stat(l.path); err != nil {
			l.err = r.stopIfOffline(onSide(l.side, err))
		} else if info.Kind == File {
			q.add(l.side, l.path, &l.err)
		}
	}

	q.run(r, Tree.Writers)
	InParallel(r.opts.Workers, len(staged), func(i int) {
		if l := staged[i]; l.err == nil {
			l.err = onSide(l.side, r.checkUnchanged(l))
			if l.err == nil || l.needsName() {
				l.err = cmp.Or(onSide(l.side, absentAsWait(r.findStrayJournal(l))), l.err)
			}
		}
	})
}

// absentAsWait keeps a neighbour that has just vanished from being taken for an absent temporary file.
func absentAsWait(err error) error {
	if isAbsent(err) {
		return errWaitsForOther
	}
	return err
}

func (r *syncRound) checkUnchanged(l *tempFile) error {
	now, err := r.trees[l.side].Stat(l.path)
	if err != nil || now.sameButRenamed(l.known) {
		return err
	}
	if !now.hasBytes() {
		return errChanged
	}

	of, tags := parseStaged(l.path)
	hash, err := r.hashFile(l.side, l.path, of)
	if err != nil {
		return err
	}
	if !slices.Contains(tags, hash.tag()) {
		return errChanged
	}
	l.known = now
	l.tag = hash.tag()
	return nil
}

// clearTempFiles removes temporary files, or makes them conflict copies. Those that it cannot judge stay, and are
// stuck.
func (r *syncRound) clearTempFiles(list []*tempFile) {
	for list := range slices.Chunk(list, batchFiles) {
		r.examineStaged(list)
		for _, l := range list {
			if err := r.putBackLate(l); err != nil {
				l.err = absentAsWait(err)
			}
		}
		InParallel(r.opts.Workers, len(list), func(i int) {
			list[i].err = r.stopIfOffline(ignoreAbsent(r.dispose(list[i])))
		})
		for _, l := range list {
			if l.err != nil {
				r.stuck[l.path] = onSide(l.side, l.err)
			}
		}
	}
}

func (r *syncRound) dispose(l *tempFile) error {
	switch of, tags := parseStaged(l.path); {
	case r.ctx.Err() != nil:
		return context.Cause(r.ctx)
	case errors.Is(l.err, errStrayJournal):
		return r.makeConflictCopyAfter(l.side, l.path, of, r.copyJournals)
	case l.needsName():
		return r.makeConflictCopy(l.side, l.path, of)
	case l.err != nil:
		return l.err
	case l.side == local && tags != nil:
		return r.keepOld(l, of, cmp.Or(l.tag, tags[0]))
	}
	return r.trees[l.side].Unlink(l.path) // the drive has its trash
}

// makeConflictCopy renames a file to the first name for a conflict copy of "of" that is free on both sides.
func (r *syncRound) makeConflictCopy(s pairSide, file, of string) error {
	return r.makeConflictCopyAfter(s, file, of, func(pairSide, string, string) error { return nil })
}

// makeConflictCopyAfter calls prepare for each name that it tries.
func (r *syncRound) makeConflictCopyAfter(
	s pairSide, file, of string, prepare func(s pairSide, of, name string) error,
) error {
	_, _, err := meta.CreateConflictCopy(meta.Create{Name: path.Base(of)}, func(op meta.Op) (meta.Result, error) {
		name := join(path.Dir(of), op.(meta.Create).Name)
		other, err := r.stat(s.other(), name)

		// The name must be free on the other side and in the base too, or the copy would meet a conflict of its own.
		if _, intended := r.base.intents[name]; other.Kind != Absent || r.base.find(name) != absentNode || intended {
			return meta.Result{}, fault.Exist
		}

		if err == nil {
			err = absentAsWait(prepare(s, of, name))
		}
		if err == nil {
			err = r.trees[s].Rename(file, name, NoReplace)
		}

		if errors.Is(err, fs.ErrExist) {
			return meta.Result{}, fault.Exist
		}
		r.revisit(name) // a rename that reports an error may have happened
		return meta.Result{}, err
	})
	return onSide(s, err)
}
