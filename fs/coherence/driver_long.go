package coherence

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// PruningKernel is a Kernel that can have long names. Attach calls UseLongNames.
type PruningKernel interface {
	// UseLongNames returns the table of marks, to which the PruningKernel reports renames and forgotten files.
	UseLongNames(LongTTLDentryGranter) *LongTTLDentryTable
	// Prune drops the names of a file that no program uses. It locks no directory. Only LongTTLDentryTable.Forget
	// proves success.
	Prune(ino meta.Ino)
	// ShortenName ends the validity of a name and of its file's attributes, also if the file is in use. It waits for
	// the lock of the directory.
	ShortenName(name meta.NameChange) (done bool)
}

// LongTTLDentryGranter is the driver, as far as a PruningKernel uses it.
type LongTTLDentryGranter interface {
	// These four are like the methods of Core. Lengthen also needs MayGrantLongName.
	NameChanges() uint64
	GrantLongName(ino meta.Ino, name meta.NameInDir, changes uint64) bool
	BeginNameChange(names ...meta.NameInDir)
	EndNameChange(names ...meta.NameInDir)
	// MayGrantLongName reports whether a guard would end a long validity that is given now, when the lease ends.
	MayGrantLongName() bool
}

// EvictTimeout is how long the kernel may take to forget a pruned file. After that the file counts as in use.
const EvictTimeout = 60 * time.Millisecond

// NameChanges implements LongTTLDentryGranter.
func (d *Driver) NameChanges() uint64 { return d.core.NameChanges() }

// GrantLongName implements LongTTLDentryGranter.
func (d *Driver) GrantLongName(ino meta.Ino, name meta.NameInDir, changes uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.markUsed()
	now := d.opts.Now()
	return d.mayGrantLongName(now) && d.core.GrantLongName(ino, name, changes, now)
}

// MayGrantLongName implements LongTTLDentryGranter.
func (d *Driver) MayGrantLongName() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mayGrantLongName(d.opts.Now())
}

func (d *Driver) mayGrantLongName(now time.Duration) bool {
	return d.guardWorking && d.canExpire && d.leaseHeld && d.leaseEnd-now > GuardMargin
}

// BeginNameChange implements LongTTLDentryGranter.
func (d *Driver) BeginNameChange(names ...meta.NameInDir) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.BeginNameChange(names...)
}

// EndNameChange implements LongTTLDentryGranter.
func (d *Driver) EndNameChange(names ...meta.NameInDir) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.EndNameChange(names...)
}

// pruneMarkedFile makes the kernel forget a file if it is marked, and reports whether the mark is gone. It tries
// several times, because a running call uses the file for a moment.
func (d *Driver) pruneMarkedFile(ino meta.Ino) (gone bool) {
	pause := 50 * time.Microsecond
	for waited := time.Duration(0); d.core.marks.Has(ino); waited += pause {
		if waited >= EvictTimeout {
			return false
		}
		d.pruner.Prune(ino)
		pause = min(2*pause, EvictTimeout/8)
		time.Sleep(pause)
	}
	return true
}

// evict carries out a notify of the kind Evict.
func (d *Driver) evict(k Kernel, n Notify) error {
	if d.pruneMarkedFile(n.Ino) {
		return nil
	}

	mayExpire := d.mayExpire()
	d.mu.Lock()
	blocked := d.core.IsBlocked(n)
	d.mu.Unlock()
	switch {
	case !blocked:
		return nil
	case !mayExpire:
		return fault.New("drop a name", fault.Busy, "its file is in use, and a file system is mounted inside the drive")
	}

	d.opts.Log.Info("all names expire, because the name of a file in use has changed in a busy directory", "ino", n.Ino)
	return k.ExpireNames()
}

// shortenNames starts to end the long names of open files, which cannot be pruned. While names may not be expired, it
// ends all long names. One such round runs at a time.
func (d *Driver) shortenNames(ctx context.Context, senders *sync.WaitGroup) {
	d.mu.Lock()
	marks := d.core.marks
	endAll := !d.canExpire
	d.mu.Unlock()

	marks.sweep(d.opts.Now()) // not in the rounds, whose length would let the marks outlast IdleAfter
	if !marks.Any() || d.isShorteningNames.Swap(true) {
		return
	}

	senders.Go(func() {
		defer d.isShorteningNames.Store(false)
		var inos []meta.Ino
		if endAll {
			inos = marks.All()
		} else if d.opts.Open != nil {
			inos = d.opts.Open()
		}

		names := marks.beginEnding(inos)
		if endAll { // without a lease a directory may stay locked, so do as much as possible without its lock
			for _, ino := range inos {
				d.pruner.Prune(ino)
			}
		}

		// A reply that is on its way would make its name long again. A freeze could use up a single wait.
		for range 2 {
			if !clock.Sleep(ctx, deliveryTimeMax/2) {
				return
			}
		}
		d.shortenEach(names)
	})
}

// shortenEach ends long names. They wait together for the locks of their directories.
func (d *Driver) shortenEach(names []meta.NameChange) {
	for batch := range slices.Chunk(names, notifyMax) {
		var ending sync.WaitGroup
		for _, name := range batch {
			ending.Go(func() {
				if d.core.marks.Has(name.Child) && d.pruner.ShortenName(name) {
					d.core.marks.finishEnding(name.Child)
				}
			})
		}
		ending.Wait()
	}
}
