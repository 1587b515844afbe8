package driveadmin

import (
	"context"

	"dfs/cluster/admin"
	"dfs/fs/salvage"
)

// UnsentFiles implements admin.UnsentHandler.
func (r *ClusterStatusReporter) UnsentFiles(ctx context.Context) (admin.UnsentFiles, error) {
	u, err := salvage.UnsentOfRunning(ctx, r.Data.Path, r.ID, r.Store.Machine)
	lags := r.Epochs.HeldBack() != "" // such a peer does not apply the end of its log
	return admin.UnsentFiles{Paths: u.Paths, Files: u.Files, Unsure: u.Unsure || lags, Open: r.Mounted.AtRisk()}, err
}
