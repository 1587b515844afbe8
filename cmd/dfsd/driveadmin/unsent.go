package driveadmin

import (
	"context"

	"dfs/cluster/admin"
	"dfs/fs/salvage"
)

// UnsentFiles implements admin.ManagedPeer.
func (csr *ClusterStatusReporter) UnsentFiles(ctx context.Context) (admin.UnsentFiles, error) {
	u, err := salvage.UnsentOfRunning(ctx, csr.Data.Path, csr.ID, csr.Store.Machine)
	lags := csr.Epochs.HeldBack() != "" // such a peer does not apply the end of its log
	return admin.UnsentFiles{Paths: u.Paths, Files: u.Files, Unsure: u.Unsure || lags, Open: csr.Mounted.AtRisk()}, err
}
