package versions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A unit is a repository, the directory of a database, or a database's file with its journals. A missing one comes back
// as it was at one moment, or not at all.

// repoOrDatabaseState describes a unit at one moment.
type repoOrDatabaseState struct {
	members         []repoOrDatabaseMember // a directory comes before its entries
	exact           bool                   // nothing shows that the unit was different at the time of the restore
	timeDescription string                 // for people
}

type repoOrDatabaseMember struct {
	pathHistory
	Version
}

// planUnit plans a missing unit from the best state that the user can restore. tops is its directory, or its files with
// the database first.
func (pl *restorePlanner) planUnit(ctx context.Context, cause SkipCause, tops ...pathHistory) error {
	states, err := pl.statesOf(ctx, tops)
	if err != nil {
		return err
	}

	var refusalErr error
	for _, state := range states {
		savedPlan := pl.plan
		err := pl.planState(ctx, state)
		for _, s := range pl.plan.Steps[len(savedPlan.Steps):] { // the unit is named in place of its files
			state.exact = state.exact && !s.mayDiffer
			s.mayDiffer = false
		}
		switch {
		case err == nil && !state.exact:
			return otherTimeError(state.timeDescription)
		case err == nil || endsPlan(err):
			return err
		}
		pl.plan = savedPlan
		refusalErr = cmp.Or(refusalErr, err)
	}
	return cmp.Or(refusalErr, fmt.Errorf("%w, and no whole state of it is kept that you may read", cause))
}

func (pl *restorePlanner) planState(ctx context.Context, state repoOrDatabaseState) error {
	top := state.members[0]
	first := len(pl.plan.Steps)
	snapshotOnly := 0
	for _, m := range state.members {
		if m.Type != meta.File && m.Type != meta.Dir && m.Type != meta.Symlink { // a server's socket has no data
			continue
		}
		if err := cmp.Or(pl.checkLimits(ctx, m.pathHistory), pl.addStep(ctx, m.pathHistory, m.Version)); err != nil {
			return err
		}
		counted := m.Type == meta.Dir && m.path == top.path
		if !counted && m.onlyInSnapshots(pl.At) && top.lastDirectory() == 0 {
			snapshotOnly++
		}
	}

	pl.snapshotOnlyNames += snapshotOnly
	pl.plan.atomicGroups = append(pl.plan.atomicGroups, slices.Clone(pl.plan.Steps[first:]))
	return nil
}

// statesOf returns the whole states of a unit, the best first.
func (pl *restorePlanner) statesOf(ctx context.Context, tops []pathHistory) (states []repoOrDatabaseState, _ error) {
	removed := trashedRepoOrDatabase{restorePlanner: pl, stableSince: pl.At}
	if !pl.Newest {
		if err := removed.read(tops); err != nil {
			return nil, err
		}
		states = append(states, removed.state())
	}

	for _, top := range slices.Backward(tops[0].snapshots) {
		if top.Type != meta.Dir && top.Type != meta.File {
			continue
		}
		s := top.Snapshot
		state := repoOrDatabaseState{timeDescription: s.describeTime()}
		err := pl.addFromSnapshot(&state, top, tops)
		if errors.Is(err, fault.Permission) || errors.Is(err, NoVersion) {
			continue
		}
		if err != nil {
			return nil, err
		}

		if s.Time > pl.At {
			state.exact = !slices.ContainsFunc(state.members, func(m repoOrDatabaseMember) bool {
				return m.Ctime > pl.At
			})
		} else {
			state.exact = !removed.changedBetween(s.Time, pl.At)
		}
		states = append(states, state)
	}

	var exact, others []repoOrDatabaseState
	isRecorded := tops[0].isRecorded()
	if isRecorded {
		recorded, err := pl.recordedState(ctx, tops)
		if err != nil {
			return nil, err
		}
		if recorded.exact && len(recorded.members) > 0 {
			exact = append(exact, recorded)
		}
	}

	for _, state := range states {
		state.exact = state.exact && !isRecorded
		if state.exact {
			exact = append(exact, state)
		} else if len(state.members) > 0 {
			others = append(others, state)
		}
	}
	return append(exact, others...), nil
}

// recordedState returns a unit as it was at the time. It is exact only if all its names and versions are known.
func (pl *restorePlanner) recordedState(ctx context.Context, tops []pathHistory) (state repoOrDatabaseState, _ error) {
	state.exact = true
	if first := tops[0]; first.then.Type != meta.Dir { // the trash may have dropped a journal
		for _, suffix := range journalSuffixes {
			journal, err := pl.past.Lookup(ctx, first.then.parent.Occupant, path.Base(first.path)+suffix)
			if err != nil {
				return state, err
			}
			state.exact = state.exact && journal.Unknown == trash.Known
		}
	}

	for _, top := range tops {
		if err := pl.addRecorded(ctx, &state, top); err != nil {
			return state, err
		}
	}
	return state, nil
}

