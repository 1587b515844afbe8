package fuse

import (
	"errors"
	"os"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/coherence"
	"dfs/fs/ledger"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/net/fault"
)

// This file lets the kernel cache listings. coherence.KernelListingValidator has the rules.

// cachedListing is an open directory that uses the kernel's cache. The kernel sends its requests one after the other.
//
// It also computes the size of the cache, because the kernel has a fault: a handle that seeks to a removed entry gets
// no further entries if the cached listing ends exactly at the end of a page.
type cachedListing struct {
	*coherence.ListingHandle
	guardSlot  *atomic.Uint64 // its element of rawFS.kernelCachedDirs
	nextOffset uint64         // offset after the last entry that was sent
	cacheBytes int            // size of the cache up to there; negative if the handle has sought
	record     *ledger.Record

	hasFiles       bool
	longNamesUntil time.Duration // all files that were sent have long names until then
}

// dropsAtOpen reports whether a kernel with this minor protocol version drops a cached listing when an open tells it
// to. Linux 6.9 to 6.12 may keep it. The fix did not change the version, so 6.13 counts as one of them.
func dropsAtOpen(minor uint32) bool { return minor != 40 && minor != 41 }

// OpenDir opens a directory, and tells the kernel whether it may use and keep its cached listing.
func (r *rawFS) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()

	if err := r.checkSnapshotRead(ctx, &in.InHeader); err != nil {
		return ctx.status(err)
	}

	listing := r.claimListing(meta.Ino(in.NodeId))
	var claim *coherence.ListingHandle
	if listing != nil {
		claim = listing.ListingHandle
	}

	opened, err := r.fs.OpendirCached(ctx, meta.Ino(in.NodeId), claim)
	out.Fh = uint64(opened.Handle)
	if r.events != nil && err == nil {
		r.dirUsers.openHandles.Store(out.Fh, ctx.node)
	}

	if opened.UseCache {
		out.OpenFlags |= fuse.FOPEN_CACHE_DIR
		listing.record = r.ledger.Add(ledger.RecordContent{Kind: ledger.Listing, ID: out.Fh, Ino: in.NodeId})
		r.listingsByHandle.Store(out.Fh, listing)
	} else if listing != nil {
		listing.close()
	}

	if opened.KeepCache || !opened.UseCache { // the pages may belong to another handle
		out.OpenFlags |= fuse.FOPEN_KEEP_CACHE
	}
	return ctx.status(err)
}

// claimListing returns the listing for a new handle, or nil if that handle must not use the cache. It adds the
// directory to r.listed before the lease is checked, so that the guard knows it when that lease ends.
func (r *rawFS) claimListing(dir meta.Ino) *cachedListing {
	if !r.cachesListings {
		return nil
	}

	claim := r.listings.Claim(dir)
	if claim == nil {
		return nil
	}

	l := &cachedListing{ListingHandle: claim, guardSlot: r.kernelCachedDirs.Add(uint64(dir))}
	if l.guardSlot == nil || r.isEnding.Load() {
		l.close()
		return nil
	}
	return l
}

func (l *cachedListing) close() {
	if l.guardSlot != nil {
		l.guardSlot.Store(0)
	}
	l.Close()
}

// closeListing lets another handle of the directory use the cache.
func (r *rawFS) closeListing(handle uint64) {
	if l, ok := r.listingsByHandle.LoadAndDelete(handle); ok {
		r.ledger.Remove(l.(*cachedListing).record)
		l.(*cachedListing).close()
	}
}

// listingOf returns the listing that a request continues, or nil if its handle does not use the cache.
func (r *rawFS) listingOf(in *fuse.ReadIn) *cachedListing {
	v, _ := r.listingsByHandle.Load(in.Fh)
	l, _ := v.(*cachedListing)
	switch {
	case l == nil:
	case in.Offset == 0:
		l.nextOffset = 0
		l.cacheBytes = 0
		l.hasFiles = false
	case in.Offset != l.nextOffset:
		l.nextOffset = in.Offset
		l.cacheBytes = -1
	}
	return l
}

// noteSent notes an entry of a reply. The kernel divides no entry between two pages.
func (l *cachedListing) noteSent(e fuse.DirEntry) {
	l.nextOffset = e.Off
	if l.cacheBytes < 0 {
		return
	}
	page := os.Getpagesize()

	// The kernel pads each entry to a multiple of 8 bytes.
	size := (direntBytes + len(e.Name) + 7) &^ 7
	if left := page - l.cacheBytes%page; size > left {
		l.cacheBytes += left
	}
	l.cacheBytes += size
}

// noteSentFile notes an entry that is no directory, with the end of its long name, or 0.
func (l *cachedListing) noteSentFile(longUntil time.Duration) {
	if !l.hasFiles || longUntil < l.longNamesUntil {
		l.hasFiles = true
		l.longNamesUntil = longUntil
	}
}

// endListing must precede an empty reply, after which the kernel uses its cache. Only this handle locks the cached
// pages, so the notify cannot block.
func (r *rawFS) endListing(l *cachedListing, dir meta.Ino) error {
	// A cache of unknown size may also end at the end of a page, which triggers the kernel's fault.
	if l.End() || l.cacheBytes < 0 || l.cacheBytes%os.Getpagesize() == 0 {
		return r.invalidatePages(dir)
	}
	if l.hasFiles && r.remainingTTL(l.longNamesUntil) > 0 {
		l.Keep(l.longNamesUntil)
	}
	return nil
}

// expireListings makes each listing of an open directory ask the daemon first. A connection that has ended is no error.
func (s *Server) expireListings() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deviceFD < 0 {
		return nil
	}
	if err := mount.Device(s.deviceFD).ExpireListings(s.raw.kernelCachedDirs); err != nil &&
		!errors.Is(err, mount.ErrEnded) {
		return fault.WrapKind("expire listings", fault.Other, err)
	}
	return nil
}

// dropListing drops the attributes and the cached listing of an open directory. A program keeps a page locked while the
// entries are copied to its memory, which may be swapped out or mapped from this mount. So the wait has a limit.
func (s *Server) dropListing(l *coherence.ListingHandle, dir meta.Ino) error {
	done := make(chan error, 1)
	go func() { done <- s.invalInode(dir, 0, 0) }()

	timeout := time.NewTimer(installTimeout)
	defer timeout.Stop()
	select {
	case err := <-done:
		if err == nil {
			l.Dropped()
		}
		return err
	case <-timeout.C:
		return fault.New("invalidate listing", fault.Timeout, "a program is still reading directory %d", dir)
	}
}
