package driveadmin

import (
	"context"
	"errors"

	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const walkPage = 256 // names per view

// walkNames calls visit for each name below the directory top, parents first. visit gets the value of the name's
// directory, and returns the value of the entry if that is a directory. walkNames leaves out the contents of the
// directories that the user may not list, and counts these.
func walkNames[T any](
	ctx context.Context, svc *FileAdminService, top meta.Inode, topValue T, visit func(dir T, entry meta.Dentry) T,
) (unlistedDirs int, _ error) {
	type pendingDir struct {
		ino   meta.Ino
		value T
	}

	user := access.Actor(ctx, svc.IDs, svc.Roster.Role())
	for todo := []pendingDir{{top.Ino, topValue}}; len(todo) > 0; todo = todo[1:] {
		for after, more := meta.DirCursor(0), true; more; {
			var page []meta.Dentry
			err := svc.withPageView(ctx, func(v *meta.StateView) (err error) {
				page, err = user.List(v, todo[0].ino, after, walkPage)
				return err
			})
			if errors.Is(err, fault.Permission) {
				unlistedDirs++
			} else if err = access.IgnoreNotExist(err); err != nil {
				return unlistedDirs, err
			}

			more = len(page) == walkPage
			for _, entry := range page {
				after = entry.Cursor
				if value := visit(todo[0].value, entry); entry.Inode.Type == meta.Dir {
					todo = append(todo, pendingDir{entry.Inode.Ino, value})
				}
			}
		}
	}
	return unlistedDirs, nil
}

// walkFiles is like walkNames, but calls fn once for each file.
func (svc *FileAdminService) walkFiles(ctx context.Context, top meta.Inode, fn func(meta.Inode)) (int, error) {
	seenHardLinked := map[meta.Ino]bool{}
	return walkNames(ctx, svc, top, struct{}{}, func(none struct{}, entry meta.Dentry) struct{} {
		if file := entry.Inode; file.Type == meta.File && !seenHardLinked[file.Ino] {
			if file.Nlink > 1 {
				seenHardLinked[file.Ino] = true
			}
			fn(file)
		}
		return none
	})
}
