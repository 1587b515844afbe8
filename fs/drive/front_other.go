//go:build !windows

package drive

import (
	"context"
	"log/slog"

	"dfs/cluster/datadir"
	"dfs/cluster/roster"
	"dfs/fs/coherence"
	"dfs/fs/mount/fuse"
	"dfs/net/cluster"
)

// mountFront makes the drive appear before there is a file system to answer with: requests wait.
func mountFront(ctx context.Context, c Config, members *roster.Roster, log *slog.Logger) (OSMountFrontend, error) {
	timeout := c.cutOffTimeout()
	if WhenCutOff(c.WhenCutOff) == coherence.Wait {
		timeout = 0
	}

	s, err := fuse.Mount(ctx, c.Mount, nil, fuse.Options{
		Source:     c.Data,
		AllowOther: c.AllowOther,
		ReadOnly:   c.ReadOnly,
		NoExpiry:   c.OldKernel,
		Guard:      c.Guard,
		Echo:       c.Echo,
		Patience:   timeout,
		Log:        log,
		IDs:        c.IDs,
		Holder:     c.Holder,
		Identity:   c.Identity,
		OldFiles:   c.OldFiles,
		MayHide:    datadir.HasMounted(c.Data, c.Mount),
		Squash:     func() bool { return members.Role() != cluster.Admin },
	})
	if err != nil {
		return nil, err
	}

	if err := datadir.RecordMount(c.Data, c.Mount); err != nil {
		log.Warn("cannot record the mount point; files there would prevent the next start", "err", err)
	}
	return s, nil
}

// connectFront gives the mount its file system.
func (d *Mount) connectFront(context.Context) (OSMountFrontend, error) {
	s := d.Early.server.(*fuse.Server)
	s.SetFS(d.FS)
	s.UseEvents(d.inotifyQueue)
	return s, nil
}
