package synced

import (
	"path"
	"slices"
)

// This file keeps a pair from changing who may read or write.

// modeChanged reports whether a side has another mode than in the base. The top folders keep their own rights.
func (it *diffItem) modeChanged(s pairSide) bool {
	now := it.current[s]
	was := it.base.info[s]
	return it.parent != nil && now.Kind == was.Kind && now.Kind != Symlink && now.Perm != was.Perm
}

// removedRights returns the bits that a side has lost since the base, except those that the pair needs for its work.
func (it *diffItem) removedRights(s pairSide) uint16 {
	removed := it.base.info[s].Perm &^ it.current[s].Perm
	if it.current[s].Kind == Dir {
		return removed & 0o077
	}
	return removed & 0o277
}

// madeWritable reports whether a side has given a file's owner the right to write since the base.
func (it *diffItem) madeWritable(s pairSide) bool {
	now := it.current[s]
	was := it.base.info[s]
	return now.Kind == File && now.Perm&^was.Perm&0o200 != 0
}

// permAfterExecChange returns the target's mode after it has followed a change of the other side's executable bit.
func (it *diffItem) permAfterExecChange(target pairSide) uint16 {
	now := it.current[target.other()]
	was := it.base.info[target.other()]
	if now.Kind == File && now.executable() != was.executable() {
		return WithExecutable(it.current[target].Perm, now)
	}
	return it.current[target].Perm
}

// propagateModes lets each side follow the other's chmod. It comes before the plan, so that no new bytes arrive under
// the old rights. It needs no intent: the base keeps the old modes until the item's step, and a repetition changes
// nothing.
func (r *syncRound) propagateModes(top *diffItem) {
	var items []*diffItem
	for it := range top.subtree() {
		if it.holdReason == nil && it.current[local].Kind == it.current[drive].Kind &&
			(it.modeChanged(local) || it.modeChanged(drive)) {
			items = append(items, it)
		}
	}

	InParallel(r.opts.Workers, len(items), func(i int) {
		for _, target := range sides {
			if it := items[i]; it.holdReason == nil && !it.current[target].Foreign {
				it.holdReason = r.stopIfOffline(r.propagateMode(it, target))
			}
		}
	})

	// The pause lets a later write get another ctime than the chmod has set.
	if len(items) > 0 {
		r.opts.Sleep(r.ctx, stampTime)
	}
}

func (r *syncRound) propagateMode(it *diffItem, target pairSide) error {
	name := it.path()
	want := it.current[target]
	want.Perm = it.permAfterExecChange(target)
	if it.madeWritable(target.other()) {
		want.Perm |= 0o200
	}
	if removed := it.removedRights(target.other()) & want.Perm; removed != 0 && !it.current[target.other()].Foreign {
		if shared, err := r.inSharedFolder(name); err != nil {
			return err
		} else if !shared {
			want.Perm &^= removed
		}
	}

	if want == it.current[target] {
		return nil
	}
	return r.setMode(it, target, want)
}

func (r *syncRound) setMode(it *diffItem, target pairSide, want FileInfo) error {
	name := it.path()
	for _, s := range [...]pairSide{target.other(), target} {
		if now, err := r.stat(s, name); err != nil {
			return err
		} else if !now.same(it.current[s]) || now.Perm != it.current[s].Perm {
			// programs close a directory while they fill it
			return onSide(s, errChanged)
		}
	}

	if err := r.trees[target].SetAttrs(name, want.Perm, want.Mtime); err != nil {
		return onSide(target, err)
	}

	now, err := r.stat(target, name)
	if err != nil {
		return err
	}
	if !now.sameButRenamed(want) || now.Perm != want.Perm {
		return onSide(target, errChanged)
	}
	it.current[target] = now
	return nil
}

func (r *syncRound) inSharedFolder(name string) (bool, error) {
	r.sharedFolders.Do(func() { r.sharedFolders.dirs, r.sharedFolders.err = r.trees[drive].SharedFolders() })
	for name != "." && !slices.Contains(r.sharedFolders.dirs, name) {
		name = path.Dir(name)
	}
	return slices.Contains(r.sharedFolders.dirs, name), onSide(drive, r.sharedFolders.err)
}

// blockedBits returns the bits of the users whom a directory between the top folder and the item keeps out on a side.
func (it *diffItem) blockedBits(s pairSide) (bits uint16) {
	for dir := it.parent; dir.parent != nil; dir = dir.parent {
		switch now := dir.current[s]; {
		case now.Kind != Dir:
		case now.Perm&0o055 == 0:
			bits = 0o077
		case now.Perm&0o005 == 0:
			bits |= 0o007
		}
	}
	return bits
}

