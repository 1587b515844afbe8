package coherence

import (
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// A program that reads at random places of a file causes one request per page. To avoid that, the driver can push pages
// into the kernel's cache unasked. Old bytes must not arrive after the invalidation of a newer change, or they would
// stay in the cache. So a push is registered before its bytes are read, and any change of the file marks it as stale.
// If the bytes are already on their way, the invalidation waits for them.
//
// When the lease is lost, the driver cannot wait for a push: the push may wait for a page that a read holds, and that
// read waits for the next lease. So Push itself makes the kernel drop the file's pages afterwards. Until then, requests
// for the file's attributes wait. That keeps the kernel from using the pages, because it checks the attributes first.

// StoringKernel is implemented by kernels that accept bytes without asking for them.
type StoringKernel interface {
	Kernel
	// Store gives the kernel whole pages of a file, none beyond its end. It waits for pages that a read has locked. A
	// file that the kernel does not know is no error. If p is empty, the kernel learns that the file has at least off
	// bytes.
	Store(ino meta.Ino, off int64, p []byte) error
}

// PagePusher is the part of a Driver that pushes bytes to the kernel.
type PagePusher interface {
	Push(ino meta.Ino, read func() (off int64, p []byte, err error)) error
}

var _ PagePusher = (*Driver)(nil)

// pagePush is a recorded push. The driver's mu guards it.
type pagePush struct {
	stale         bool          // its bytes may be old: they must not be given to the kernel
	delivered     chan struct{} // closed when the kernel has the bytes; nil until they are sent
	outlivedLease bool          // the lease was lost while the bytes were in flight
}

// pushTable holds the recorded pushes by file.
type pushTable map[meta.Ino][]*pagePush

func (t pushTable) begin(ino meta.Ino) *pagePush {
	p := &pagePush{}
	t[ino] = append(t[ino], p)
	return p
}

func (t pushTable) end(ino meta.Ino, p *pagePush) {
	t[ino] = slices.DeleteFunc(t[ino], func(q *pagePush) bool { return q == p })
	if len(t[ino]) == 0 {
		delete(t, ino)
	}
}

// markChangedStale marks the pushes of files whose bytes have changed as stale.
func (t pushTable) markChangedStale(cs []meta.Change) {
	if len(t) == 0 {
		return
	}
	for _, c := range cs {
		for _, d := range c.Data {
			t.markStale(d.Ino)
		}
	}
}

func (t pushTable) markStale(ino meta.Ino) {
	for _, p := range t[ino] {
		p.stale = true
	}
}

// markAllStale marks all pushes as stale when the lease is lost.
func (t pushTable) markAllStale() {
	for _, list := range t {
		for _, p := range list {
			p.stale = true
			p.outlivedLease = p.delivered != nil
		}
	}
}

// hasStalePages reports whether obj is the attributes of a file for which the kernel is still getting pages that were
// read under a lost lease. The caller holds mu.
func (d *Driver) hasStalePages(obj CachedObject) bool {
	return obj.kind == kindAttr && slices.ContainsFunc(d.pushes[obj.ino], func(p *pagePush) bool {
		return p.outlivedLease
	})
}

// Push gives the kernel the bytes that read returns, which are whole pages of ino at off. If the file has changed since
// Push was called, or the lease has ended, Push discards the bytes and returns nil. The caller must keep this mount's
// own programs from writing to the file meanwhile. If the kernel accepts no bytes that it did not ask for, Push returns
// fault.Unsupported.
//
// If read returns no bytes, off must be the size of the file. Programs may then write to it, but not shorten it.
func (d *Driver) Push(ino meta.Ino, read func() (off int64, p []byte, err error)) error {
	d.mu.Lock()
	k, ok := d.kernel.(StoringKernel)
	if !ok {
		d.mu.Unlock()
		return fault.New("push", fault.Unsupported, "")
	}
	if !d.mayPush(ino) {
		d.mu.Unlock()
		return nil
	}

	d.markUsed()
	push := d.pushes.begin(ino)
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.pushes.end(ino, push)
		if push.outlivedLease {
			d.wakeRequests()
		}
	}()

	off, bytes, err := read()
	if err != nil {
		return err
	}

	// A change or a lost lease during the read has made the bytes stale.
	d.mu.Lock()
	deliver := !push.stale && d.mayPush(ino)
	if deliver {
		push.delivered = make(chan struct{})
	}
	d.mu.Unlock()
	if !deliver {
		return nil
	}

	defer close(push.delivered)
	err = k.Store(ino, off, bytes)
	d.mu.Lock()
	outlivedLease := push.outlivedLease
	d.mu.Unlock()

	if outlivedLease {
		// Fails if the kernel does not know the file any more; then it has no pages of it either.
		_ = k.InvalInode(ino, 0, 0)
	}
	return err
}

// mayPush reports whether the kernel may get bytes of ino now. The caller holds mu.
func (d *Driver) mayPush(ino meta.Ino) bool {
	return d.leaseHeld && d.opts.Now() < d.leaseEnd && d.core.IsClean(Bytes(ino))
}

// forgetBytes makes the kernel drop a file's pages, including those that are in flight.
func (d *Driver) forgetBytes(k Kernel, ino meta.Ino) error {
	d.mu.Lock()
	d.pushes.markStale(ino)
	inFlight := slices.Clone(d.pushes[ino])
	d.mu.Unlock()
	for _, p := range inFlight {
		if p.delivered != nil { // no lock is needed: delivered does not change once the push is stale
			<-p.delivered
		}
	}
	return k.InvalInode(ino, 0, 0)
}
