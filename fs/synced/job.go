package synced

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"strings"
)

// Many small files at once hide the round trips. Many large ones would only make a hard disk seek.
const (
	largeFileBytes = 1 << 20
	largeCopiesMax = 4
)

// runningSyncStep is a step that is being run. Its methods follow in the order in which stepBatch.run calls them.
type runningSyncStep struct {
	planStep
	round      *syncRound
	path       string
	change     baselinePathUpdate // of the base, if the step succeeds
	draftPath  string             // while that name may exist
	staged     *tempFile
	chunks     *chunkHasher // of the copied bytes, if the file has chunks
	isDatabase bool
	err        error
}

func newRunningSyncStep(r *syncRound, s planStep) *runningSyncStep {
	j := &runningSyncStep{planStep: s, round: r, path: s.item.path()}
	c := baselinePathUpdate{path: j.path, target: s.target}
	switch s.op {
	case opAgree:
		c.lastSyncedFileState = s.item.syncedState(s.source())
	case opCopyFile:
		c.lastSyncedFileState = lastSyncedFileState{info: s.item.current, hash: s.item.hash(s.source())}
	case opMakeDir:
		c.info[s.source()] = s.item.current[s.source()]
		c.info[s.target] = FileInfo{Kind: Dir}
	case opSetAttrs:
		c.lastSyncedFileState = s.item.syncedState(s.source())
		c.info[s.target] = s.item.wantedAttrs(s.target)
		c.info[s.target].Ctime = 0 // a write at the same moment would leave no other trace
	case opMove:
		c.from = s.from.path()
		c.lastSyncedFileState = s.from.base.lastSyncedFileState
	}

	j.change = c
	if s.op == opRemove {
		j.err = s.item.checkSuccessor()
	}
	return j
}

func (r *runningSyncStep) tree() Tree { return r.round.trees[r.target] }

// checkDependencies fails if a step on which this one depends has failed.
func (r *runningSyncStep) checkDependencies() error {
	if r.item.parent.anyAbove((*diffItem).isHeld) || (r.item.inGit && r.repo.failed) {
		return errWaitsForOther
	}
	return nil
}

func (r *runningSyncStep) noteFailure() {
	if r.err == nil {
		return
	}
	r.item.holdReason = r.err
	if r.item.inGit && r.op != opRemoveDir {
		r.repo.failed = true
	}
}

// writeDraft writes the draft of a copy.
func (r *runningSyncStep) writeDraft() error {
	source := r.item.current[r.source()]
	if r.op == opSetAside || r.conflict {
		if err := r.restrictConflictCopy(); err != nil {
			return err
		}
	}

	if r.op == opForget || r.op == opSetAside {
		return r.checkUnchanged() // their intents take effect at once
	}
	if r.op != opCopyFile {
		return nil
	}

	// Only largeCopiesMax large files are copied at a time.
	if source.Size >= largeFileBytes {
		r.round.largeCopySlots <- struct{}{}
		defer func() { <-r.round.largeCopySlots }()
	}

	if err := r.round.expectUnchanged(r.source(), r.path, source); err != nil {
		return err
	}
	if err := r.writePatchedOrWhole(); err != nil {
		return err
	}

	draft, err := r.tree().Stat(r.draftPath)
	if err == nil && draft.Size != source.Size {
		return onSide(r.source(), errChanged)
	}
	draft.Ctime = 0
	r.change.info[r.target] = draft
	r.round.addToCount(&r.round.report.Done, FileCount{Files: 1})
	return onSide(r.target, err)
}

