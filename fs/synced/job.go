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
	largeBytes  = 1 << 20
	largeAtOnce = 4
)

// stepJob is a step that is being run. Its methods follow in the order in which stepBatch.run calls them.
type stepJob struct {
	planStep
	round    *syncRound
	path     string
	change   baseChange // of the base, if the job succeeds
	draft    string     // while that name may exist
	staged   *tempFile
	database bool
	err      error
}

func newJob(r *syncRound, s planStep) *stepJob {
	j := &stepJob{planStep: s, round: r, path: s.item.path()}
	c := baseChange{path: j.path, target: s.target}
	switch s.op {
	case agree:
		c.baseEntry = s.item.entry(s.source())
	case copyFile:
		c.baseEntry = baseEntry{info: s.item.current, hash: s.item.hash(s.source())}
	case makeDir:
		c.info[s.source()] = s.item.current[s.source()]
		c.info[s.target] = FileInfo{Kind: Dir}
	case setAttrs:
		c.baseEntry = s.item.entry(s.source())
		c.info[s.target] = s.item.wantedAttrs(s.target)
		c.info[s.target].Ctime = 0 // a write at the same moment would leave no other trace
	case move:
		c.from = s.from.path()
		c.baseEntry = s.from.base.baseEntry
	}

	j.change = c
	if s.op == remove {
		j.err = s.item.checkSuccessor()
	}
	return j
}

func (j *stepJob) tree() Tree { return j.round.trees[j.target] }

// checkDependencies fails if a step on which this one depends has failed.
func (j *stepJob) checkDependencies() error {
	if j.item.parent.anyAbove((*diffItem).isHeld) || (j.item.inGit && j.repo.failed) {
		return errWaitsForOther
	}
	return nil
}

func (j *stepJob) noteFailure() {
	if j.err == nil {
		return
	}
	j.item.held = j.err
	if j.item.inGit && j.op != removeDir {
		j.repo.failed = true
	}
}

// prepare writes the draft of a copy.
func (j *stepJob) prepare() error {
	source := j.item.current[j.source()]
	if j.op == setAside || j.conflict {
		if err := j.closeConflict(); err != nil {
			return err
		}
	}

	if j.op == forget || j.op == setAside {
		return j.checkUnchanged() // their intents take effect at once
	}
	if j.op != copyFile {
		return nil
	}

	// Only largeAtOnce large files are copied at a time.
	if source.Size >= largeBytes {
		j.round.large <- struct{}{}
		defer func() { <-j.round.large }()
	}

	if err := j.round.expectUnchanged(j.source(), j.path, source); err != nil {
		return err
	}
	as, replaces, err := j.createArgs()
	if err != nil {
		return err
	}

	var writeErr error
	readErr := j.round.trees[j.source()].Read(j.path, func(in io.Reader) error {
		h := newHashingReader(j.round.ctx, j.path, io.LimitReader(in, source.Size+1))
		h.progress = func(n int) { j.round.count(&j.round.counts.Done, FileCount{Bytes: int64(n)}) }
		j.draft = j.round.draftPath(j.path)
		writeErr = j.tree().Create(j.draft, as, replaces, h)
		j.change.hash = h.digest()
		j.database = strings.HasPrefix(string(h.head), sqliteMagic)
		return h.err
	})
	if err := cmp.Or(onSide(j.source(), readErr), onSide(j.target, writeErr)); err != nil {
		return err
	}

	// The copy reads one byte beyond the expected size, so a source that has grown shows in the draft's size too.
	draft, err := j.tree().Stat(j.draft)
	if err == nil && draft.Size != source.Size {
		return onSide(j.source(), errChanged)
	}
	draft.Ctime = 0
	j.change.info[j.target] = draft
	j.round.count(&j.round.counts.Done, FileCount{Files: 1})
	return onSide(j.target, err)
}

// syncBefore covers the draft, and the source. If a power cut undid a change that has travelled, the old state would
// travel after it.
func (j *stepJob) syncBefore(q *pathQueries) {
	modeOfDir := j.op == agree && j.item.current[local].Kind == Dir
	j.syncOn(j.source(), q, j.item.current[j.source()].Kind == File || modeOfDir)
	if j.op == copyFile && j.item.current[j.source()].Kind == File {
		q.add(j.target, j.draft, &j.err)
	} else if j.op == agree {
		j.syncOn(j.target, q, j.item.current[j.target].Kind == File || modeOfDir)
	}
}

func (j *stepJob) syncOn(s pairSide, q *pathQueries, withFile bool) {
	q.add(s, j.item.dirOn(s), &j.err)
	if j.op == move {
		q.add(s, j.from.dirOn(s), &j.err)
	}
	if withFile {
		q.add(s, j.path, &j.err)
	}
}

func (j *stepJob) intent() (c *baseChange, newSerial bool) {
	switch j.op {
	case agree:
		return nil, false
	case forget, setAside: // with a base, a name that was set aside would look like a removal
		return &j.change, false
	}
	c = new(j.change)
	c.phase = intended
	return c, j.source() == drive
}

