package sim

import (
	"maps"
	"slices"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// With Options.ClosedFiles a program opens a file before it uses its page, and the daemon keeps pages and names beyond
// a lease as in the driver's driver_kept.go. Mtimes do not change, so that only the daemon can have a page dropped.
// Without that option all files count as open, and every lost lease expires the names.

// outdatedDropDelayMax is the longest time until the notify about outdated pages is sent. It lets opens come first.
const outdatedDropDelayMax = 400 * time.Millisecond

// longLivedFileWeights are callWeights under which files and their pages last for several leases.
var longLivedFileWeights = []int{2, 6, 0, 1, 0, 0, 0, 2, 0, 1, 10, 40}

// keptCache is the part of a peer that keeps pages and names beyond a lease.
type keptCache struct {
	pins            map[meta.Ino]int // opens, from their request until their RELEASE
	dropping        map[meta.Ino]int // unfinished drops of outdated pages
	dirDropBegunFor time.Duration    // the end of a lease
	dirDropDoneFor  time.Duration
	shortNamesEnd   time.Duration // no lease counts before
	keepsNames      bool
}

// openFile sends OPEN, and drops the page unless the reply keeps it. The program must call release at the end.
func (k *kernel) openFile(ino meta.Ino) (release func()) {
	n := k.inodes[ino]
	if !k.opts.ClosedFiles || n == nil {
		return func() {}
	}

	n.used++
	k.attr(ino) // an open checks the mode
	k.sleepInTransit()
	keep := k.peer.open(ino)
	closeFile := n.open()
	k.sleepInTransit()
	if !keep {
		k.dropPages(n)
	} else if n.page != nil && n.pageLease != k.peer.endedLeases {
		k.keptPages++
	}

	return func() {
		closeFile()
		k.start(func() {
			k.sleepInTransit()
			k.peer.waitWhileFrozen()
			k.peer.kept.pins[ino]--
			n.used--
		})
	}
}

// open reports whether the kernel may keep the page of a file.
func (p *peer) open(ino meta.Ino) (keep bool) {
	p.waitWhileFrozen()
	p.kept.pins[ino]++
	keep = p.attrs(ino, true).valid > 0 && p.mount.IsClean(coherence.Bytes(ino)) && !p.hasOldPages(ino)
	if p.sim.opts.Break == TrustFirstOpen && !keep {
		delete(p.kept.dropping, ino)
	}
	return keep
}

// filesToKeep returns the files whose pages may outlive the lease.
func (p *peer) filesToKeep() []meta.Ino {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.lookups)), func(ino meta.Ino) bool {
		isOpen := p.kept.pins[ino] > 0 && p.sim.opts.Break != KeepOpenPages
		return !p.sim.opts.ClosedFiles || isNameless(coherence.Attr(ino)) || isOpen || p.files[ino] != nil
	})
}

// dropOutdatedPages starts to drop the kept pages that have become outdated.
func (p *peer) dropOutdatedPages() {
	broken := p.sim.opts.Break
	for _, ino := range p.mount.TakeOutdatedPages() {
		if broken == KeepChangedPages {
			continue
		}

		p.kept.dropping[ino]++
		if broken == TrustFirstOpen {
			continue
		}

		p.sim.start(func() {
			p.sleep(p.sim.between(0, outdatedDropDelayMax))
			p.deliverNotify(coherence.Notify{Kind: coherence.InvalBytes, Ino: ino})
			p.kept.dropping[ino]--
		})
	}
}

// dropDirAttrsIfOverdue drops the attributes of the directories before the lease ends, and then postpones the guard.
func (p *peer) dropDirAttrsIfOverdue() {
	end := p.leaseEnd
	if !p.sim.opts.ClosedFiles || p.sim.opts.OldKernel || !p.hasLease || p.clock() < end-coherence.DirDropMargin ||
		p.kept.dirDropBegunFor == end {
		return
	}

	p.kept.dirDropBegunFor = end
	p.sim.start(func() {
		for _, dir := range directories {
			p.deliverNotify(coherence.Notify{Kind: coherence.InvalAttr, Ino: dir})
		}
		if p.leaseEnd == end {
			p.kept.dirDropDoneFor = end
			p.guardedLeaseEnd = p.guardDeadline()
		}
	})
}

// guardDeadline returns the end of the lease as the guard must know it.
func (p *peer) guardDeadline() time.Duration {
	if p.kept.dirDropDoneFor == p.leaseEnd {
		return p.leaseEnd + coherence.GuardDelay
	}
	return p.leaseEnd
}

// expireIfNamesOutdated schedules another drop of the caches, with an expiry, if a kept long name has changed.
func (p *peer) expireIfNamesOutdated() {
	if p.mount.TakeOutdatedNames() && p.kept.keepsNames && p.sim.opts.Break != KeepChangedNames {
		p.kept.keepsNames = false
		p.mustDropCaches = true
	}
}
