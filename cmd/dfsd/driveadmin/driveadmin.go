// Package driveadmin answers the requests of the control socket that concern the drive and its data.
//
//	ClusterStatusReporter   status, the cost of the next failure, and metrics
//	FileAdminService        paths, layouts, replicas, fsck, scrubs, locks and sessions
//	RebalanceAdminService   plans, starts and stops balancing
//	EncryptionAdminService  begins the encryption, and reports its progress
//	CachePinService         adds, lists and removes pins
//	UserAccountExchange     compares the users and groups of the peers
//	QuotaMonitor            raises events about full quotas
//	MountLoadReporter       tells which users and programs keep the mounts busy
//	RetirementService       lets drains and removals wait for tasks
//	AdminAuditLogger        records administrative acts
//
// Requests about the trash, versions and snapshots go to the package history below this one, and those about members
// to cluster/member. The package access checks the permissions of the caller.
//
// This package is not below fs, because it speaks the types of cluster/admin.
package driveadmin

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore/pool"
	"dfs/cluster/identity"
	"dfs/cluster/member"
	"dfs/cluster/people"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/cmd/dfsd/driveadmin/history"
	"dfs/fs/delegate"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/fs/upkeep"
	"dfs/fs/vfs"
	"dfs/net/peer"
)

// FileAdminService answers requests about paths, layouts, replicas, locks and sessions from the control socket.
type FileAdminService struct {
	ID       *identity.Identity
	Store    *drive.MetaStore
	Machine  *state.Machine
	Roster   *roster.Roster
	Net      *peer.Net
	Pool     *pool.Pool
	Upkeep   *upkeep.StoreMaintainer
	Rewrites *rewrite.Jobs
	Session  *statelog.Session
	Flushes  *drive.ClusterFlusher
	Logs     *drive.LogReplicaWaiter
	Stores   member.CopyVerifier
	IDs      people.IDs // requests and answers have the numbers of this machine
	Register *UIDRegisterFile

	FS          *vfs.FS           // nil without a mount
	Delegations *delegate.Manager // likewise
	Recall      func(ctx context.Context, session uint64, ino meta.Ino) error

	watchedAt atomic.Pointer[time.Time] // when the latest passive Watch began

	sizeSlotsOnce sync.Once
	sizeSlots     chan struct{} // has one token for each tree that Sizes adds up
}

var _ history.MountCoordinator = (*FileAdminService)(nil)

// callerOf returns the user who has sent a request.
func (svc *FileAdminService) callerOf(ctx context.Context) access.User {
	return access.Caller(ctx, svc.IDs, svc.Roster.Role())
}

// viewerOf returns the user whose rights limit the paths that a report names.
func (svc *FileAdminService) viewerOf(ctx context.Context) access.User {
	return access.Viewer(ctx, svc.IDs, svc.Roster.Role())
}
