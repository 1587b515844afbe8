package node

import (
	"context"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cluster/member"
	"dfs/cmd/dfsd/inspect"
	"dfs/cmd/dfsd/transfer"
)

// adminNode implements admin.Node: each part answers the requests that concern it.
type adminNode struct {
	*inspect.Inspector // paths, locks and sessions
	*inspect.Observer
	*member.Admissions
	*member.Membership
	*member.Maintenance
	*inspect.Balancer
	*backups.Registry
	*member.Beacons
	*inspect.Auditor
	admin.Recovering
	*inspect.Encrypter
	*inspect.Snapshotter
	*inspect.Pinner
	*inspect.Logins
	*inspect.Alerts
	*transfer.Keeper
}

var (
	_ admin.Node        = (*Node)(nil)
	_ admin.Locking     = (*Node)(nil)
	_ admin.Looker      = (*Node)(nil)
	_ admin.UserLister  = (*Node)(nil)
	_ admin.Recovering  = (*Node)(nil)
	_ admin.Auditor     = (*Node)(nil)
	_ admin.RoleSetter  = (*Node)(nil)
	_ admin.Balancer    = (*Node)(nil)
	_ admin.Maintainer  = (*Node)(nil)
	_ admin.Neighbour   = (*Node)(nil)
	_ admin.Pinner      = (*Node)(nil)
	_ admin.Pager       = (*Node)(nil)
	_ admin.Trasher     = (*Node)(nil)
	_ admin.Striper     = (*Node)(nil)
	_ admin.Snapshotter = (*Node)(nil)
	_ admin.QuotaKeeper = (*Node)(nil)
	_ admin.Sharer      = (*Node)(nil)
	_ admin.Encrypter   = (*Node)(nil)
)

var (
	_ admin.BackupKeeper    = (*Node)(nil)
	_ admin.LoginComparer   = (*Node)(nil)
	_ admin.AlertComparer   = (*Node)(nil)
	_ admin.PeopleKeeper    = (*Node)(nil)
	_ admin.SnapshotCounter = (*Node)(nil)
	_ admin.FarStateDropper = (*Node)(nil)
	_ admin.LossAccepter    = (*Node)(nil)
	_ admin.WriterFinder    = (*Node)(nil)
	_ admin.FileKeeper      = (*Node)(nil)
	_ admin.UnsentLister    = (*Node)(nil)
	_ admin.Attender        = (*Node)(nil)
)

// Attend implements admin.Attender.
func (n *Node) Attend(ctx context.Context) (end func()) {
	if n.standby.On() {
		defer n.presence.Refresh(ctx)
	}
	return n.mounted.Attend(ctx)
}

// Unmount implements admin.Node.
func (n *Node) Unmount(ctx context.Context) error { return n.mounted.Unmount(ctx) }

// Events implements admin.Node.
func (n *Node) Events(_ context.Context, after uint64) (admin.Events, error) {
	return n.events.Since(after), nil
}
