package driveadmin

import (
	"context"
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/cmd/dfsd/driveadmin/history"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

const unmetNamedMax = 5 // paths in a report

// UnmetLayouts implements admin.UnmetLayoutHandler.
func (svc *FileAdminService) UnmetLayouts(ctx context.Context, limit time.Duration) (admin.UnmetLayouts, error) {
	doc := admin.UnmetLayouts{
		Bytes:     svc.Store.Safety().Unmet.Bytes(),
		CopiesMax: placement.RedundancyCheckerFor(svc.Roster.View()).CopiesMax(),
	}
	if doc.Bytes == 0 {
		return doc, nil
	}

	var err error
	doc.Files, doc.Incomplete, err = svc.findUnmetFiles(ctx, limit, (*meta.StateView).UnmetExtents)
	return doc, err
}

// DrainBlockers implements admin.UnmetLayoutHandler.
func (svc *FileAdminService) DrainBlockers(
	ctx context.Context, peer string, limit time.Duration,
) ([]admin.UnmetFile, error) {
	target, err := svc.Roster.Find("peer drain", peer)
	if err != nil {
		return nil, err
	}

	files, _, err := svc.findUnmetFiles(ctx, limit, func(
		v *meta.StateView, after meta.ExtentScanCursor, scanLimit int,
	) ([]meta.UnderReplicated, meta.ExtentScanCursor, bool, error) {
		return v.ExtentsBlockingDrain(target.ID, after, scanLimit)
	})
	return files, err
}

// extentScan reads one page of extents, as meta.StateView.UnmetExtents does.
type extentScan func(v *meta.StateView, after meta.ExtentScanCursor, scanLimit int) (
	found []meta.UnderReplicated, next meta.ExtentScanCursor, done bool, err error)

// findUnmetFiles names some files of the extents that scan finds. incomplete says that the time limit has ended the
// search; 0 is no limit.
func (svc *FileAdminService) findUnmetFiles(
	ctx context.Context, limit time.Duration, scan extentScan,
) (files []admin.UnmetFile, incomplete bool, err error) {
	searchCtx := ctx
	if limit > 0 {
		var cancel context.CancelFunc
		searchCtx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	search := unmetSearch{user: svc.viewerOf(ctx), users: svc.IDs.Users, trashed: map[meta.Ino]bool{}}
	var after meta.ExtentScanCursor
	for done := false; !done && !search.isFull() && err == nil; {
		err = svc.withPageView(searchCtx, func(v *meta.StateView) (err error) {
			var unmet []meta.UnderReplicated
			if unmet, after, done, err = scan(v, after, unmetPage); err != nil {
				return err
			}
			return search.addExtents(searchCtx, v, unmet)
		})
	}
	if err == nil {
		err = svc.withPageView(searchCtx, func(v *meta.StateView) error {
			return search.nameTrashed(searchCtx, v)
		})
	}

	if err != nil && searchCtx.Err() != nil && ctx.Err() == nil {
		return search.files, true, nil
	}
	return search.files, false, err
}

// unmetSearch finds paths of the data that asks for more replicas than the members can hold. An ordinary user gets
// only own files.
type unmetSearch struct {
	user  access.User
	users *people.Map

	files   []admin.UnmetFile
	trashed map[meta.Ino]bool // files that wait for nameTrashed, at most unmetPage
}

func (s *unmetSearch) isFull() bool { return len(s.files) == unmetNamedMax }

func (s *unmetSearch) mayName(file meta.Inode) bool { return s.user.UID == 0 || s.user.UID == file.UID }

func (s *unmetSearch) name(f admin.UnmetFile) {
	if f.Path != "" && !s.isFull() && !slices.Contains(s.files, f) {
		s.files = append(s.files, f)
	}
}

func (s *unmetSearch) addExtents(
	ctx context.Context, v *meta.StateView, unmet []meta.UnderReplicated,
) (err error) {
	var catalog *history.Catalog
	for _, e := range slices.CompactFunc(unmet, isSameFile) {
		if s.isFull() || ctx.Err() != nil {
			return ctx.Err()
		}
		if !e.Ino.IsShadow() {
			if err := s.addFile(v, e.Ino); err != nil {
				return err
			}
			continue
		}

		if catalog == nil {
			if catalog, err = history.NewCatalog("layout", v, s.user, s.users); err != nil {
				return err
			}
		}
		filePath, err := catalog.PathOfShadowExtent(e, s.mayName)
		if err != nil {
			return err
		}
		if filePath != "" {
			s.name(admin.UnmetFile{Path: filePath})
		}
	}
	return nil
}

func isSameFile(a, b meta.UnderReplicated) bool { return a.Ino == b.Ino }

func (s *unmetSearch) addFile(v *meta.StateView, ino meta.Ino) error {
	file, err := v.Stat(ino)
	switch {
	case err != nil || !s.mayName(file):
	case !file.InTrash():
		s.name(admin.UnmetFile{Path: admin.Path(s.user.VisiblePath(v, ino))})
	case len(s.trashed) < unmetPage:
		s.trashed[ino] = true
	}
	return err
}

// nameTrashed names the files in the trash that the user may see there. It reads the whole trash, so it comes last.
func (s *unmetSearch) nameTrashed(ctx context.Context, v *meta.StateView) error {
	if len(s.trashed) == 0 || s.isFull() {
		return nil
	}
	userTrash, err := trash.Open(ctx, v, s.user.Subject)
	if err != nil {
		return err
	}
	return userTrash.Each(ctx, "/", func(e trash.PathEntry) error {
		if s.trashed[e.Ino] {
			s.name(admin.UnmetFile{Path: admin.Path(e.Path), InTrash: true})
		}
		return nil
	})
}
