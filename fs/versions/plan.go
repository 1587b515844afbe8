package versions

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/trash"
	"dfs/net/fault"
)

// Limits of one plan.
const (
	stepsMax = 200_000
	pathMax  = 8 << 10
)

// RestoreRequest says what to restore.
type RestoreRequest struct {
	Path string
	ID   string    // of a version of a file
	At   meta.Time // without an ID
	To   string    // a new path, or a directory that takes the file; "": Path

	Newest bool // in place of ID and At: Path is missing, and comes from the newest snapshot that has it

	OnlyMissing bool // with At, for a folder: no file is replaced
}

// RestorePlan is the way to restore a file or a folder. Restorer turns it into the result.
type RestorePlan struct {
	Folder  bool
	Steps   []*RestoreStep
	Skips   []SkippedPath
	LeftOut []string // directories that keep no history

	Unchanged, Newer int // files that stay

	atomicGroups [][]*RestoreStep // each is restored wholly or not at all
	doubts       []SkippedPath    // see noteDoubt
}

func (p *RestorePlan) size() int { return len(p.Steps) + len(p.Skips) }

// Shortfalls returns the paths whose names at the time of the plan are unknown, the skips, and the steps whose versions
// may not be those of that time.
func (p *RestorePlan) Shortfalls() []SkippedPath {
	list := slices.Clone(p.Skips)
	for _, s := range p.Steps {
		if s.mayDiffer {
			list = append(list, skipFor(s.Path, s.From.otherTimeError()))
		}
	}

	named := map[string]bool{}
	for _, s := range list {
		named[s.Path] = true
	}
	return append(slices.DeleteFunc(slices.Clone(p.doubts), func(s SkippedPath) bool { return named[s.Path] }), list...)
}

// RestoreStep restores one file, symbolic link or missing directory.
type RestoreStep struct {
	Path     string
	From     Version
	Over     meta.Inode // the present file, or none
	Aside    string     // the new name of that file, if it does not go to the trash
	Narrowed bool       // fewer people may read it, because they could not read the version

	By *meta.Remover // for a caller that describes the plan; see FileHistory.RemoverOf

	dir        *targetDir // for a directory, itself
	attributes inodeAttributes
	movedHere  bool     // Over is no later save, but another file of that time
	mayDiffer  bool     // see mayDiffer
	tempName   string   // its name until its unit is whole
	createdIno meta.Ino // 0 until it is done
}

// entry returns the name under which a step that replaces nothing creates its inode.
func (s *RestoreStep) entry() meta.NameInDir {
	in := s.dir
	if s.From.Type == meta.Dir {
		in = in.parent
	}
	return meta.NameInDir{Dir: in.ino, Name: cmp.Or(s.tempName, path.Base(s.Path))}
}

// targetDir is a directory that gets restored files.
type targetDir struct {
	existing meta.Inode // itself, or the nearest one above it that exists
	ino      meta.Ino   // 0 until it is created

	// Only for one that is missing:
	parent     *targetDir
	name       string
	attributes inodeAttributes
}

// Digest is the same for plans that replace the same contents by the same versions.
func (p *RestorePlan) Digest() string {
	sum := sha256.New()
	for _, s := range p.Steps {
		fmt.Fprintf(sum, "%q %v %d %d\n", s.Path, saveIDOf(s.From), s.Over.Ino, s.Over.DataGen)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)[:8])
}

// restorePlanner makes one RestorePlan.
type restorePlanner struct {
	*FileHistory
	RestoreRequest
	plan              RestorePlan
	dirs              map[string]*targetDir
	excludedDirs      []meta.Ino
	movedDirs         map[meta.Ino]bool // directories that were found at other paths
	purgedByDir       map[meta.Ino][]meta.DroppedNames
	snapshotOnlyNames int  // names that only snapshots have; see noteDropped
	undoesRemoval     bool // the plan promises no state of a time, so it has no doubts about names
}

