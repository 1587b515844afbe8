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
	side          pairSide
	path          string
	inGit         bool
	lastKnownInfo FileInfo // a state in which it is known to have nothing new
	hashTag       string   // of its hash in that state, if it was read
	err           error    // nil if it has nothing new; see mustBePreserved; after other errors that is unknown
}

func (f *tempFile) mustBePreserved() bool {
	return errors.Is(f.err, ErrWriter) || errors.Is(f.err, errChanged) || errors.Is(f.err, errStrayJournal)
}

// examineStaged asks for the writers of staged files, and compares them only then. In the other order, a program could
// write and close in between.
func (r *syncRound) examineStaged(list []*tempFile) {
	var q pathCheckBatch
	var staged []*tempFile
	for _, temp := range list {
		temp.err = context.Cause(r.ctx)
		if _, tags := parseStaged(temp.path); tags == nil || temp.err != nil {
			continue
		}
		staged = append(staged, temp)
		if info, err := r.trees[temp.side].Stat(temp.path); err != nil {
			temp.err = r.stopIfOffline(onSide(temp.side, err))
		} else if info.Kind == File {
			q.add(temp.side, temp.path, &temp.err)
		}
	}

	q.run(r, Tree.Writers)
	InParallel(r.opts.Workers, len(staged), func(i int) {
		if temp := staged[i]; temp.err == nil {
			temp.err = onSide(temp.side, r.checkUnchanged(temp))
			if temp.err == nil || temp.mustBePreserved() {
				temp.err = cmp.Or(onSide(temp.side, absentAsWait(r.findStrayJournal(temp))), temp.err)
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

func (r *syncRound) checkUnchanged(temp *tempFile) error {
	now, err := r.trees[temp.side].Stat(temp.path)
	if err != nil || now.sameButRenamed(temp.lastKnownInfo) {
		return err
	}
	if !now.hasBytes() {
		return errChanged
	}

	original, tags := parseStaged(temp.path)
	hash, err := r.hashFile(temp.side, temp.path, original)
	if err != nil {
		return err
	}
	if !slices.Contains(tags, hash.tag()) {
		return errChanged
	}
	temp.lastKnownInfo = now
	temp.hashTag = hash.tag()
	return nil
}

// clearTempFiles removes temporary files, or makes them conflict copies. Those that it cannot judge stay, and are
// stuck.
func (r *syncRound) clearTempFiles(list []*tempFile) {
	for list := range slices.Chunk(list, batchFiles) {
		r.examineStaged(list)
		for _, temp := range list {
			if err := r.putBackAfterFailure(temp); err != nil {
				temp.err = absentAsWait(err)
			}
		}
		InParallel(r.opts.Workers, len(list), func(i int) {
			list[i].err = r.stopIfOffline(ignoreAbsent(r.disposeTempFile(list[i])))
		})
		for _, temp := range list {
			if temp.err != nil {
				r.stuckPaths[temp.path] = onSide(temp.side, temp.err)
			}
		}
	}
}

func (r *syncRound) disposeTempFile(temp *tempFile) error {
	switch original, tags := parseStaged(temp.path); {
	case r.ctx.Err() != nil:
		return context.Cause(r.ctx)
	case errors.Is(temp.err, errStrayJournal):
		return r.makeConflictCopyAfter(temp.side, temp.path, original, r.copyJournals)
	case temp.mustBePreserved():
		return r.makeConflictCopy(temp.side, temp.path, original)
	case temp.err != nil:
		return temp.err
	case temp.side == local && tags != nil:
		return r.keepOldVersion(temp, original, cmp.Or(temp.hashTag, tags[0]))
	}
	return r.trees[temp.side].Unlink(temp.path) // the drive has its trash
}

// makeConflictCopy renames a file to the first name for a conflict copy of original that is free on both sides.
func (r *syncRound) makeConflictCopy(s pairSide, file, original string) error {
	return r.makeConflictCopyAfter(s, file, original, func(pairSide, string, string) error { return nil })
}

// makeConflictCopyAfter calls prepare for each name that it tries.
func (r *syncRound) makeConflictCopyAfter(
	s pairSide, file, original string, prepare func(s pairSide, of, name string) error,
) error {
	_, _, err := meta.CreateConflictCopy(meta.Create{Name: path.Base(original)}, func(op meta.Op) (meta.Result, error) {
		name := join(path.Dir(original), op.(meta.Create).Name)
		other, err := r.stat(s.other(), name)

		// The name must be free on the other side and in the base too, or the copy would meet a conflict of its own.
		if _, intended := r.base.intents[name]; other.Kind != Absent || r.base.find(name) != absentNode || intended {
			return meta.Result{}, fault.Exist
		}

		if err == nil {
			err = absentAsWait(prepare(s, original, name))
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
