package history

import (
	"cmp"
	"context"
	"path"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/history/versions"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fspath"
)

type fileHistoryCallback func(*versions.FileHistory) error

// withHistory runs fn on the past of the drive as the caller sees it.
func (svc *RestoreService) withHistory(ctx context.Context, req admin.VersionAsk, fn fileHistoryCallback) error {
	v, err := svc.Store.NewestFullView()
	if err != nil {
		return err
	}
	defer v.Close()

	user := svc.callerOf(ctx)
	catalog, err := NewCatalog("versions", v, user, svc.IDs.Users)
	if err != nil {
		return err
	}

	h := &versions.FileHistory{View: v, Who: user.Subject, GID: access.Nobody, Read: svc.FS.ReadStored}
	h.Within = path.Dir(cleanPath(req.Path))
	if req.Within != "" && fspath.IsWithin(h.Within, cleanPath(req.Within)) {
		h.Within = cleanPath(req.Within)
	}
	if groups := access.ToDriveIDs(svc.IDs, admin.CallerOf(ctx)).Groups; len(groups) > 0 && user.In(groups[0]) {
		h.GID = groups[0]
	}

	for _, s := range catalog.visibleEntries {
		for _, top := range slices.Compact([]string{string(s.doc.Dir), s.Path}) {
			h.Snapshots = append(h.Snapshots, versions.SnapshotAtPath{Snapshot: s.Snapshot, Top: top})
		}
	}
	return fn(h)
}

// withFlushedHistory is withHistory in a state with all saves that any mount has answered.
func (svc *RestoreService) withFlushedHistory(
	ctx context.Context, req admin.VersionAsk, fn fileHistoryCallback,
) error {
	if err := svc.Mounts.RequireQuorum("versions"); err != nil {
		return err
	}
	if _, err := svc.Flushes.FlushAll(ctx); err != nil {
		return err
	}
	return svc.withHistory(ctx, req, fn)
}

var errNoMount = fault.Advise(fault.New("versions", fault.Unsupported, "the drive is not mounted here"),
	"the same command on a machine with a mount")

func describeVersion(v versions.Version) admin.FileVersion {
	doc := admin.FileVersion{ID: v.ID(), Saved: timeOf(v.Saved()), Mtime: timeOf(v.Mtime), Size: v.Size}
	if v.Entry != nil {
		doc.Replaced = timeOf(v.Replaced)
		doc.Expires = timeOf(v.Entry.Expires())
	}
	if v.Snapshot != nil {
		doc.Snapshot = v.Snapshot.Name
	}
	return doc
}

// Versions implements admin.VersionHandler.
func (svc *RestoreService) Versions(ctx context.Context, req admin.VersionAsk) (admin.FileVersions, error) {
	doc := admin.FileVersions{Path: admin.Path(cleanPath(req.Path)), Versions: []admin.FileVersion{}}
	err := svc.withFlushedHistory(ctx, req, func(h *versions.FileHistory) error {
		current, earlier, err := h.List(ctx, string(doc.Path))
		if err != nil {
			return err
		}
		if current.Ino != 0 {
			doc.Present = new(describeVersion(current))
		}
		doc.Total = len(earlier)
		removers := svc.newRemoverDescriber()
		for _, v := range earlier[:min(len(earlier), admin.VersionsMax)] {
			by, err := h.RemoverOf(ctx, v)
			if err != nil {
				return err
			}
			version := describeVersion(v)
			version.By = removers.describe(by)
			doc.Versions = append(doc.Versions, version)
		}
		c := Catalog{view: h.View, user: access.User{Subject: h.Who}}
		doc.LeftOut, err = c.exclusions(string(doc.Path))
		return err
	})
	return doc, err
}