// PlanRestore plans a restore. Errors: fault.NotExist, IsDir, Exist (To), Permission, Refused (a database), TooBig.
func (h *FileHistory) PlanRestore(ctx context.Context, req RestoreRequest) (*RestorePlan, error) {
	h.ctx = ctx
	pl := &restorePlanner{
		FileHistory:    h,
		RestoreRequest: req,
		dirs:           map[string]*targetDir{},
		movedDirs:      map[meta.Ino]bool{},
		undoesRemoval:  req.OnlyMissing,
	}
	if req.Newest {
		return &pl.plan, pl.planFromNewest(ctx)
	}

	if req.ID != "" {
		p, v, err := h.find(ctx, req.Path, req.ID)
		if err != nil {
			return nil, err
		}
		return &pl.plan, pl.planSingleFile(ctx, p, v)
	}

	h.Snapshots = nearestSnapshots(h.Snapshots, req.At, byCoverage)
	p, err := h.loadTrash(ctx, req.Path, req.At)
	if err != nil {
		return nil, err
	}
	if !req.OnlyMissing {
		var isPlanned bool
		if p, isPlanned, err = pl.walkToRequested(ctx); !isPlanned {
			return &pl.plan, err
		}
	}

	if p.isFolder() {
		return &pl.plan, pl.planTopFolder(ctx, p)
	}
	if req.OnlyMissing {
		return nil, fault.New("restore", fault.NotDir, "%q", p.path)
	}
	switch err := p.requireFile(); {
	case errors.Is(err, fault.NotExist) && p.isRecorded() && p.then.Type == meta.Symlink:
	case errors.Is(err, fault.NotExist):
		return &pl.plan, pl.explainAbsence(ctx, p)
	case err != nil:
		return nil, err
	}

	v, err := h.chooseReadable(ctx, p, req.At)
	if err != nil {
		return &pl.plan, pl.skip(p.path, err)
	}
	if v.Ino == 0 {
		return &pl.plan, pl.explainAbsence(ctx, p)
	}
	return &pl.plan, pl.planSingleFile(ctx, p, v)
}

// skip notes the error of one path, unless it ends the whole plan.
func (pl *restorePlanner) skip(path string, err error) error {
	if err == nil || endsPlan(err) {
		return err
	}
	pl.plan.Skips = append(pl.plan.Skips, skipFor(path, err))
	return nil
}

// planSingleFile plans a file that the user has named.
func (pl *restorePlanner) planSingleFile(ctx context.Context, p pathHistory, v Version) error {
	to, err := pl.resolveTarget(p)
	if err != nil {
		return err
	}

	journals, err := pl.missingJournals(ctx, p, v)
	if err != nil {
		return err
	}
	if len(journals) > 0 {
		return pl.planWithJournals(ctx, to, repoOrDatabaseMember{p, v}, journals)
	}

	if err := pl.checkNoJournal(ctx, to, v); err != nil {
		return err
	}
	if stays, err := pl.staysUnchanged(ctx, p, v); stays || err != nil {
		return err
	}

	err = pl.addStep(ctx, p, v)
	if err == nil && pl.To != "" {
		return pl.copyJournal(ctx, p, v)
	}
	if errors.Is(err, fault.Permission) {
		return err
	}
	return pl.skip(p.path, err)
}

// resolveTarget checks and completes To, and returns the path that gets the version of p.
func (pl *restorePlanner) resolveTarget(p pathHistory) (pathHistory, error) {
	if pl.To == "" {
		return p, nil
	}
	to, err := pl.historyOf(pl.To)
	if err == nil && to.current.Type == meta.Dir && !pl.plan.Folder {
		pl.To = path.Join(pl.To, path.Base(p.path))
		to, err = pl.historyOf(pl.To)
	}
	if err != nil {
		return to, err
	}
	if to.current.Ino != 0 {
		return to, fault.Advise(fault.New("restore", fault.Exist, "%q", pl.To), "give --to a new path")
	}
	dir, err := pl.historyOf(path.Dir(pl.To))
	if err == nil && dir.current.Type != meta.Dir {
		err = fault.Advise(fault.New("restore", fault.NotExist, "there is no directory %q", dir.path),
			"create it first")
	}
	return to, err
}

// staysUnchanged counts a file that has the contents of v already.
func (pl *restorePlanner) staysUnchanged(ctx context.Context, p pathHistory, v Version) (bool, error) {
	if pl.To != "" {
		return false, nil
	}
	same, err := pl.sameContents(p.current, v)
	if same && v.Entry != nil { // the answer would confirm a guess of the contents
		same, err = pl.mayRead(ctx, p, v)
	}
	if err != nil || !same {
		return false, err
	}

	mayDiffer, err := pl.mayDiffer(p, v)
	if mayDiffer {
		return true, pl.skip(p.path, v.otherTimeError())
	}
	pl.plan.Unchanged++
	return true, err
}

