package inspect

import (
	"context"

	"dfs/cluster/admin"
	"dfs/fs/salvage"
)

// UnsentFiles implements admin.ManagedPeer.
func (o *Observer) UnsentFiles(ctx context.Context) (admin.UnsentFiles, error) {
	u, err := salvage.UnsentOfRunning(ctx, o.Data.Path, o.ID, o.Store.Machine)
	lags := o.Epochs.HeldBack() != "" // such a peer does not apply the end of its log
	return admin.UnsentFiles{Paths: u.Paths, Files: u.Files, Unsure: u.Unsure || lags, Open: o.Mounted.AtRisk()}, err
}
