package sim

import (
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// With Options.OldFiles every file counts as old, so look-ups give long names. Open files keep theirs, which is the
// harder case.

// grantLongName gives a long name in the reply to a look-up. changes is Core.NameChanges from before the name was read.
func (p *peer) grantLongName(r *nameReply, at entryKey, changes uint64) {
	if !p.sim.opts.OldFiles || r.ino == 0 || r.valid == 0 || p.leaseEnd-p.clock() <= coherence.GuardMargin {
		return
	}
	if !p.mount.GrantLongName(r.ino, meta.NameInDir{Dir: at.dir, Name: at.name}, changes, p.clock()) {
		return
	}
	p.sim.longNames++
	r.valid = coherence.LongValidity
	if r.attr.valid > 0 {
		r.attr.valid = coherence.LongValidity
	}
}

// entries returns the names of a change, as Core.BeginNameChange wants them.
func (c *change) entries() []meta.NameInDir {
	switch c.kind {
	case opLink, opUnlink:
		return []meta.NameInDir{{Dir: c.dir, Name: c.name}}
	case opRename:
		return []meta.NameInDir{{Dir: c.dir, Name: c.name}, {Dir: c.dir2, Name: c.name2}}
	}
	return nil
}

// prune is Driver.pruneMarkedFile.
func (p *peer) prune(ino meta.Ino) (gone bool) {
	for end := p.clock() + coherence.EvictTimeout; p.marks.Has(ino) && p.clock() < end; {
		p.sim.sleepInTransit()
		p.kernel.evict(ino)
		p.sleep(2 * time.Millisecond)
	}
	return !p.marks.Has(ino)
}

// evict is Driver.evict.
func (p *peer) evict(n coherence.Notify) {
	if p.sim.opts.Break == NoEvict || p.prune(n.Ino) {
		return
	}
	if p.mount.IsBlocked(n) && p.sim.opts.Break != KeepUsedNames {
		p.kernel.epoch++
	}
}

// isLong reports whether a cached name is a long one, and may still be used.
func (k *kernel) isLong(d *dentry) bool {
	return d.epoch == k.epoch && d.until-k.peer.clock() > coherence.LongValidity/2
}
