package drive

import (
	"context"

	"dfs/fs/meta"
	"dfs/fs/mount/echo"
)

// queueEvents keeps the changes of other mounts for inotify.
func (d *Mount) queueEvents(cs []meta.Change) {
	for i := range cs {
		if d.inotifyQueue != nil && cs[i].Session != d.Store.Session.ID.Load() {
			d.inotifyQueue.Add(&cs[i])
		}
	}
}

// Echoes reports whether this mount tells inotify of other mounts' changes.
func (d *Mount) Echoes() bool { return d.inotifyQueue != nil }

// RunEchoes does so until ctx ends. Call it after Serve: the kernel may know the names of earlier log entries from the
// last daemon.
func (d *Mount) RunEchoes(ctx context.Context, w echo.CloseChecker) error {
	if !d.Echoes() {
		return nil
	}
	front := d.Early.server.(echo.WatchedMount) // an inherited mount may not answer requests yet
	r := echo.Replayer{
		Queue:     d.inotifyQueue,
		Mount:     front,
		State:     d.Store,
		Writers:   w,
		All:       d.Config.Inotify == echo.All,
		Inherited: d.Early.ledger().Inherited(),
		Counts:    &d.Echoed,
		Log:       d.Log,
	}
	return r.Run(ctx)
}
