package coherence

import (
	"sync"
	"time"

	"dfs/fs/meta"
)

// The kernel can cache the listing of a directory in the directory's pages. It appends the entries of each reply, and
// uses the pages once an empty reply has ended the listing. If the first page is missing, it starts again.
//
// The kernel's own check, a comparison of mtimes, is too weak: programs set mtimes back, and the kernel ignores
// attributes that a notify has overtaken. Two handles can also fill the pages from different states. So
// KernelListingValidator decides, by these rules:
//
//   - At most one open handle of a directory uses the pages. The others ask the daemon.
//   - An open keeps the pages only if the directory is in the state in which they were filled.
//   - Every change of a listing also changes the directory's attributes. So while the handle is open, a notify about
//     these attributes drops the pages, too.
//   - After such a notify the handle may still fill the pages from an old state. So they are dropped again before each
//     reply that ends its listing.
//
// A listing from the pages brings no attributes, so `ls -l` would need a look-up for each name that has timed out. That
// costs far more than a new listing. So an open keeps the pages only while the names that came with them are young,
// or while all files in them have long names.

// keepPagesFor is how long those names count as young. The rest of the names' validity is left for the program's calls
// of stat.
const keepPagesFor = NameValidity / 2

// longLivedListingsMax limits the listings that are kept for their long names.
const longLivedListingsMax = 1 << 15

// DirVersion identifies the listing of a directory. Unlike meta.Inode.Changed, it stays the same when a listing updates
// the access time.
type DirVersion struct {
	Mtime, Ctime meta.Time
	Entries      int64
	Parent       meta.Ino
	Lease        uint64 // without a lease, the log may refuse changes that this mount has shown
}

// KernelListingValidator decides when the kernel may use its cached listings. The zero value works. It is safe for
// concurrent use.
type KernelListingValidator struct {
	mu                sync.Mutex
	openHandles       map[meta.Ino]*ListingHandle
	current, previous map[meta.Ino]cachedListingValidity // begun in the current and in the previous period
	rotatedAt         time.Duration
	longLived         map[meta.Ino]cachedListingValidity // see ListingHandle.Keep
}

// cachedListingValidity describes the pages of a directory.
type cachedListingValidity struct {
	state DirVersion
	until time.Duration
}

// ListingHandle is the handle that may use the pages of a directory.
type ListingHandle struct {
	cache       *KernelListingValidator
	dir         meta.Ino
	state       DirVersion // at Open
	complete    bool       // the kernel may answer from the pages
	invalidated bool       // a notify has come since Claim
}

// Claim returns the ListingHandle for a new handle of dir, or nil if another handle has it. Call it before the
// directory's attributes are read, so that a notify in between is noticed.
func (l *KernelListingValidator) Claim(dir meta.Ino) *ListingHandle {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.openHandles[dir] != nil {
		return nil
	}
	if l.openHandles == nil {
		l.openHandles = map[meta.Ino]*ListingHandle{}
	}
	l.openHandles[dir] = &ListingHandle{cache: l, dir: dir}
	return l.openHandles[dir]
}

// Inherit returns the ListingHandle for a handle that an earlier daemon has let use the pages. Call it before any
// Claim.
func (l *KernelListingValidator) Inherit(dir meta.Ino) *ListingHandle {
	h := l.Claim(dir)
	l.mu.Lock()
	defer l.mu.Unlock()
	h.complete = true
	h.invalidated = true
	return h
}

// Open decides whether the handle uses the pages, and whether the kernel keeps those that it has. The directory is in
// the given state, and its attributes are valid until the given time. If use is false, the caller must call Close.
func (h *ListingHandle) Open(state DirVersion, now, until time.Duration) (use, keep bool) {
	cache := h.cache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if h.invalidated || until <= now {
		return false, false
	}

	if cache.current == nil || now-cache.rotatedAt > keepPagesFor {
		cache.previous = cache.current
		cache.current = map[meta.Ino]cachedListingValidity{}
		cache.rotatedAt = now
	}

	pages, found := cache.current[h.dir]
	if !found {
		pages = cache.previous[h.dir]
	}
	if kept, found := cache.longLived[h.dir]; found {
		pages = kept
	}

	h.state = state
	h.complete = pages.state == state && now < pages.until
	if !h.complete {
		delete(cache.longLived, h.dir)
		cache.current[h.dir] = cachedListingValidity{state, min(until, now+keepPagesFor)}
	}
	return true, h.complete
}

// End must precede each reply that ends the listing. If it returns true, the pages must be dropped before that reply.
func (h *ListingHandle) End() (drop bool) {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	h.complete = h.complete || !h.invalidated
	return h.invalidated
}

// Keep lets opens keep the pages until the given time, before which no name of a file in them times out. It may follow
// an End that has returned false.
func (h *ListingHandle) Keep(until time.Duration) {
	cache := h.cache
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.longLived == nil || len(cache.longLived) >= longLivedListingsMax {
		cache.longLived = map[meta.Ino]cachedListingValidity{}
	}
	cache.longLived[h.dir] = cachedListingValidity{h.state, until}
}

// Close lets another handle use the pages.
func (h *ListingHandle) Close() {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	delete(h.cache.openHandles, h.dir)
}

// Changed must precede each notify about the attributes of an inode. If the result is not nil, the notify must drop the
// pages, too, and Dropped should follow.
func (l *KernelListingValidator) Changed(ino meta.Ino) *ListingHandle {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.openHandles[ino]
	if h == nil {
		return nil
	}
	h.invalidated = true
	if !h.complete {
		return nil
	}
	return h
}

// Dropped reports that the pages were dropped after Changed. Further notifies need not drop them.
func (h *ListingHandle) Dropped() {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	h.complete = false
}
