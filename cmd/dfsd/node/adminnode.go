package node

import (
	"context"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cluster/member"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/cmd/dfsd/driveadmin/history"
	"dfs/cmd/dfsd/transfer"
)

// adminAPIFacade has the parts that implement the handlers of cluster/admin.
type adminAPIFacade struct {
	*driveadmin.FileAdminService // paths, locks and sessions
	*driveadmin.ClusterStatusReporter
	*member.Admitter
	*member.Membership
	*member.MaintenanceService
	*driveadmin.RebalanceAdminService
	*backups.PlanRegistry
	*member.BeaconService
	*driveadmin.AdminAuditLogger
	*driveadmin.EncryptionAdminService
	*history.SnapshotService
	*history.RestoreService
	*driveadmin.CachePinService
	*driveadmin.UserAccountExchange
	*driveadmin.SentAlertExchange
	*driveadmin.MountLoadReporter
	*transfer.FileService

	retirement *driveadmin.RetirementService // its methods hide those of the parts that it wraps
}

var _ admin.ManagedPeer = (*Node)(nil)

// Attend implements admin.ManagedPeer.
func (n *Node) Attend(ctx context.Context) (end func()) {
	if n.standby.On() {
		defer n.statusGossiper.Refresh(ctx)
	}
	return n.mounted.Attend(ctx)
}

// Unmount implements admin.MountHandler.
func (n *Node) Unmount(ctx context.Context) error { return n.mounted.Unmount(ctx) }

// Events implements admin.IntegrityHandler.
func (n *Node) Events(_ context.Context, after uint64) (admin.Events, error) {
	return n.events.Since(after), nil
}

// PeerInfo implements admin.MemberHandler.
func (n *Node) PeerInfo(ctx context.Context, peer string) (admin.PeerInfo, error) {
	return n.retirement.PeerInfo(ctx, peer)
}

// RemovePeer implements admin.MemberHandler.
func (n *Node) RemovePeer(ctx context.Context, req admin.RemoveAsk) (admin.Removal, error) {
	return n.retirement.RemovePeer(ctx, req)
}

// Leave implements admin.MemberHandler.
func (n *Node) Leave(ctx context.Context) error { return n.retirement.Leave(ctx) }

// DrainPeer implements admin.DrainHandler.
func (n *Node) DrainPeer(ctx context.Context, req admin.Drain) (admin.Drain, error) {
	return n.retirement.DrainPeer(ctx, req)
}

// Recover implements admin.RecoveryHandler.
func (n *Node) Recover(ctx context.Context, yes bool) (admin.Recovery, error) {
	return n.epochs.Recover(ctx, yes)
}

// Rejoin implements admin.RecoveryHandler.
func (n *Node) Rejoin(ctx context.Context, epoch string, yes bool) (admin.Rejoin, error) {
	return n.epochs.Rejoin(ctx, epoch, yes)
}

// RemovedErr implements admin.ManagedPeer.
func (n *Node) RemovedErr() error { return n.epochs.RemovedErr() }