// planTopFolder plans a folder that the user has named.
func (pl *restorePlanner) planTopFolder(ctx context.Context, p pathHistory) (err error) {
	pl.plan.Folder = true
	pl.excludedDirs, err = pl.excludedAt(pl.At)
	if err != nil {
		return err
	}

	if _, err := pl.resolveTarget(p); err != nil {
		return err
	}
	if err := pl.checkInNoUnit(p); err != nil {
		return pl.skip(p.path, err)
	}
	if p.isRecorded() && p.then.Ino == 0 {
		return pl.explainAbsence(ctx, p)
	}

	pl.purgedByDir = map[meta.Ino][]meta.DroppedNames{}
	err = pl.View.EachDroppedNames(func(dir meta.Ino, l meta.DroppedNames) {
		pl.purgedByDir[dir] = append(pl.purgedByDir[dir], l)
	})
	if err != nil {
		return err
	}

	if err := pl.planFolder(ctx, p); err != nil || p.current.Ino != 0 || pl.plan.size() > 0 {
		return err
	}
	return pl.explainAbsence(ctx, p)
}

// planFolder plans the files below a directory.
func (pl *restorePlanner) planFolder(ctx context.Context, dir pathHistory) error {
	isElsewhere := dir.isRecorded() && dir.then.Ino != dir.current.Ino
	if isElsewhere && pl.To == "" && dir.current.Ino != 0 && dir.current.Type != meta.Dir {
		return pl.skip(dir.path, OtherType)
	}
	if away, err := pl.noteMove(ctx, dir); err != nil || away {
		return err
	}
	names, incomplete, err := pl.namesIn(dir)
	if err != nil {
		return err
	}
	pl.noteDoubt(dir.path, incomplete)
	unit, err := pl.detectRepoOrDatabase(dir)
	if err != nil {
		return err
	}

	countBefore := pl.snapshotOnlyNames
	if dir.current.Ino == 0 || (isElsewhere && pl.To != "") {
		err = pl.planMissingFolder(ctx, dir, names, unit)
	} else {
		err = pl.planPresentFolder(ctx, dir, names, unit)
	}
	if err != nil || unit != "" {
		return err
	}
	return pl.noteDropped(dir, countBefore)
}

// planPresentFolder names a database or a repository only if that has changed.
func (pl *restorePlanner) planPresentFolder(
	ctx context.Context, dir pathHistory, names []string, unit SkipCause,
) error {
	savedPlan := pl.plan
	for _, name := range names {
		if err := pl.skip(path.Join(dir.path, name), pl.planName(ctx, dir, name)); err != nil {
			return err
		}

		// Any change inside a unit undoes its steps, and the unit is named as a whole.
		if unit != "" && pl.plan.size() > savedPlan.size() {
			pl.plan = savedPlan
			return pl.skip(dir.path, unit)
		}
	}

	// No file brings the directory into a copy.
	if pl.To != "" && dir.isRecorded() && pl.plan.size() == savedPlan.size() {
		return pl.skip(dir.path, pl.addStep(ctx, dir, dir.current))
	}
	return nil
}