// Sources implements admin.VersionHandler.
func (svc *RestoreService) Sources(ctx context.Context, req admin.VersionAsk) (doc admin.Sources, err error) {
	var sources versions.RestoreSources
	var lastRemover *meta.Remover
	err = svc.withFlushedHistory(ctx, req, func(h *versions.FileHistory) (err error) {
		sources, err = h.Sources(ctx, cleanPath(req.Path))
		if err == nil {
			lastRemover, err = h.RemoverOf(ctx, sources.Last())
		}
		return err
	})

	removers := svc.newRemoverDescriber()
	last := sources.Last()
	doc = admin.Sources{
		Type:    access.TypeName(cmp.Or(sources.Present.Type, last.Type)),
		Missing: sources.Present.Ino == 0,
		Move:    describeMove(sources.Move),
		Journal: sources.Journal,
	}
	if last.Entry != nil {
		doc.Trash = new(describeVersion(last))
		doc.Trash.Replaced = timeOf(cmp.Or(sources.RemovalBegan, last.Replaced))
		doc.Trash.By = removers.describe(lastRemover)
	}
	if v := sources.InSnapshot; v.Ino != 0 {
		doc.Snapshot = new(describeVersion(v))
		doc.Taken = timeOf(v.Snapshot.Time)
		doc.PathThen = admin.Path(sources.PathThen)
	}
	for _, c := range sources.Changes {
		change := admin.FolderChange{
			Began:   timeOf(c.Began),
			Removal: c.Removal,
			Count:   c.Count,
			Example: admin.Path(c.Example),
			Joined:  c.Joined,
			ByMore:  c.ByMore,
		}
		for _, r := range c.By {
			change.By = append(change.By, removers.describe(&r))
		}
		doc.Changes = append(doc.Changes, change)
	}
	return doc, err
}

func describeMove(m *versions.MovedError) *admin.Move {
	if m == nil {
		return nil
	}
	return &admin.Move{To: admin.Path(m.To), Removed: m.Removed}
}

// ReadVersion implements admin.VersionHandler.
func (svc *RestoreService) ReadVersion(
	ctx context.Context, req admin.VersionAsk,
) (part admin.VersionPart, err error) {
	if svc.FS == nil {
		return part, errNoMount
	}
	if req.Offset < 0 || req.Length < 0 || req.Length > admin.VersionPartMax {
		return part, fault.New("versions", fault.Invalid, "%d bytes at %d", req.Length, req.Offset)
	}
	if err := svc.Store.Barrier(ctx); err != nil { // the rights may just have changed
		return part, err
	}

	var v versions.Version
	err = svc.withHistory(ctx, req, func(h *versions.FileHistory) (err error) {
		v, err = h.Find(ctx, cleanPath(req.Path), req.ID)
		return err
	})
	if err != nil {
		return part, err
	}
	part.FileVersion = describeVersion(v)
	part.Bytes, err = svc.FS.ReadStored(ctx, v.Inode, req.Offset, int64(req.Length))
	return part, err
}

// RestoreVersions implements admin.VersionHandler.
func (svc *RestoreService) RestoreVersions(
	ctx context.Context, req admin.VersionAsk,
) (empty admin.VersionsRestored, _ error) {
	plan, err := svc.planRestore(ctx, req)
	if err != nil {
		return empty, err
	}
	restorer := svc.newRestorer()
	if admin.IsCallerKnown(ctx) {
		restorer.By = meta.ActorOf(svc.callerOf(ctx).UID)
	}
	if err := restorer.Review(ctx, plan); err != nil {
		return empty, err
	}

	doc := admin.VersionsRestored{
		Path:   admin.Path(cleanPath(req.Path)),
		DryRun: req.DryRun,
		Plan:   plan.Digest(),
		Began:  timeOf(metaNow()),
	}
	if req.Plan != "" && req.Plan != doc.Plan {
		return empty, fault.Advise(fault.New("restore", fault.Conflict,
			"files have changed since the plan was shown, so nothing was restored"), "the same command again")
	}

	if !req.DryRun && len(plan.Steps) > 0 {
		// While a program changes a directory, this mount takes its own ops there for those that its kernel knows.
		defer svc.Flushes.Mounted.Driver.ForgetAll()
		err = restorer.Run(ctx, plan)
	}

	describePlan(&doc, plan, svc.newRemoverDescriber())
	if err != nil {
		return doc, fault.Advise(err, "dfsctl status, then restore to the same time again; files done so far: %d",
			len(plan.Steps))
	}
	return doc, nil
}