// copyToDraft creates the draft. Without a patcher, it writes all bytes.
func (r *runningSyncStep) copyToDraft(patcher *draftPatcher) error {
	as, replaces, err := r.createArgs()
	if err != nil {
		return err
	}

	var writeErr error
	readErr := r.round.trees[r.source()].Read(r.path, func(in io.Reader) error {
		h := newHashingReader(r.round.ctx, r.path, io.LimitReader(in, as.Size+1)) // one more shows that it has grown
		h.progress = func(n int) { r.round.addToCount(&r.round.report.Done, FileCount{Bytes: int64(n)}) }
		h.chunks = r.chunks
		r.draftPath = r.round.draftPath(r.path)
		if patcher == nil {
			writeErr = r.tree().Create(r.draftPath, as, replaces, h)
		} else {
			writeErr = r.tree().CreateInParts(r.draftPath, as, replaces, func(d Draft) error {
				return patcher.fill(d, h)
			})
		}

		r.change.hash = h.digest()
		r.isDatabase = strings.HasPrefix(string(h.head), sqliteMagic)
		switch {
		case errors.Is(writeErr, errDoubtfulClone):
			h.progress(-int(h.size))
		case writeErr == nil && h.err == nil && h.size != as.Size: // a clone would hide that in the draft's size
			return errChanged
		}
		return h.err
	})
	return cmp.Or(onSide(r.source(), readErr), onSide(r.target, writeErr))
}

// syncBefore covers the draft, and the source. If a power cut undid a change that has travelled, the old state would
// travel after it.
func (r *runningSyncStep) syncBefore(q *pathCheckBatch) {
	modeOfDir := r.op == opAgree && r.item.current[local].Kind == Dir
	r.syncOn(r.source(), q, r.item.current[r.source()].Kind == File || modeOfDir)
	if r.op == opCopyFile && r.item.current[r.source()].Kind == File {
		q.add(r.target, r.draftPath, &r.err)
	} else if r.op == opAgree {
		r.syncOn(r.target, q, r.item.current[r.target].Kind == File || modeOfDir)
	}
}

func (r *runningSyncStep) syncOn(s pairSide, q *pathCheckBatch, withFile bool) {
	q.add(s, r.item.dirOn(s), &r.err)
	if r.op == opMove {
		q.add(s, r.from.dirOn(s), &r.err)
	}
	if withFile {
		q.add(s, r.path, &r.err)
	}
}

func (r *runningSyncStep) intent() (c *baselinePathUpdate, newSerial bool) {
	switch r.op {
	case opAgree:
		return nil, false
	case opForget, opSetAside: // with a base, a name that was set aside would look like a removal
		return &r.change, false
	}
	c = new(r.change)
	c.phase = statusIntended
	return c, r.source() == drive
}

func (r *runningSyncStep) findWriters(q *pathCheckBatch) {
	for _, s := range sides {
		if r.item.current[s].Kind == File && !r.toleratesWriter(s) {
			q.add(s, r.path, &r.err)
		}
		if r.op == opMove && r.from.current[s].Kind == File {
			q.add(s, r.change.from, &r.err)
		}
	}
}

// checkUnchanged fails unless both sides are as the scan saw them. The target comes last, right before its change.
func (r *runningSyncStep) checkUnchanged() error {
	for _, s := range [...]pairSide{r.source(), r.target} {
		for _, it := range [...]*diffItem{r.from, r.item} {
			if it == nil {
				continue
			}
			path := it.path()
			if r.isDatabase || (it.current[r.target].Kind == File && !it.inGit) {
				if err := r.round.checkJournals(s, path); err != nil {
					return err
				}
			}
			if r.op == opCopyFile && it.current[s].Kind == Absent {
				continue // the rename checks that
			}
			if err := r.round.expectUnchanged(s, path, it.current[s]); err != nil {
				return err
			}
		}
	}
	return nil
}

