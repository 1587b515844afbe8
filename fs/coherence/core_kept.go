package coherence

import (
	"maps"
	"slices"

	"dfs/fs/meta"
)

// Two parts of the kernel's cache can outlive a lease, because no program reaches them without a request: the pages of
// closed files, and long names. The replica follows the log without a lease too, so Core sees every change of them. The
// change does not wait for a notify then. Core only records which part of the cache it has outdated.

// keptCache describes the pages and names that the kernel has kept since the end of the last lease.
type keptCache struct {
	files           map[meta.Ino]bool // their pages were kept, and no change has lacked its notify
	outdatedFiles   map[meta.Ino]bool // see TakeOutdatedPages
	hasOutdatedName bool              // see TakeOutdatedNames
	distrusted      bool              // see DistrustPages
}

// KeepPages reports that the kernel keeps the pages of these files beyond the lease. They must be closed, and the log
// must have all of this mount's changes of them. CachesDropped must follow at once.
func (m *Core) KeepPages(files []meta.Ino) {
	keptBefore := m.kept.files
	m.kept.files = make(map[meta.Ino]bool, len(files))
	for _, ino := range files {
		m.kept.files[ino] = true

		// If there was no lease since the last call, only the changes of the files of that call were recorded.
		if m.kept.distrusted || (m.cacheEmpty && !keptBefore[ino]) {
			m.kept.outdatePages(ino)
		}
	}
	m.kept.distrusted = false
}

// DistrustPages reports that any page may differ from the log, although Core has seen no change. It outdates the kept
// pages, and those of the next KeepPages.
func (m *Core) DistrustPages() {
	m.kept.distrusted = true
	for ino := range m.kept.files {
		m.kept.outdatePages(ino)
	}
}

// HasOutdatedPages reports whether the next TakeOutdatedPages will return ino.
func (m *Core) HasOutdatedPages(ino meta.Ino) bool { return m.kept.outdatedFiles[ino] }

// TakeOutdatedPages returns the files whose kept pages have become outdated since the last call. No open may keep the
// pages of such a file until a notify has finished dropping them. An open that drops them is not enough: the kernel
// does that after the reply, and a second open may overtake it.
func (m *Core) TakeOutdatedPages() []meta.Ino {
	files := slices.Sorted(maps.Keys(m.kept.outdatedFiles))
	m.kept.outdatedFiles = nil
	return files
}

// TakeOutdatedNames reports whether a change of a long name has lacked its notify since the last call. If the kernel
// has kept its names, they must expire before the next lease.
func (m *Core) TakeOutdatedNames() (outdated bool) {
	outdated = m.kept.hasOutdatedName
	m.kept.hasOutdatedName = false
	return outdated
}

// noteSkipped records that a change will be acknowledged without n, because the mount has no lease.
func (k *keptCache) noteSkipped(n Notify) {
	switch {
	case n.Kind == InvalBytes:
		k.outdatePages(n.Ino)
	case n.Kind == Evict || n.files != [2]meta.Ino{}:
		k.hasOutdatedName = true
	}
}

// outdatePages does nothing for a file whose pages were not kept.
func (k *keptCache) outdatePages(ino meta.Ino) {
	if !k.files[ino] {
		return
	}

	delete(k.files, ino)
	if k.outdatedFiles == nil {
		k.outdatedFiles = map[meta.Ino]bool{}
	}
	k.outdatedFiles[ino] = true
}
