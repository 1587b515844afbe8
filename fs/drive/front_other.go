//go:build !windows

package drive

import (
	"context"

	"dfs/fs/coherence"
	"dfs/fs/mount/fuse"
	"dfs/net/cluster"
)

// Appear makes the drive appear before there is a file system to answer with: requests wait.
func (d *Mount) Appear(ctx context.Context) error {
	if d.Config.Mount == "" || d.Config.Kernel != nil {
		return nil
	}
	patience := d.patience()
	if WhenCutOff(d.Config.WhenCutOff) == coherence.Wait {
		patience = 0
	}
	s, err := fuse.Mount(ctx, d.Config.Mount, nil, fuse.Options{
		Source: d.Config.Data, AllowOther: d.Config.AllowOther, NoExpiry: d.Config.OldKernel, Guard: d.Config.Guard,
		Patience: patience, Log: d.Log,
		Squash: func() bool { return d.Roster.Role() != cluster.Admin },
	})
	if err != nil {
		return err
	}
	d.Early.server = s
	return nil
}

// answer gives the mount its file system.
func (d *Mount) answer(context.Context) (Front, error) {
	s := d.Early.server.(*fuse.Server)
	s.Use(d.FS)
	return s, nil
}
