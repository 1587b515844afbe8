package coherence

import (
	"context"
	"slices"
	"sync"

	"dfs/fs/meta"
)

// After a lost lease the kernel's pages are dropped in the background, because a read that waits for the next lease may
// have locked one. A new mtime does not keep programs from the old pages meanwhile: the kernel ignores attributes that
// a notify or a write has overtaken, and reads on.
//
// So until a file's pages are gone, the kernel may not cache its attributes. Then each open drops the pages (fs/vfs),
// and each read asks for the attributes first. If the file was open already, that request waits.
//
// The pages of a closed file are dropped in the same way, but only when they are outdated (core_kept.go).

// inodesWithStalePages has the inodes whose pages must still be dropped after one lost lease. The value is true for
// open files.
type inodesWithStalePages struct {
	remaining map[meta.Ino]bool
	openCount int // true values in left
}

// dropPages starts to drop the pages of inos. Open files do not wait for one another.
func (d *Driver) dropPages(k Kernel, inos []meta.Ino, senders *sync.WaitGroup) {
	staleSet := &inodesWithStalePages{remaining: make(map[meta.Ino]bool, len(inos))}
	var open, others []meta.Ino
	if d.opts.Open != nil {
		open = d.opts.Open()
	}

	for _, ino := range open {
		staleSet.remaining[ino] = true
	}
	staleSet.openCount = len(staleSet.remaining)
	for _, ino := range inos {
		if !staleSet.remaining[ino] {
			staleSet.remaining[ino] = false
			others = append(others, ino)
		}
	}

	d.mu.Lock()
	d.oldPageSets = append(d.oldPageSets, staleSet)
	d.mu.Unlock()
	d.startDropping(k, staleSet, open, others, senders)
}

// dropOutdatedPages starts to drop the kept pages that have become outdated.
func (d *Driver) dropOutdatedPages(senders *sync.WaitGroup) {
	d.mu.Lock()
	defer d.mu.Unlock()
	files := d.core.TakeOutdatedPages()
	if len(files) == 0 || d.kernel == nil {
		return
	}

	staleSet := &inodesWithStalePages{remaining: make(map[meta.Ino]bool, len(files))}
	for _, ino := range files {
		staleSet.remaining[ino] = false
	}
	d.oldPageSets = append(d.oldPageSets, staleSet)
	d.startDropping(d.kernel, staleSet, nil, files, senders)
}

// startDropping drops the pages of the inodes in staleSet, which are open and others, in the background.
func (d *Driver) startDropping(
	k Kernel, staleSet *inodesWithStalePages, open, others []meta.Ino, senders *sync.WaitGroup,
) {
	drop := func(ino meta.Ino) {
		_ = d.forgetBytes(k, ino) // fails if the kernel does not know the file; then it has no pages of it either
		d.mu.Lock()
		defer d.mu.Unlock()
		if staleSet.remaining[ino] {
			staleSet.openCount--
			d.wakeRequests()
		}
		delete(staleSet.remaining, ino)
	}

	senders.Go(func() {
		var dropping sync.WaitGroup
		slots := make(chan struct{}, notifyMax)
		for _, ino := range open {
			slots <- struct{}{}
			dropping.Go(func() {
				drop(ino)
				<-slots
			})
		}

		for _, ino := range others {
			drop(ino)
		}

		dropping.Wait()
		d.mu.Lock()
		defer d.mu.Unlock()
		d.oldPageSets = slices.DeleteFunc(d.oldPageSets, func(o *inodesWithStalePages) bool { return o == staleSet })
	})
}

// hasOldPages reports whether obj is the attributes or bytes of an inode that may have outdated pages of an earlier
// lease. The caller holds mu.
func (d *Driver) hasOldPages(obj CachedObject) bool {
	if obj.kind != kindAttr && obj.kind != kindBytes {
		return false
	}
	return d.core.HasOutdatedPages(obj.ino) ||
		slices.ContainsFunc(d.oldPageSets, func(o *inodesWithStalePages) bool {
			_, left := o.remaining[obj.ino]
			return left
		})
}

// awaitStaleCacheDrop makes a RevalidatingGetattrContext wait until the old pages of its open file are gone, or the
// barrier of its directory is open. Other requests must not wait: the drop and the barrier may wait for them.
func (d *Driver) awaitStaleCacheDrop(ctx context.Context, obj CachedObject) error {
	if request, ok := ctx.(RevalidatingGetattrContext); !ok || !request.ChecksPages() {
		return nil
	}
	for {
		d.mu.Lock()
		if !d.core.IsBarrierClosed(obj) && !slices.ContainsFunc(d.oldPageSets, func(o *inodesWithStalePages) bool {
			return o.remaining[obj.ino]
		}) {
			d.mu.Unlock()
			return nil
		}
		changed := d.stateChanged.C()
		d.mu.Unlock()
		if err := awaitChange(ctx, changed, pollInterval); err != nil {
			return err
		}
	}
}

// AwaitFresh waits until the mount has a lease, and no open file has pages from before that lease. From then on even a
// memory map shows all released changes. The caller's request must have locked no page. The errors are those of Ready.
func (d *Driver) AwaitFresh(ctx context.Context) error {
	for {
		if err := d.Ready(ctx); err != nil {
			return err
		}
		d.mu.Lock()
		if d.leaseHeld && !slices.ContainsFunc(d.oldPageSets, func(o *inodesWithStalePages) bool {
			return o.openCount > 0
		}) {
			d.mu.Unlock()
			return nil
		}
		changed := d.stateChanged.C()
		d.mu.Unlock()
		if err := awaitChange(ctx, changed, pollInterval); err != nil {
			return err
		}
	}
}
