package locking

import (
	"slices"
	"sync"

	"dfs/fs/meta"
)

// streamBytes is the buffer size from which a file counts as a stream. Such a file is being written faster than the
// peers take its bytes, so an unlock that waited for it could take many seconds.
const streamBytes = 2 << 20

// fileSet is a small set of files. It never changes, so it can be shared.
type fileSet []meta.Ino

// intersect returns the files that both sets have.
func (s fileSet) intersect(other fileSet) (both fileSet) {
	for _, ino := range s {
		if slices.Contains(other, ino) {
			both = append(both, ino)
		}
	}
	return both
}

// largeWriteBufferFiles knows the files that have at least streamBytes in their buffers. Its mutex is an innermost one.
type largeWriteBufferFiles struct {
	mu    sync.Mutex
	files fileSet
}

// BufferResized is called when the buffer of a file has grown or shrunk. The caller holds the file's mutex.
func (m *Manager) BufferResized(ino meta.Ino, before, after int64) {
	isStream := after >= streamBytes
	if isStream == (before >= streamBytes) {
		return
	}

	m.largeBuffers.mu.Lock()
	defer m.largeBuffers.mu.Unlock()
	// Owners and reservations share the old set, so it must not change.
	files := slices.DeleteFunc(slices.Clone(m.largeBuffers.files), func(other meta.Ino) bool { return other == ino })
	if isStream {
		files = append(files, ino)
	}
	m.largeBuffers.files = files
}

// unprotectedFiles returns the files that an exclusive lock on ino does not protect, if it is taken now. These are the
// streams, except for those that may have grown under another lock on ino that is still held.
func (lr *lockRegistry) unprotectedFiles(ino meta.Ino) fileSet {
	lr.mu.Lock()
	defer lr.mu.Unlock()
	return lr.unprotectedFilesLocked(ino)
}

func (lr *lockRegistry) unprotectedFilesLocked(ino meta.Ino) fileSet {
	lr.largeBuffers.mu.Lock()
	files := lr.largeBuffers.files
	lr.largeBuffers.mu.Unlock()
	if len(files) == 0 {
		return nil
	}

	for _, owner := range lr.ownersByFile[ino] {
		if slices.ContainsFunc(owner.table.Held, isExclusive) {
			files = files.intersect(owner.unprotectedFiles)
		}
	}
	return files
}
