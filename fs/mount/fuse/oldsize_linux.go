package fuse

import (
	"context"
	"maps"
	"slices"
	"sync"

	"dfs/fs/meta"
)

// sendfile, copy_file_range, page faults and appends use the kernel's size of a file even after a notify has dropped
// its attributes. So before a program gets a lock, the kernel is told the sizes of the open files that others have
// changed. Other files get theirs when they are opened. fs/mount/DESIGN.md has the reasons.

// staleSizeSet has the inodes whose size in the kernel may be too small. The kernel knows each of them.
type staleSizeSet struct {
	mu   sync.Mutex
	inos map[meta.Ino]bool
}

func (s *staleSizeSet) add(ino meta.Ino) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inos == nil {
		s.inos = map[meta.Ino]bool{}
	}
	s.inos[ino] = true
}

func (s *staleSizeSet) remove(ino meta.Ino) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.inos, ino)
	if len(s.inos) == 0 {
		s.inos = nil // a map keeps its largest size, and a lost lease adds all inodes
	}
}

func (s *staleSizeSet) all() []meta.Ino {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.inos))
}

// pushSizes leaves an open file in staleSizes until Server.Store has sent its size. So concurrent locks wait too, and
// the next lock repeats a push that a change has overtaken.
func (r *rawFS) pushSizes(ctx context.Context) {
	for _, ino := range r.refs.staleSizes.all() {
		if open := r.fs.PushSize(ctx, ino); !open {
			r.refs.staleSizes.remove(ino)
		}
	}
}