// addRecorded adds a file or a tree as it was at the time. It clears state.exact if a name or a version is missing.
func (pl *restorePlanner) addRecorded(ctx context.Context, state *repoOrDatabaseState, p pathHistory) error {
	if !p.isRecorded() || p.then.isClosed() {
		state.exact = false
		return nil
	}
	o := p.then
	if o.Type == meta.Dir {
		return pl.addRecordedDir(ctx, state, p)
	}
	if o.Ino == 0 || (o.now.Entry != nil && o.now.Entry.Origin.Temporary()) {
		return nil
	}

	v, err := pl.recordedVersion(ctx, p)
	if err != nil && !errors.Is(err, NoVersion) {
		return err
	}
	exact, err := pl.isOfThen(p, v)
	state.exact = state.exact && exact
	state.members = append(state.members, repoOrDatabaseMember{p, v})
	return cmp.Or(err, checkSize(len(state.members), p))
}

func (pl *restorePlanner) addRecordedDir(ctx context.Context, state *repoOrDatabaseState, dir pathHistory) error {
	versions, err := pl.directoriesAt(dir)
	if err != nil {
		return err
	}
	v, readable, err := pl.firstOfThen(ctx, dir, versions)
	if err != nil {
		return err
	}
	names, incomplete, err := pl.namesIn(dir)
	if err != nil && !errors.Is(err, fault.Permission) {
		return err
	}

	state.exact = state.exact && readable && incomplete == nil && err == nil
	state.members = append(state.members, repoOrDatabaseMember{dir, v})
	for i := 0; i < len(names) && state.exact; i++ {
		p, err := pl.child(dir, names[i])
		if err == nil {
			err = pl.addRecorded(ctx, state, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (pl *restorePlanner) addFromSnapshot(state *repoOrDatabaseState, first Version, tops []pathHistory) error {
	for _, p := range tops {
		i := slices.IndexFunc(p.snapshots, func(v Version) bool {
			return v.dir == first.dir && v.Snapshot == first.Snapshot && v.Ino != 0
		})
		if i < 0 {
			continue
		}
		if err := pl.addTree(state, repoOrDatabaseMember{p, p.snapshots[i]}); err != nil {
			return err
		}
	}
	return nil
}

// addTree adds a file or a tree of a snapshot. It returns NoVersion if the snapshot leaves out a part.
func (pl *restorePlanner) addTree(state *repoOrDatabaseState, top repoOrDatabaseMember) error {
	state.members = append(state.members, top)
	if err := checkSize(len(state.members), top.pathHistory); err != nil || top.Type != meta.Dir {
		return err
	}
	if omitted, err := pl.omittedFrom(top.Version); err != nil || len(omitted) > 0 {
		return cmp.Or[error](err, NoVersion)
	}

	names, err := pl.listNames(top.Version, top.path)
	slices.Sort(names)
	for _, name := range slices.DeleteFunc(names, trash.IsInternalName) {
		p, err := pl.child(top.pathHistory, name)
		if err != nil {
			return err
		}
		v, err := pl.lookup(top.Version, name)
		if err != nil {
			return err
		}
		if err := pl.addTree(state, repoOrDatabaseMember{p, v}); err != nil {
			return err
		}
	}
	return err
}

// trashedRepoOrDatabase has the entries of a unit in the trash. Writes in place leave no versions, so the earliest
// state that they surely show is the one after the last write.
type trashedRepoOrDatabase struct {
	*restorePlanner
	lastEntries []repoOrDatabaseMember // the last entry of each name
	dirs        []meta.Ino             // from which they were removed
	stableSince meta.Time              // that of the restore, or of a later write
	changeTimes []meta.Time            // of saves and births
	incomplete  bool                   // the user does not see all entries, or the trash is off for some
}

func (d *trashedRepoOrDatabase) read(tops []pathHistory) error {
	i := slices.IndexFunc(tops[0].trashed, func(v Version) bool { return v.Replaced > d.At })
	if i < 0 {
		return nil
	}
	first := tops[0].trashed[i]
	if first.Type == meta.Dir {
		return d.add(repoOrDatabaseMember{tops[0], first})
	}
	d.dirs = append(d.dirs, first.dir)
	for _, p := range tops {
		if err := d.addName(p, first.dir); err != nil || len(d.lastEntries) == 0 {
			return err
		}
	}
	return nil
}

// addName adds the entries that a name has in one directory.
func (d *trashedRepoOrDatabase) addName(p pathHistory, dir meta.Ino) error {
	entries := slices.DeleteFunc(slices.Clone(p.trashed), func(v Version) bool {
		return v.dir != dir || v.Entry.Path != p.path || trash.IsInternalName(v.Entry.Name) ||
			(v.Type != meta.Dir && v.Entry.Origin.Temporary())
	})
	for i, v := range entries {
		if i == len(entries)-1 && !v.Entry.Origin.Replaced() {
			return d.add(repoOrDatabaseMember{p, v})
		}
		d.noteChanges(v.Replaced)
	}
	return nil
}

func (d *trashedRepoOrDatabase) add(m repoOrDatabaseMember) error {
	d.lastEntries = append(d.lastEntries, m)
	d.noteChanges(m.Btime, m.lastWritten())
	if err := checkSize(len(d.lastEntries), m.pathHistory); err != nil || m.Type != meta.Dir {
		return err
	}

	listable, err := d.hasRights(m.Inode, acl.MayRead|acl.MaySearch)
	if err != nil {
		return err
	}
	retention, _, err := d.View.TrashRule(m.Inode)
	if err != nil {
		return err
	}

	d.dirs = append(d.dirs, m.Ino)
	d.incomplete = d.incomplete || !listable || retention == 0
	for _, name := range slices.Sorted(maps.Keys(d.tenuresByPath[m.path])) {
		p, err := d.child(m.pathHistory, name)
		if err != nil {
			return err
		}
		if err := d.addName(p, m.Ino); err != nil {
			return err
		}
	}
	return nil
}

func (d *trashedRepoOrDatabase) noteChanges(times ...meta.Time) {
	d.changeTimes = append(d.changeTimes, times...)
	d.stableSince = max(d.stableSince, slices.Max(times))
}

// lastWritten returns the last time at which an entry is known to have got contents.
func (v Version) lastWritten() meta.Time {
	if v.DataTime != 0 {
		return max(v.DataTime, v.ContentsBegan())
	}
	if v.Type == meta.File && v.writtenBetween(v.ContentsBegan(), v.Ctime) {
		return v.Mtime
	}
	return v.ContentsBegan()
}

// changedBetween reports whether the entries tell of a change in (from, to].
func (d *trashedRepoOrDatabase) changedBetween(from, to meta.Time) bool {
	return slices.ContainsFunc(d.changeTimes, func(t meta.Time) bool { return from < t && t <= to })
}

// state returns the unit after its last write. It has no members if the trash lacks some, or if the removal had begun
// by then.
func (d *trashedRepoOrDatabase) state() (none repoOrDatabaseState) {
	lostNames := func(dir meta.Ino) bool { return d.countDroppedNames(dir, d.stableSince) > 0 }
	if len(d.lastEntries) == 0 || d.incomplete || slices.ContainsFunc(d.dirs, lostNames) {
		return none
	}
	state := repoOrDatabaseState{exact: d.stableSince == d.At, timeDescription: "before its removal"}
	for _, m := range d.lastEntries {
		if m.Replaced > d.stableSince {
			state.members = append(state.members, m)
		} else if m.Entry.Origin.Removal == d.lastEntries[0].Entry.Origin.Removal {
			return none
		}
	}
	return state
}

// databaseAt returns the histories of a database and of its journals, if a name of a missing directory had one. names
// are the sorted names of that directory.
func (pl *restorePlanner) databaseAt(
	ctx context.Context, dir pathHistory, name string, names []string,
) (files []pathHistory, _ error) {
	p, err := pl.child(dir, name)
	if err != nil {
		return nil, err
	}
	if pl.staysWhereItIs(p) {
		return nil, nil
	}
	v, err := pl.versionToRestore(ctx, p)
	if err != nil && !errors.Is(err, NoVersion) {
		return nil, err
	}
	if v.Type != meta.File || p.hadType(meta.Dir) {
		return nil, nil
	}

	_, hasLog := slices.BinarySearch(names, name+"-wal")
	if isDB, err := pl.isDatabase(ctx, name, v); err != nil || (!isDB && !hasLog) {
		return nil, err
	}

	files = append(files, p)
	for _, suffix := range journalSuffixes {
		if _, has := slices.BinarySearch(names, name+suffix); !has {
			continue
		}
		journal, err := pl.child(dir, name+suffix)
		if err != nil {
			return nil, err
		}
		files = append(files, journal)
	}
	return files, nil
}

// checkInNoUnit returns the cause against restoring p, if it is a part of a unit. A copy from one snapshot has none.
func (pl *restorePlanner) checkInNoUnit(p pathHistory) error {
	if pl.Newest && pl.To != "" {
		return nil
	}
	for at := path.Dir(p.path); at != "/"; at = path.Dir(at) {
		above, err := pl.historyOf(at)
		if err != nil {
			return err
		}
		if unit, err := pl.detectRepoOrDatabase(above); err != nil || unit != "" {
			return cmp.Or[error](err, unit)
		}
	}
	return nil
}
