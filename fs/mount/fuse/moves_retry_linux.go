package fuse

import (
	"maps"
	"slices"
	"time"

	"dfs/fs/meta"
)

// Where a fake inode does not work (moves_linux.go), the first look-up of a known inode under its new name gets ESTALE.
// The kernel then repeats the whole call without its cache, so a rename finds that the old name is gone. Most other
// calls are repeated too, but only once. This file decides which look-ups get ESTALE, and follows the repeated call.
// fs/coherence/DESIGN.md has the reasons for its rules.

// movesPerNameMax limits the inodes that are remembered for one new name. Programs may replace one file all the time.
const movesPerNameMax = 16

// remoteMove is a rename by another mount.
type remoteMove struct {
	ino     meta.Ino
	oldDir  meta.Ino
	notedAt time.Time
	until   time.Time // a look-up of the new name that begins before this time is the first one
	isGiven bool      // the kernel may have the new name
}

// lookupRetry is the state of a thread that got ESTALE.
//
// The kernel checks the permissions of a directory before each step of a path. While the attributes of the directory
// are not cached, the daemon sees these checks. Only two look-ups follow another one without a check: that of a cached
// name which has just turned out to be wrong, and that of the new name in a rename.
type lookupRetry struct {
	refusedAt   time.Time
	refusedName meta.NameInDir // zero once the thread has got its true answer
	isRepeated  bool           // the name was refused a second time

	lastName meta.NameInDir // of the thread's last true answer
	lastIno  meta.Ino

	// The kernel does not cache the attributes of these directories. The value says whether the thread has asked for
	// them since its last look-up.
	checkedByDir map[meta.Ino]bool
}

// addMove remembers a rename. The caller holds mu.
func (r *recentRenames) addMove(rename meta.FileChangeEvent, now time.Time, refs *kernelRefs) {
	if len(r.movesByNewName) >= recentRenamesMax {
		mayRace := func(m *remoteMove) bool { return now.Sub(m.notedAt) < renameRetention && refs.has(m.ino) }
		maps.DeleteFunc(r.movesByNewName, func(_ meta.NameInDir, moves []*remoteMove) bool {
			return len(r.movesByNewName) > recentRenamesMax/2 && !slices.ContainsFunc(moves, mayRace)
		})
	}
	if r.movesByNewName == nil || len(r.movesByNewName) >= recentRenamesMax {
		r.movesByNewName = map[meta.NameInDir][]*remoteMove{}
	}

	moves := slices.DeleteFunc(r.movesByNewName[rename.To], func(m *remoteMove) bool { return m.ino == rename.Ino })
	if len(moves) == movesPerNameMax {
		moves = moves[1:]
	}
	move := &remoteMove{ino: rename.Ino, oldDir: rename.From.Dir, notedAt: now, until: now.Add(renameRetention)}
	r.movesByNewName[rename.To] = append(moves, move)
}

// findMove returns the rename that has given ino this name, or nil. The caller holds mu.
func (r *recentRenames) findMove(name meta.NameInDir, ino meta.Ino) *remoteMove {
	for _, m := range r.movesByNewName[name] {
		if m.ino == ino {
			return m
		}
	}
	return nil
}

// noteAnswer makes all look-ups that begin from now on later ones.
func (m *remoteMove) noteAnswer(isGiven bool) {
	m.isGiven = m.isGiven || isGiven
	if now := time.Now(); now.Before(m.until) {
		m.until = now
	}
}

// isFirstLookup reports whether the request began before any look-up of ino under this new name was answered.
func (r *recentRenames) isFirstLookup(request requestStamp, name meta.NameInDir, ino meta.Ino) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.findMove(name, ino)
	return m != nil && request.began.Before(m.until)
}

// noteNameGiven must precede a reply from which the kernel learns a name without a look-up. The next look-up then
// checks a cached name, and ESTALE would make the kernel drop it.
func (r *recentRenames) noteNameGiven(name meta.NameInDir) {
	if !r.nonEmpty.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.movesByNewName[name] {
		m.noteAnswer(true)
	}
}