func (j *stepJob) findWriters(q *pathQueries) {
	for _, s := range sides {
		if j.item.current[s].Kind == File && !j.toleratesWriter(s) {
			q.add(s, j.path, &j.err)
		}
		if j.op == move && j.from.current[s].Kind == File {
			q.add(s, j.change.from, &j.err)
		}
	}
}

// checkUnchanged fails unless both sides are as the scan saw them. The target comes last, right before its change.
func (j *stepJob) checkUnchanged() error {
	for _, s := range [...]pairSide{j.source(), j.target} {
		for _, it := range [...]*diffItem{j.from, j.item} {
			if it == nil {
				continue
			}
			path := it.path()
			if j.database || (it.current[j.target].Kind == File && !it.inGit) {
				if err := j.round.checkJournals(s, path); err != nil {
					return err
				}
			}
			if j.op == copyFile && it.current[s].Kind == Absent {
				continue // the rename checks that
			}
			if err := j.round.expectUnchanged(s, path, it.current[s]); err != nil {
				return err
			}
		}
	}
	return nil
}

// apply changes the target.
func (j *stepJob) apply() (err error) {
	if err := j.checkUnchanged(); err != nil {
		return err
	}

	t := j.tree()
	want := &j.change.info[j.target]
	switch j.op {
	case agree, forget:
		return nil
	case setAside:
		return j.round.makeConflictCopyAfter(j.target, j.path, j.path, j.carryToConflictCopy)
	case makeDir:
		as, _, argsErr := j.createArgs()
		if argsErr != nil {
			return argsErr
		}
		err = t.Create(j.path, as, "", nil)
	case move:
		err = t.Rename(j.change.from, j.path, NoReplace)
	case copyFile:
		err = j.publish()
	case setAttrs:
		err = t.SetAttrs(j.path, want.Perm, want.Mtime)
	case remove:
		err = t.Rename(j.path, j.stageName(), NoReplace)
	case removeDir:
		err = j.removeDir()
	}

	if err == nil && j.item.inGit && j.stage() == copying {
		err = j.round.checkUnlocked(j.target, j.path)
	}
	if err == nil {
		err = j.noteTarget(want)
	}
	return onSide(j.target, err)
}

// noteTarget completes the target's part of the new entry, which has lacked the ctime so far.
func (j *stepJob) noteTarget(want *FileInfo) (err error) {
	var now FileInfo
	if want.Kind != Absent {
		now, err = j.tree().Stat(j.path)
	}
	switch {
	case err != nil:
		return err
	case j.op == makeDir && now.Kind != Dir:
		return errChanged
	case j.op == setAttrs: // the next pass hashes it again
	case j.op == move && now.Kind == Dir && now.Perm != want.Perm: // the next pass passes the chmod on
	case j.op == makeDir, now.sameButRenamed(*want):
		*want = now
	case j.item.inGit: // see checkUnlocked
		return errChanged
	default:
		return nil // a program has changed the file already, which the next scan finds
	}
	j.item.current[j.target] = now
	return nil
}

func (j *stepJob) stageName() string {
	j.staged = &tempFile{side: j.target, inGit: j.item.inGit}
	var old fileHash
	if !j.conflict { // or else the displaced file counts as unknown, and so gets a name
		old = j.item.hash(j.target)
		j.staged.known = j.item.current[j.target]
	}
	j.staged.path = j.round.stagedPath(j.path, old, j.change.hash)
	return j.staged.path
}

// publish gives the draft its name.
func (j *stepJob) publish() error {
	// The drive shortens a closed file if all its holders lose power before the sync.
	if draft, err := j.tree().Stat(j.draft); err != nil || draft.Size != j.change.info[j.target].Size {
		return cmp.Or(err, errChanged)
	}

	name := j.path
	if j.item.current[j.target].Kind != Absent {
		name = j.stageName()
	}
	if err := j.tree().Rename(j.draft, name, NoReplace); err != nil {
		return err
	}

	j.draft = ""
	if j.staged == nil {
		return nil
	}
	// The rename took a round trip.
	if err := j.round.expectUnchanged(j.target, j.path, j.item.current[j.target]); err != nil {
		return err
	}

	if j.database && j.item.current[j.target].Kind == File { // the answer to the batch may be seconds old
		if err := cmp.Or(j.tree().Writers([]string{j.path})[0], j.checkUnchanged()); err != nil {
			return err
		}
	}
	return j.tree().Rename(name, j.path, Exchange)
}

func (j *stepJob) removeDir() error {
	err := j.tree().Rmdir(j.path)
	switch {
	case !errors.Is(err, fs.ErrExist):
		return err
	case j.item.current[j.source()].Kind == Absent:
		return errRemains
	}
	return errNotEmpty
}

func (j *stepJob) syncAfter(q *pathQueries) {
	if j.op != agree && j.op != forget {
		j.syncOn(j.target, q, j.op == setAttrs)
	}
}

func (j *stepJob) result() (c *baseChange, newSerial bool) {
	if j.op == forget || j.op == setAside {
		return nil, false
	}
	return &j.change, j.target == drive || j.op == agree
}

// followUp hints the work that the step has left to the next pass.
func (j *stepJob) followUp() {
	if j.op == move {
		j.round.revisit(j.change.from)
	}
	if j.op == move || j.change.info != j.item.current {
		j.round.revisit(j.path)
	}
}