// namesIn returns the sorted names that a directory has or had. For incomplete, see recordedNames.
func (pl *restorePlanner) namesIn(dir pathHistory) (names []string, incomplete, err error) {
	if dir.isRecorded() {
		if names, incomplete, err = pl.recordedNames(dir); err != nil {
			return nil, nil, err
		}
	}

	names = slices.AppendSeq(names, maps.Keys(pl.tenuresByPath[dir.path]))
	for _, v := range append(dir.all(), dir.alternates...) {
		if v.Type != meta.Dir || v.Entry != nil {
			continue
		}
		more, err := pl.listNames(v, dir.path)
		if errors.Is(err, fault.Permission) && v.Snapshot != nil {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		names = append(names, more...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), trash.IsInternalName), incomplete, nil
}

// listNames returns the names of a directory in the tree or in a snapshot, if the user may list it.
func (h *FileHistory) listNames(dir Version, at string) (names []string, _ error) {
	err := h.requireRights(dir.Inode, acl.MayRead|acl.MaySearch, at)
	for after, more := meta.DirCursor(0), true; more && err == nil; {
		var list []meta.Dentry
		list, err = h.View.ListBare(dir.Ino, after, pageSize)
		for _, e := range list {
			names = append(names, e.Name)
			after = e.Cursor
		}
		more = len(list) == pageSize
	}
	return names, err
}

func (pl *restorePlanner) checkLimits(ctx context.Context, p pathHistory) error {
	if ctx.Err() != nil {
		return fault.WrapKind("restore", fault.KindOfContext(ctx), ctx.Err())
	}
	return checkSize(pl.plan.size(), p)
}

func checkSize(files int, p pathHistory) error {
	switch {
	case files >= stepsMax:
		return fault.Advise(fault.New("restore", fault.TooBig, "more than %d files have changed", stepsMax),
			"restore the folders in it one by one, or use dfsctl snapshot restore")
	case len(p.path) > pathMax:
		return fault.New("restore", fault.NameTooLong, "its path has over %d bytes", pathMax)
	}
	return nil
}

// planName plans one name of a folder. It may have been a file at one time, and a directory at another.
func (pl *restorePlanner) planName(ctx context.Context, dir pathHistory, name string) error {
	if err := pl.checkLimits(ctx, dir); err != nil {
		return err
	}
	p, err := pl.child(dir, name)
	if err != nil {
		return err
	}
	isExcluded := func(v Version) bool { return slices.Contains(pl.excludedDirs, meta.LiveIno(v.Ino)) }
	if !pl.Newest && slices.ContainsFunc(p.all(), isExcluded) {
		pl.plan.LeftOut = append(pl.plan.LeftOut, p.path)
		return nil
	}
	if p.onlyInSnapshots(pl.At) {
		pl.snapshotOnlyNames++
	}

	if p.isRecorded() {
		return pl.planRecordedName(ctx, dir, p)
	}
	pl.noteIfUnknown(p)
	if p.hadType(meta.Dir) {
		if err := pl.planFolder(ctx, p); err != nil {
			return err
		}
	}
	return pl.planFile(ctx, dir, p)
}

// planFile plans a file of a folder.
func (pl *restorePlanner) planFile(ctx context.Context, dir, p pathHistory) error {
	if pl.OnlyMissing && p.current.Ino != 0 {
		return pl.checkNotTaken(ctx, p)
	}

	v, err := pl.versionToRestore(ctx, p)
	switch {
	case v.Type == meta.Dir:
		return nil
	case errors.Is(err, NoVersion) && p.wasRemovedAsTemporary(v) && !pl.mustAccountFor(p, v):
		return nil
	case errors.Is(err, NoVersion) && errors.Is(pl.checkNoDatabase(ctx, dir, p, v), Database):
		return Database
	case err != nil:
		return err
	case v.Ino == 0:
		if p.current.Ino != 0 && p.current.Type != meta.Dir {
			pl.plan.Newer++
		}
		return nil
	}

	if stays, err := pl.staysUnchanged(ctx, p, v); stays || err != nil {
		return err
	}
	if p.wasRemovedAsTemporary(v) {
		if (v.Entry.Origin.Kind == meta.SideFile || v.Size == 0) && !pl.mustAccountFor(p, v) {
			return nil
		}
		return Temporary
	}

	if err := pl.checkNoDatabase(ctx, dir, p, v); err != nil {
		return err
	}
	if pl.To == "" && !p.isRecorded() && p.mayBeNewerThan(pl.At, v) {
		return NoVersion
	}
	return pl.addStep(ctx, p, v)
}

// wasRemovedAsTemporary reports whether p is vacant, and a program has removed v right after writing it.
func (p pathHistory) wasRemovedAsTemporary(v Version) bool {
	return p.current.Ino == 0 && v.Entry != nil && v.Entry.Origin.Temporary()
}

// mustAccountFor reports whether the plan must name a temporary file that it leaves out. It must if the file had the
// path at the time and may have had contents, because programs also remove their users' files after a write.
func (pl *restorePlanner) mustAccountFor(p pathHistory, v Version) bool {
	return p.isRecorded() && !pl.undoesRemoval && v.DataGen != 0
}

// checkNotTaken returns Taken if p was removed after the time of the plan, and has other contents now.
func (pl *restorePlanner) checkNotTaken(ctx context.Context, p pathHistory) error {
	for _, v := range p.trashed {
		removed := v.Entry.Path == p.path && !v.Entry.Origin.Replaced() && !v.Entry.Origin.Temporary()
		if !removed || v.Entry.Time <= pl.At {
			continue
		}
		if v.Type == meta.Dir && p.current.Type == meta.Dir { // the new one gets its files
			return nil
		}
		if stays, err := pl.staysUnchanged(ctx, p, v); stays || err != nil {
			return err
		}
		return Taken
	}
	return nil
}

// addStep plans to restore a version of p, or returns the cause against it.
func (pl *restorePlanner) addStep(ctx context.Context, p pathHistory, v Version) error {
	step := &RestoreStep{Path: p.path, From: v, Over: p.current.Inode}
	isCopy := pl.To != ""
	if isCopy {
		step.Path = pl.copyPathFor(p.path)
		step.Over = meta.Inode{}
	}

	readable, err := pl.mayRead(ctx, p, v)
	switch {
	case err != nil:
		return err
	case !readable:
		return deniedError(p.path)
	case step.Over.Ino == 0 && v.Type == meta.Dir && pl.plan.Folder:
		return pl.planDirectory(p, step)
	case step.Over.Ino == 0 && v.Type == meta.Symlink:
	case v.Type != meta.File || (step.Over.Ino != 0 && step.Over.Type != meta.File):
		return OtherType
	case step.Over.Nlink > 1:
		return HardLinks
	}

	ancestors := p.recordedAncestors()
	if ancestors == nil {
		if ancestors, err = pl.ancestorsOf(v.dir, v.Snapshot); err != nil {
			return err
		}
	}
	step.dir, err = pl.targetDirAt(path.Dir(step.Path), ancestors)
	if err != nil {
		return err
	}

	if !isCopy && !pl.Newest && step.Over.Ino == 0 && step.dir.parent == nil && v.hasOtherNames() {
		return HardLinks
	}

	if step.Over.Ino != 0 {
		step.movedHere = pl.ID == "" && p.movedHereAfter(pl.At)
		step.attributes, err = pl.replacementAttrs(p.current, v, step.dir.existing)
	} else {
		step.attributes, err = pl.newInodeAttrs(v.Inode, step.dir.existing, isCopy)
	}
	if err != nil {
		return err
	}
	if step.dir.parent != nil {
		step.attributes.layout = step.dir.attributes.layout
	}

	if err := pl.narrowRights(ctx, p, step); err != nil {
		return err
	}
	step.mayDiffer, err = pl.mayDiffer(p, v)
	if err != nil {
		return err
	}

	pl.plan.Steps = append(pl.plan.Steps, step)
	return nil
}

func (v Version) hasOtherNames() bool { return v.Type == meta.File && v.Nlink+v.TrashEntries() > 1 }

// copyPathFor returns the path of the copy of a file, of its journal, or of a file in a folder.
func (pl *restorePlanner) copyPathFor(at string) string {
	return pl.To + strings.TrimPrefix(at, strings.TrimSuffix(pl.Path, "/"))
}

// targetDirAt returns the directory at a path if the user may create names in it. If it is missing, it is modelled on
// the first of the given ones, and its parent on the second.
func (pl *restorePlanner) targetDirAt(dirPath string, models []meta.Inode) (*targetDir, error) {
	if d := pl.dirs[dirPath]; d != nil {
		return d, nil
	}

	p, err := pl.historyOf(dirPath)
	d := &targetDir{existing: p.current.Inode, ino: p.current.Ino, name: path.Base(dirPath)}
	switch {
	case err != nil:
	case p.current.Type == meta.Dir:
		err = pl.requireRights(d.existing, acl.MayWrite|acl.MaySearch, dirPath)
	case p.current.Ino != 0 || len(models) == 0:
		err = OtherType
	default:
		d.parent, err = pl.targetDirAt(path.Dir(dirPath), models[1:])
		if err == nil {
			d.existing = d.parent.existing
			d.attributes, err = pl.newInodeAttrs(models[0], d.existing, pl.To != "")
		}
	}

	if err != nil {
		return nil, err
	}
	pl.dirs[dirPath] = d
	return d, nil
}
