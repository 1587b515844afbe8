package vfs

import "dfs/fs/meta"

// timeAfterCtime returns the ctime for a change of n's mtime that is made at the time now. The result differs from the
// present ctime even if this machine's clock is behind, because only the ctime reveals a write whose mtime was set
// back. The op carries the result, so a later commit does not move the ctime again.
func (f *FS) timeAfterCtime(n *node, now meta.Time) meta.Time {
	for {
		var st meta.Inode
		var index uint64
		mergeCount := f.mergeCounts.count(n.ino)
		if f.withNewest(func(v meta.View) (err error) {
			index = v.Index()
			st, err = v.Stat(n.ino)
			return err
		}) != nil {
			return now // the change itself reports the error
		}

		n.mu.Lock()
		n.file.Stat(index, &st)
		ctime := meta.MonotonicTime(max(st.Ctime, n.lastCtime)+1, now)
		n.lastCtime = ctime
		n.mu.Unlock()
		// If a commit has left the overlay meanwhile, st may lack its ctime (overlay.go).
		if mergeCount == f.mergeCounts.count(n.ino) {
			return ctime
		}
	}
}
