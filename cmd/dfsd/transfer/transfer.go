// Package transfer answers `dfsctl file` on a peer without a mount. Each request works on a file system of its own
// (drive.Mount.WithTempFS), so an idle peer has nothing to run.
//
// No kernel checks the rights to files here. So only admin peers answer, and only to their owner, who has the drive's
// keys anyway. The sidecar also asks for the clients of the JSON protocol, who have no keys; rights.go checks those
// requests. The daemon never opens a user's local file: the bytes travel through the control socket.
package transfer

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"dfs/cluster/admin"
	"dfs/fs/drive"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	requestsMax = 16      // at a time; further ones wait
	pieceBytes  = 1 << 20 // of one read or write
)

// FileService stores and reads whole files, as an admin.FileHandler.
type FileService struct {
	drive        *drive.Mount
	slots        *semaphore.Weighted
	serviceCtx   context.Context
	cancel       context.CancelCauseFunc
	activeDrafts sync.Map // the names of the drafts that requests use
}

// New returns the FileService of a peer.
func New(d *drive.Mount) *FileService {
	service := &FileService{drive: d, slots: semaphore.NewWeighted(requestsMax)}
	service.serviceCtx, service.cancel = context.WithCancelCause(context.Background())
	return service
}

var errNotServing = fault.Advise(fault.New("file", fault.Unreachable, "this peer is starting or stopping"),
	"dfsctl wait ready")

// Run removes the drafts of earlier daemons. When ctx ends, it ends all requests and waits for them.
func (s *FileService) Run(ctx context.Context) error {
	if len(s.recordedDrafts()) > 0 {
		_ = s.drive.WithTempFS(ctx, func(ctx context.Context, files *vfs.FS) error { // the next put tries again
			s.sweepDrafts(ctx, files)
			return nil
		})
	}
	<-ctx.Done()
	s.cancel(errNotServing)

	// Whoever holds all slots knows that no request is running any more.
	defer s.slots.Release(requestsMax)
	return s.slots.Acquire(context.WithoutCancel(ctx), requestsMax)
}

// checkRequestAllowed returns the reason why a request is refused, or nil.
func (s *FileService) checkRequestAllowed(ctx context.Context) error {
	role := s.drive.Roster.Role()
	mount := s.drive.Config.Mount
	switch {
	case admin.CallerOf(ctx).IsOrdinary():
		err := fault.New("file", fault.Permission, "the peer of this machine belongs to another user")
		return fault.Advise(err, "the same command with sudo")
	case mount != "":
		err := fault.New("file", fault.Refused, "this peer's mount %s is not visible here", mount)
		return fault.Advise(err, "the same command where it is mounted; or dfsctl status")
	case !s.drive.Started.Load() || s.serviceCtx.Err() != nil:
		return errNotServing
	case role != cluster.Admin:
		err := fault.New("file", fault.Permission,
			"this peer has the role %s, and only an admin may use files without a mount", role)
		return fault.Advise(err, "the same command on an admin peer, or on a peer with a mount")
	}
	return nil
}

// withRequestFS runs fn for a request. The context of fn ends with the request or its file system.
func (s *FileService) withRequestFS(
	requestCtx context.Context, fn func(context.Context, requestScopedVFS) error,
) error {
	if err := s.slots.Acquire(requestCtx, 1); err != nil {
		return fault.WrapKind("file", fault.KindOfContext(requestCtx), err)
	}
	defer s.slots.Release(1)
	if err := s.checkRequestAllowed(requestCtx); err != nil {
		return err
	}
	return s.drive.WithTempFS(s.serviceCtx, func(fsCtx context.Context, files *vfs.FS) error {
		ctx, cancel := context.WithCancel(fsCtx)
		defer cancel()
		defer context.AfterFunc(requestCtx, cancel)()
		return fn(ctx, requestScopedVFS{FS: files, fsCtx: fsCtx})
	})
}