// decideRetry decides the answer to a look-up that has found ino, or 0. mayRefuse says that it is a first look-up that
// may belong to a rename. Before the reply, the caller must make the kernel drop the attributes of watchedDirs.
func (r *recentRenames) decideRetry(
	request requestStamp, name meta.NameInDir, ino meta.Ino, mayRefuse bool,
) (verdict lookupVerdict, watchedDirs []meta.Ino) {
	r.mu.Lock()
	defer r.mu.Unlock()

	move := r.findMove(name, ino)
	retry := r.retriesByThread[request.thread]
	if retry != nil && move != nil {
		checked, isWatched := retry.checkedByDir[name.Dir]
		isSameStep := isWatched && !checked
		sawOldName := retry.lastIno == ino && retry.lastName != name

		switch {
		case isSameStep && sawOldName: // a repeated rename has lost a race, and cannot be repeated again
			return answerFakeInode, nil
		case isSameStep && name == retry.refusedName && retry.lastIno == 0 && !retry.isRepeated && !move.isGiven:
			// The ESTALE has only made the kernel drop an older entry of this name. The call has not got it.
			retry.isRepeated = true
			return answerStale, nil
		case name == retry.refusedName, move.notedAt.Before(retry.refusedAt) && !sawOldName:
			mayRefuse = false // this may be the repeated call, on its way through several renamed directories
		}
	}

	if move != nil {
		move.noteAnswer(!mayRefuse)
		if mayRefuse {
			return answerStale, r.beginRetry(request.thread, name, move)
		}
	}

	if ino == 0 { // every path ends at a missing name
		delete(r.retriesByThread, request.thread)
	} else if retry != nil {
		retry.noteTrueAnswer(name, ino)
	}
	return answerTruly, nil
}

// beginRetry notes that a thread gets ESTALE, and returns the directories to watch. The caller holds mu.
func (r *recentRenames) beginRetry(thread uint32, name meta.NameInDir, move *remoteMove) []meta.Ino {
	retry := &lookupRetry{refusedAt: time.Now(), refusedName: name}
	if thread != 0 { // all threads of other PID namespaces have the number 0, so their checks prove nothing
		retry.checkedByDir = map[meta.Ino]bool{name.Dir: false, move.oldDir: false}
	}

	if r.retriesByThread == nil {
		r.retriesByThread = map[uint32]*lookupRetry{}
	}
	r.retriesByThread[thread] = retry
	return slices.Collect(maps.Keys(retry.checkedByDir))
}

func (t *lookupRetry) noteTrueAnswer(name meta.NameInDir, ino meta.Ino) {
	if name == t.refusedName {
		t.refusedName = meta.NameInDir{}
	}
	t.lastName = name
	t.lastIno = ino
	for dir := range t.checkedByDir {
		t.checkedByDir[dir] = false
	}
}

// unwatch notes that the kernel may have cached the attributes of a watched directory after all.
func (r *recentRenames) unwatch(thread uint32, dir meta.Ino) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if retry := r.retriesByThread[thread]; retry != nil {
		delete(retry.checkedByDir, dir)
	}
}

// noteDirReply notes a reply with the attributes of a directory, and reports whether the kernel may cache them.
func (r *recentRenames) noteDirReply(thread uint32, dir meta.Ino) (mayCache bool) {
	if !r.nonEmpty.Load() {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	mayCache = true
	now := time.Now()
	for retryThread, retry := range r.retriesByThread {
		_, isWatched := retry.checkedByDir[dir]
		switch age := now.Sub(retry.refusedAt); {
		case age > renameRetention:
			delete(r.retriesByThread, retryThread)
		case age > settleTime:
			retry.checkedByDir = nil
		case isWatched:
			mayCache = false
			if retryThread == thread {
				retry.checkedByDir[dir] = true
			}
		}
	}
	return mayCache
}
