package sim

import (
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// With Options.Listings, programs open directories and list them through the kernel's cache. A listing has two parts
// and an empty reply at its end. Each part is in a page of its own, and has the version of the listing that it shows.

const listParts = 2

// listCache is the cached listing of a directory, like fuse_inode.rdc with the inode's pages. The kernel's comparison
// of mtimes is left out, because programs can set an mtime back.
type listCache struct {
	filled   int // parts
	complete bool
	pages    [listParts]*uint64 // nil: dropped
}

// openDir is an open directory.
type openDir struct {
	dir   meta.Ino
	claim *coherence.ListingHandle // nil: it does not use the cache
	seen  uint64                   // the index at which the last part was read
}

// listOpen opens a directory and lists it one to three times, sometimes only in part.
func (c *client) listOpen(dir meta.Ino) {
	k := c.kernel
	k.sleepInTransit()
	h, keep := k.peer.opendir(dir)
	k.sleepInTransit()
	if !keep {
		k.inodes[dir].list.pages = [listParts]*uint64{}
	}

	for range 1 + c.rng.IntN(3) {
		if c.chance(2) {
			c.sleep(c.between(0, 30*time.Millisecond))
		}
		call := c.begin("list open %d", dir)
		for part := 0; part <= listParts && !c.chance(12); part++ {
			if version := k.getdents(h, part); part < listParts {
				call.observations = append(call.observations, observation{coherence.List(dir), version, nil})
			}
		}
		c.end(call, nil)
	}

	c.start(func() {
		k.sleepInTransit()
		k.peer.waitWhileFrozen()
		if h.claim != nil {
			h.claim.Close()
		}
	})
}

// getdents returns the version of one part of a listing. The part after the last one is the end.
func (k *kernel) getdents(h *openDir, part int) (version uint64) {
	k.lock(k.dirLocks[h.dir], false)
	defer k.unlock(k.dirLocks[h.dir], false)
	if part == 0 {
		k.attr(h.dir) // AUTO_INVAL_DATA
	}

	cache := &k.inodes[h.dir].list
	if h.claim != nil && cache.complete {
		if part == listParts {
			return 0
		}
		if cache.pages[0] != nil && cache.pages[part] != nil {
			k.cachedListParts++
			return *cache.pages[part]
		}
		cache.filled = 0
		cache.complete = false
	}

	k.sleepInTransit()
	version = k.peer.readdir(h, part)
	k.sleepInTransit()
	switch {
	case h.claim == nil || cache.complete || part != cache.filled:
	case part == listParts:
		cache.complete = true
	default:
		cache.pages[part] = &version
		cache.filled++
	}
	return version
}

// opendir answers OPENDIR. keep says that the kernel may keep its cached listing.
func (p *peer) opendir(dir meta.Ino) (h *openDir, keep bool) {
	p.waitWhileFrozen()
	h = &openDir{dir: dir}
	if p.sim.opts.Break != ClaimLate {
		h.claim = p.kernel.listings.Claim(dir)
	}

	state := coherence.DirVersion{Lease: uint64(p.endedLeases)}
	until := p.readVisible(coherence.Attr(dir), func(at uint64) {
		state.Ctime = meta.Time(p.sim.history.versionAt(coherence.Attr(dir), at).index)
	})
	if p.sim.opts.Break == ClaimLate {
		p.sleep(p.sim.between(0, 30*time.Millisecond))
		h.claim = p.kernel.listings.Claim(dir)
	}

	if h.claim == nil {
		return h, true
	}
	use, keep := h.claim.Open(state, p.clock(), until)
	if !use {
		h.claim.Close()
		h.claim = nil
	}
	return h, keep || !use
}

// readdir answers READDIR with the version of one part.
func (p *peer) readdir(h *openDir, part int) (version uint64) {
	p.waitWhileFrozen()
	obj := coherence.List(h.dir)
	if part > 0 {
		obj = coherence.ListRest(h.dir, h.seen)
	}
	p.readVisible(obj, func(at uint64) {
		h.seen, version = at, p.sim.history.versionAt(coherence.List(h.dir), at).index
	})
	if part != listParts || h.claim == nil {
		return version
	}

	drop := h.claim.End()
	if !drop && p.sim.opts.OldFiles {
		h.claim.Keep(p.clock() + coherence.LongValidity)
	}
	if drop && p.sim.opts.Break != KeepStaleListing {
		p.sim.sleepInTransit()
		p.kernel.inodes[h.dir].list.pages = [listParts]*uint64{}
		p.kernel.invalInode(h.dir, false)
		p.sim.sleepInTransit()
		p.waitWhileFrozen()
	}
	return version
}

// invalListing is the part of a notify about an inode that concerns its cached listing.
func (k *kernel) invalListing(ino meta.Ino, pages bool) {
	h := k.listings.Changed(ino)
	if (h != nil && k.opts.Break != KeepListings) || pages {
		k.inodes[ino].list.pages = [listParts]*uint64{}
	}
	if h != nil {
		h.Dropped()
	}
}
