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

// oldSizes has the inodes whose size in the kernel may be too small. The kernel knows each of them.
type oldSizes struct {
	mu   sync.Mutex
	inos map[meta.Ino]bool
}

func (o *oldSizes) add(ino meta.Ino) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.inos == nil {
		o.inos = map[meta.Ino]bool{}
	}
	o.inos[ino] = true
}

func (o *oldSizes) remove(ino meta.Ino) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.inos, ino)
	if len(o.inos) == 0 {
		o.inos = nil // a map keeps its largest size, and a lost lease adds all inodes
	}
}

func (o *oldSizes) all() []meta.Ino {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Keys(o.inos))
}

// pushSizes leaves an open file in oldSizes until Server.Store has sent its size. So concurrent locks wait too, and the
// next lock repeats a push that a change has overtaken.
func (r *raw) pushSizes(ctx context.Context) {
	for _, ino := range r.refs.oldSizes.all() {
		if open := r.fs.PushSize(ctx, ino); !open {
			r.refs.oldSizes.remove(ino)
		}
	}
}
