package driveadmin

import (
	"context"

	"dfs/cluster/admin"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

// addTrashRule adds the rule of a directory to its layout. The text names it only if somebody has chosen it.
func addTrashRule(l *admin.Layout, v *meta.StateView, dir meta.Inode) error {
	if dir.Type != meta.Dir {
		return nil
	}
	retention, from, err := v.TrashRule(dir)
	l.Trash = trash.FormatRetention(retention)
	if from > meta.Root || (from == meta.Root && retention != trash.DefaultRetention) {
		l.Text += ",trash=" + l.Trash
	}
	return err
}

// setTrashRule proposes a rule for a directory.
func (svc *FileAdminService) setTrashRule(ctx context.Context, set meta.SetTrashRetention) (err error) {
	if _, err = svc.Flushes.FlushAll(ctx); err == nil { // earlier removals get the earlier rule
		_, err = svc.Store.Apply(ctx, set)
	}
	return err
}
