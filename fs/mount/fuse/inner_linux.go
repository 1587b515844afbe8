package fuse

import (
	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/fault"
)

var _ coherence.SubmountAwareKernel = (*Server)(nil)

// HasNestedMounts implements coherence.SubmountAwareKernel.
func (s *Server) HasNestedMounts() bool {
	return s.IsOverlayUpper() || s.raw.nestedMounts.SearchThrottled().Any
}

// HadNestedMounts is HasNestedMounts for regular checks. It may be some seconds behind.
func (s *Server) HadNestedMounts() bool {
	return s.IsOverlayUpper() || s.raw.nestedMounts.SearchLazily().Any
}

// InvalOwnEntry implements coherence.SubmountAwareKernel.
func (s *Server) InvalOwnEntry(dir meta.Ino, name string) error {
	return s.invalEntry(dir, name, s.raw.nestedMounts.SearchThrottled().Names[name])
}

// lookupStatus returns the status of a LOOKUP that has failed. After any error but EINTR and ENOMEM, the kernel takes a
// cached name for gone, and detaches the mounts below it. A program that tries again on a mount that is cut off gets
// EIO from the directory.
func (r *rawFS) lookupStatus(ctx *requestCtx, name string, err error) fuse.Status {
	switch fault.KindOf(err) {
	case fault.CutOff, fault.Timeout, fault.Unreachable, fault.NotLeader:
		if r.nestedMounts.SearchThrottled().Names[name] {
			return fuse.EINTR
		}
	}

	return ctx.countFailure(toStatus(err))
}
