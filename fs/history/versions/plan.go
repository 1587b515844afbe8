package versions

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"

	"dfs/fs/meta"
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
