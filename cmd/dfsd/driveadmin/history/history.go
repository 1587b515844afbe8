// Package history answers the requests of the control socket about the trash, versions and snapshots. The packages
// below fs/history do the work. This one checks the caller's permissions, and translates to the types of cluster/admin.
package history

import (
	"context"
	"path"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cluster/roster"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// RestoreService lists and restores the entries of the trash and the versions of files.
type RestoreService struct {
	Store       *drive.MetaStore
	Roster      *roster.Roster
	Flushes     *drive.ClusterFlusher
	Mounts      MountCoordinator
	IDs         people.IDs // requests and answers have the UIDs and GIDs of this machine
	UIDRegistry func() people.UnixIDRegistry
	FS          *vfs.FS // nil without a mount
}

// MountCoordinator coordinates a restore with the mounts of all peers.
type MountCoordinator interface {
	// RequireQuorum returns an error if the log cannot grow.
	RequireQuorum(op string) error
	// Undelegate returns when none of the inodes is delegated to any mount.
	Undelegate(ctx context.Context, inos ...meta.Ino) error
	// FindWriters returns the files that are open for writing, and those that a peer which has not answered may be
	// writing, with the name of that peer.
	FindWriters(ctx context.Context, files []meta.Ino) (open map[meta.Ino]bool, unknown map[meta.Ino]string, err error)
}

var (
	_ admin.TrashHandler        = (*RestoreService)(nil)
	_ admin.VersionHandler      = (*RestoreService)(nil)
	_ admin.SnapshotHandler     = (*SnapshotService)(nil)
	_ admin.SnapshotReadHandler = (*SnapshotService)(nil)
)

// callerOf returns the user who has sent a request.
func (svc *RestoreService) callerOf(ctx context.Context) access.User {
	return access.Caller(ctx, svc.IDs, svc.Roster.Role())
}

func cleanPath(p admin.Path) string { return path.Clean("/" + string(p)) }

func timeOf(t meta.Time) time.Time { return time.Unix(0, int64(t)).UTC() }

func metaNow() meta.Time { return meta.Time(time.Now().UnixNano()) }
