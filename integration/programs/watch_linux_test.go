package programs

import "dfs/integration/harness"

// watchAnew puts both mounts of a watched home under a recursive watch. A fault may have replaced a mount, and each new
// daemon counts its repeated changes from zero.
func (h *home) watchAnew() {
	if !h.watched {
		return
	}
	for _, m := range h.machines {
		old := m.watch
		m.watch = harness.WatchTree(h.t, m.Mount)
		if old != nil {
			old.Close()
		}
		h.repeated = max(h.repeated, m.InotifyChanges())
	}
}

// checkWatched fails if the watches have had no effect.
func (h *home) checkWatched() {
	if !h.watched {
		return
	}
	h.note("one daemon has repeated %d changes for inotify", h.repeated)
	if h.repeated == 0 {
		h.t.Error("no change was repeated for inotify")
	}
}
