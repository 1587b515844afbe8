package programs

import "dfs/integration/harness"

// renewWatches puts both mounts of a watched home under a recursive watch. A fault may have replaced a mount, and each
// new daemon counts its repeated changes from zero.
func (h *homeCluster) renewWatches() {
	if !h.watched {
		return
	}
	for _, m := range h.machines {
		old := m.watch
		m.watch = harness.WatchTree(h.t, m.Mount)
		if old != nil {
			old.Close()
		}
		h.inotifyChanges = max(h.inotifyChanges, m.InotifyChanges())
	}
}

// checkWatched fails if the watches have had no effect.
func (h *homeCluster) checkWatched() {
	if !h.watched {
		return
	}
	h.logEvent("one daemon has repeated %d changes for inotify", h.inotifyChanges)
	if h.inotifyChanges == 0 {
		h.t.Error("no change was repeated for inotify")
	}
}