// createArgs returns the arguments of Tree.Create. A new version inherits the rights of the file that it replaces. A
// new name does not let in users whom only the source's directories or its ACL keep out.
func (r *runningSyncStep) createArgs() (as FileInfo, replaces string, err error) {
	it := r.item
	if as = it.current[r.source()]; as.Kind == File && it.current[r.target].Kind == File && it.base.kind() == File {
		as.Perm = it.permAfterExecChange(r.target)
		return as, r.path, nil
	}
	if it.current[r.target].Kind == File { // a conflict without a base opens neither the name nor the bytes
		as.Perm &= it.current[r.target].Perm | 0o700
	}

	as.Perm &^= it.blockedBits(r.source())&^it.blockedBits(r.target) | it.withheldPerms | permsDeniedOnlyOn(r.target,
		it.base.info)
	if as.Kind == Symlink || as.private() {
		return as, "", nil
	}
	denied, err := r.round.trees[r.source()].Denied(r.path)
	as.Perm &^= denied
	return as, "", onSide(r.source(), err)
}

// permsDeniedOnlyOn returns the bits of the classes of users who may read on the other side, but not on this one.
func permsDeniedOnlyOn(s pairSide, info [2]FileInfo) uint16 {
	if info[local].Kind != info[drive].Kind || info[s].Kind == Symlink {
		return 0
	}
	read := info[s.other()].Perm &^ info[s].Perm & 0o044
	return (read | read>>1 | read>>2) &^ info[s].Perm
}

// restrictConflictCopy comes before the local version of a synced name becomes a conflict copy. That copy travels as a
// new name, and would show much of the drive's version to users who cannot read it.
func (r *runningSyncStep) restrictConflictCopy() error {
	if r.target == drive {
		return r.restrictOldVersion()
	}
	it := r.item
	bits := permsDeniedOnlyOn(drive, it.current)
	if bits == 0 || it.base == absentNode || it.current[local].Foreign || it.current[drive].Foreign {
		return nil
	}

	if shared, err := r.round.inSharedFolder(r.path); err != nil || shared {
		return err
	}
	want := it.current[local]
	want.Perm &^= bits
	return r.round.setMode(it, local, want)
}

// restrictOldVersion comes before the drive's side of an item becomes a conflict copy. The drive went back, and may
// have lost a chmod. So that copy keeps no more readers than the local version has.
func (r *runningSyncStep) restrictOldVersion() error {
	it := r.item
	want := it.current[drive]
	if want.Kind != it.current[local].Kind || want.Kind == Symlink {
		return nil
	}

	denied, err := r.round.trees[local].Denied(r.path)
	if err != nil {
		return onSide(local, err)
	}
	want.Perm &^= permsDeniedOnlyOn(local, it.current) | (it.blockedBits(local) &^ it.blockedBits(drive)) |
		it.withheldPerms |
		denied
	if want == it.current[drive] {
		return nil
	}
	if shared, err := r.round.inSharedFolder(r.path); err != nil || shared {
		return err
	}
	return r.round.setMode(it, drive, want)
}

// isPrivateOnlyLocally reports whether a file, or a directory of the user, is private on this machine but not on the
// drive.
func isPrivateOnlyLocally(info [2]FileInfo) bool {
	onLocal := info[local]
	onDrive := info[drive]
	if onLocal.Kind == File {
		return onLocal.private() && onDrive.Perm&0o044 != 0
	}
	return onLocal.Kind == Dir && onDrive.Kind == Dir && onLocal.private() && !onDrive.private() && !onDrive.Foreign
}

// listPrivatePaths returns the paths for PairReport.ClosedHere and PairReport.PrivateFiles.
func (l *lastSyncedTree) listPrivatePaths() (dirs, files []string) {
	for _, name := range sortedKeys(l.privateOnlyLocally) {
		if l.find(name).kind() == Dir {
			dirs = append(dirs, name)
		} else if len(files) < listedMax && !l.isBelowPrivateDir(name) {
			files = append(files, name)
		}
	}
	return dirs[:min(len(dirs), listedMax)], files
}

// isBelowPrivateDir reports whether an inner directory above a path is private on the drive.
func (l *lastSyncedTree) isBelowPrivateDir(name string) bool {
	dir := path.Dir(name)
	return dir != "." && (l.find(dir).info[drive].private() || l.isBelowPrivateDir(dir))
}

// noteTopMode lets the base know whether the drive's folder is private.
func (r *syncRound) noteTopMode() error {
	if r.roots[drive].private() == r.base.top.info[drive].private() {
		return nil
	}
	return r.save([]baselinePathUpdate{{path: ".", lastSyncedFileState: lastSyncedFileState{info: r.roots}}}, false)
}

// restrictNewTop closes an empty folder on the drive that has taken the place of a private one.
func (r *syncRound) restrictNewTop() error {
	t := r.trees[drive]
	now := r.roots[drive]
	was := r.base.top.info[drive]
	if now.same(was) || !was.private() || now.private() || now.Foreign {
		return nil
	}

	if list, err := t.List("."); err != nil || len(list) > 0 {
		return onSide(drive, err)
	}
	if shared, err := r.inSharedFolder("."); err != nil || shared {
		return err
	}
	r.roots[drive].Perm &= 0o700
	return onSide(drive, t.SetAttrs(".", r.roots[drive].Perm, now.Mtime))
}
