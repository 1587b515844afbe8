package driveadmin

import (
	"context"
	"path"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
)

// unfinishedRestores returns the restores of this peer whose marks still exist.
func (r *ClusterStatusReporter) unfinishedRestores(ctx context.Context) (restores []admin.UnfinishedRestore) {
	v := r.Store.FullView(0)
	defer v.Close()
	for _, note := range backups.Restores(r.Data.Path) {
		if _, err := access.ResolvePath(v, string(note.Mark), func(meta.Inode) bool { return true }); err != nil {
			continue
		}
		var r admin.UnfinishedRestore
		if !admin.CallerOf(ctx).IsOrdinary() {
			r.Path = admin.Path(path.Dir(string(note.Mark)))
			r.Command = note.Command
		}
		restores = append(restores, r)
	}
	return restores
}
