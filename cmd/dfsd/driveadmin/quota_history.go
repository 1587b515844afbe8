package driveadmin

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

const historyProgressInterval = 500 * time.Millisecond

// QuotaHistory implements admin.QuotaHandler.
func (svc *FileAdminService) QuotaHistory(
	ctx context.Context, progress func(admin.HistoryProgress),
) (doc admin.QuotaHistory, err error) {
	note, err := svc.collectChanges(ctx)
	if err != nil {
		return doc, err
	}

	var done, total atomic.Int64
	var reporter sync.WaitGroup
	defer reporter.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reporter.Go(func() {
		for clock.Sleep(ctx, historyProgressInterval) {
			progress(admin.HistoryProgress{Done: done.Load(), Total: total.Load()})
		}
	})

	err = svc.withSizingView(ctx, "quota list", func(v *meta.StateView) error {
		usage, err := v.CountHistory(ctx, func(files, allFiles int64) {
			total.Store(allFiles)
			done.Store(files)
		})
		if err != nil {
			return err
		}
		doc.DirQuotas, err = allQuotas(v)
		if err != nil {
			return err
		}
		for i, q := range doc.Directories {
			doc.Directories[i].HistoryBytes = new(usage.ByQuota[meta.Ino(q.Ino)])
		}

		doc.History = admin.HistorySummary{Bytes: usage.Total, OutsideBytes: usage.Outside, Note: note}
		return svc.addDesktopTrash(ctx, v, &doc.History)
	})
	return doc, err
}

// addDesktopTrash adds up the directories /.Trash/UID and /.Trash-UID, with the rights that the caller has for du. The
// number in a name is that of some machine, so only the owner says whose trash it is.
func (svc *FileAdminService) addDesktopTrash(
	ctx context.Context, v *meta.StateView, summary *admin.HistorySummary,
) error {
	user := svc.callerOf(ctx)
	summary.DesktopTrash = []admin.DesktopTrash{}
	for _, place := range []struct{ dir, prefix string }{{"/.Trash", ""}, {"/", ".Trash-"}} {
		err := eachNumberedDir(ctx, v, user, place.dir, place.prefix, func(dirPath string, owner uint32) error {
			sizes, err := sizesOf(ctx, v, user, dirPath, 0)
			summary.Unlisted += sizes.Unlisted
			if sizes.Used > 0 {
				summary.DesktopTrash = append(summary.DesktopTrash,
					admin.DesktopTrash{Path: admin.Path(dirPath), UID: svc.IDs.Users.Here(owner), Bytes: sizes.Used})
			}
			return countIfUnlisted(summary, err)
		})
		if err := countIfUnlisted(summary, err); err != nil {
			return err
		}
	}

	slices.SortFunc(summary.DesktopTrash, func(a, b admin.DesktopTrash) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Path, b.Path))
	})
	return nil
}

// countIfUnlisted counts a refusal, and returns any other error.
func countIfUnlisted(summary *admin.HistorySummary, err error) error {
	if !errors.Is(err, fault.Permission) {
		return err
	}
	summary.Unlisted++
	return nil
}

// eachNumberedDir calls fn for the directories in parent whose names are a prefix and a user's number. Like a file
// manager, it follows no symbolic link.
func eachNumberedDir(
	ctx context.Context, v *meta.StateView, user access.User, parent, prefix string,
	fn func(dirPath string, owner uint32) error,
) error {
	dir, err := v.Stat(meta.Root)
	if parent != "/" {
		dir, err = user.View(v).Lookup(meta.Root, path.Base(parent))
	}
	if err != nil || dir.Type != meta.Dir {
		return access.IgnoreNotExist(err)
	}

	for after := meta.DirCursor(0); ctx.Err() == nil; {
		list, err := user.List(v, dir.Ino, after, sizesPage)
		for _, e := range list {
			after = e.Cursor
			number, hasPrefix := strings.CutPrefix(e.Name, prefix)
			if _, err := strconv.ParseUint(number, 10, 32); err != nil || !hasPrefix || e.Inode.Type != meta.Dir {
				continue
			}
			if err := fn(path.Join(parent, e.Name), e.Inode.UID); err != nil {
				return err
			}
		}
		if err != nil || len(list) < sizesPage {
			return err
		}
	}
	return fault.WrapKind("quota list", fault.Canceled, ctx.Err())
}