func (svc *RestoreService) planRestore(
	ctx context.Context, req admin.VersionAsk,
) (plan *versions.RestorePlan, err error) {
	if svc.FS == nil {
		return nil, errNoMount
	}
	if !req.Newest && (req.ID == "") == req.At.IsZero() {
		return nil, fault.New("restore", fault.Invalid, "give either a time or an ID")
	}
	if req.OnlyMissing && (req.At.IsZero() || req.To != "") {
		return nil, fault.New("restore", fault.Invalid, "missing files need a time, and get their old paths")
	}

	query := versions.RestoreRequest{
		Path:        cleanPath(req.Path),
		ID:          req.ID,
		Newest:      req.Newest,
		OnlyMissing: req.OnlyMissing,
	}
	query.At = meta.TimeAt(req.At.Unix(), int64(req.At.Nanosecond()))
	if req.To != "" {
		query.To = cleanPath(req.To)
	}
	err = svc.withFlushedHistory(ctx, req, func(h *versions.FileHistory) (err error) {
		plan, err = h.PlanRestore(ctx, query)
		for i := 0; err == nil && i < len(plan.Steps); i++ {
			plan.Steps[i].By, err = h.RemoverOf(ctx, plan.Steps[i].From)
		}
		return err
	})
	return plan, err
}

func (svc *RestoreService) newRestorer() *versions.Restorer {
	return &versions.Restorer{
		FS:         svc.FS,
		View:       svc.Store.NewestFullView,
		Apply:      svc.Store.Apply,
		Now:        metaNow,
		Undelegate: svc.Mounts.Undelegate,
		Space: func(w placement.Layout) placement.DriveSpace {
			return svc.Store.SpaceWithoutTrash(svc.Flushes.Mounted.Pool.View(), w)
		},
		Writers: svc.Mounts.FindWriters,
	}
}

// describePlan counts all files, and names as many as fit into an answer.
func describePlan(doc *admin.VersionsRestored, plan *versions.RestorePlan, removers removerDescriber) {
	doc.Directory = plan.Folder
	doc.Unchanged = plan.Unchanged
	doc.Newer = plan.Newer
	files := slices.DeleteFunc(slices.Clone(plan.Steps), func(s *versions.RestoreStep) bool {
		return s.From.Type == meta.Dir
	})
	skips := plan.Shortfalls()
	doc.Restored = len(files)
	doc.Directories = len(plan.Steps) - len(files)
	doc.Skipped = len(skips)
	doc.Files = []admin.RestoredFile{}
	doc.Skips = []admin.SkippedFile{}

	bytesLeft := listBytesMax
	fits := func(i int, path string) bool {
		if i < admin.VersionsMax {
			bytesLeft -= len(path)
		}
		return i < admin.VersionsMax && bytesLeft > 0
	}

	for i, s := range skips {
		if fits(i, s.Path) {
			doc.Skips = append(doc.Skips, admin.SkippedFile{
				Path:   admin.Path(s.Path),
				Cause:  string(s.Cause),
				Reason: s.Reason,
				Move:   describeMove(s.Move),
			})
		}
	}

	for i, s := range files {
		doc.Bytes += s.From.Size
		if s.Over.Ino != 0 {
			doc.Replaced++
		}
		file := admin.RestoredFile{
			Path:     admin.Path(s.Path),
			Version:  describeVersion(s.From),
			New:      s.Over.Ino == 0,
			Narrowed: s.Narrowed,
		}
		if s.Aside != "" {
			file.Aside = admin.Path(path.Join(path.Dir(s.Path), s.Aside))
		}
		if fits(i, s.Path) {
			file.Version.By = removers.describe(s.By)
			doc.Files = append(doc.Files, file)
		}
	}

	for _, dir := range plan.LeftOut {
		doc.LeftOut = append(doc.LeftOut, admin.Path(dir))
	}
}