// apply changes the target.
func (r *runningSyncStep) apply() (err error) {
	if err := r.checkUnchanged(); err != nil {
		return err
	}

	t := r.tree()
	want := &r.change.info[r.target]
	switch r.op {
	case opAgree, opForget:
		return nil
	case opSetAside:
		return r.round.makeConflictCopyAfter(r.target, r.path, r.path, r.carryToConflictCopy)
	case opMakeDir:
		as, _, argsErr := r.createArgs()
		if argsErr != nil {
			return argsErr
		}
		err = t.Create(r.path, as, "", nil)
	case opMove:
		err = t.Rename(r.change.from, r.path, NoReplace)
	case opCopyFile:
		err = r.publish()
	case opSetAttrs:
		err = t.SetAttrs(r.path, want.Perm, want.Mtime)
	case opRemove:
		err = t.Rename(r.path, r.newStagedPath(), NoReplace)
	case opRemoveDir:
		err = r.removeDir()
	}

	if err == nil && r.item.inGit && r.stage() == stageCopy {
		err = r.round.checkUnlocked(r.target, r.path)
	}
	if err == nil {
		err = r.noteTarget(want)
	}
	return onSide(r.target, err)
}

// noteTarget completes the target's part of the new entry, which has lacked the ctime so far.
func (r *runningSyncStep) noteTarget(want *FileInfo) (err error) {
	var now FileInfo
	if want.Kind != Absent {
		now, err = r.tree().Stat(r.path)
	}
	switch {
	case err != nil:
		return err
	case r.op == opMakeDir && now.Kind != Dir:
		return errChanged
	case r.op == opSetAttrs: // the next pass hashes it again
	case r.op == opMove && now.Kind == Dir && now.Perm != want.Perm: // the next pass passes the chmod on
	case r.op == opMakeDir, now.sameButRenamed(*want):
		*want = now
	case r.item.inGit: // see checkUnlocked
		return errChanged
	default:
		return nil // a program has changed the file already, which the next scan finds
	}
	r.item.current[r.target] = now
	return nil
}

func (r *runningSyncStep) newStagedPath() string {
	r.staged = &tempFile{side: r.target, inGit: r.item.inGit}
	var old fileHash
	if !r.conflict { // or else the displaced file counts as unknown, and so gets a name
		old = r.item.hash(r.target)
		r.staged.lastKnownInfo = r.item.current[r.target]
	}
	r.staged.path = r.round.stagedPath(r.path, old, r.change.hash)
	return r.staged.path
}

// publish gives the draft its name.
func (r *runningSyncStep) publish() error {
	// The drive shortens a closed file if all its holders lose power before the sync.
	if draft, err := r.tree().Stat(r.draftPath); err != nil || draft.Size != r.change.info[r.target].Size {
		return cmp.Or(err, errChanged)
	}

	name := r.path
	if r.item.current[r.target].Kind != Absent {
		name = r.newStagedPath()
	}
	if err := r.tree().Rename(r.draftPath, name, NoReplace); err != nil {
		return err
	}

	r.draftPath = ""
	if r.staged == nil {
		return nil
	}
	// The rename took a round trip.
	if err := r.round.expectUnchanged(r.target, r.path, r.item.current[r.target]); err != nil {
		return err
	}

	if r.isDatabase && r.item.current[r.target].Kind == File { // the answer to the batch may be seconds old
		if err := cmp.Or(r.tree().Writers([]string{r.path})[0], r.checkUnchanged()); err != nil {
			return err
		}
	}
	return r.tree().Rename(name, r.path, Exchange)
}

func (r *runningSyncStep) removeDir() error {
	err := r.tree().Rmdir(r.path)
	switch {
	case !errors.Is(err, fs.ErrExist):
		return err
	case r.item.current[r.source()].Kind == Absent:
		return errRemains
	}
	return errNotEmpty
}

func (r *runningSyncStep) syncAfter(q *pathCheckBatch) {
	if r.op != opAgree && r.op != opForget {
		r.syncOn(r.target, q, r.op == opSetAttrs)
	}
}

func (r *runningSyncStep) result() (c *baselinePathUpdate, newSerial bool) {
	if r.op == opForget || r.op == opSetAside {
		return nil, false
	}
	return &r.change, r.target == drive || r.op == opAgree
}

// hintRemainingWork hints the work that the step has left to the next pass.
func (r *runningSyncStep) hintRemainingWork() {
	if r.op == opMove {
		r.round.revisit(r.change.from)
	}
	if r.op == opMove || r.change.info != r.item.current {
		r.round.revisit(r.path)
	}
}
