//go:build !windows

package node

import (
	"context"

	"dfs/cluster"
	"dfs/fs/coherence"
	"dfs/fs/mount/fuse"
)

// appear makes the drive appear before there is a file system to answer with: requests wait.
func (d *mounted) appear(ctx context.Context) error {
	if d.cfg.Mount == "" {
		return nil
	}
	patience := d.patience()
	if whenCutOff(d.cfg.WhenCutOff) == coherence.Wait {
		patience = 0
	}
	s, err := fuse.Mount(ctx, d.cfg.Mount, nil, fuse.Options{
		Source: d.cfg.Data, AllowOther: d.cfg.AllowOther, NoExpiry: d.cfg.OldKernel, Guard: d.cfg.Guard,
		Patience: patience, Log: d.log,
		Squash: func() bool { return d.roster.role() != cluster.Admin },
	})
	if err != nil {
		return err
	}
	d.early.server = s
	return nil
}

// answer gives the mount its file system.
func (d *mounted) answer(context.Context) (front, error) {
	s := d.early.server.(*fuse.Server)
	s.Use(d.fs)
	return s, nil
}
