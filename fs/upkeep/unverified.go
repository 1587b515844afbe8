package upkeep

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disks"
	"dfs/fs/repair"
	"dfs/net/cluster"
)

// unverifiedFile exists in the data directory while the maps name copies of a returned disk that nobody has read.
const unverifiedFile = "unverified"

// unverified is the content of unverifiedFile.
type unverified struct {
	passes  uint64 // all copies are read when the scrub's Passes has reached it
	settled uint64 // the scrub's Ever when no finding waited for the healer
}

// Unverified reports whether a disk may have changed, and no scrub has read it since.
func (u *Upkeep) Unverified() bool {
	return u.Blocks.MayHaveChanged() || u.scrubOwed.Load() // in the order in which OrderScrub passes it on
}

// ScrubLeft estimates how long Unverified will hold.
func (u *Upkeep) ScrubLeft() cluster.ScrubMinutesLeft {
	if !u.Unverified() {
		return 0
	}

	st := u.Scrubber.State()
	passes := u.scrubPace.passes.Load()
	if u.Blocks.MayHaveChanged() {
		passes = afterWholePass(st)
	}
	switch {
	case st.Passes >= passes: // only the healer has work left
		return 0
	case st.Paused:
		return cluster.ScrubPaused
	}

	stored := u.Blocks.Usage().Live
	left := int64(passes-st.Passes) * stored
	if st.Running {
		left -= min(stored, st.Looked)
	}

	rate := u.scrubPace.rate.Load()
	if rate == 0 {
		rate, _, _ = u.Scrubber.Outlook(repair.ScrubState{Fast: true})
	}
	return cluster.ScrubMinutesLeft(left/rate/60 + 1)
}

// scrubPace has the figures for ScrubLeft, which must not wait for a disk.
type scrubPace struct {
	passes atomic.Uint64 // of unverifiedFile
	rate   atomic.Int64  // bytes a second of the fast pass; 0: not measured yet

	// used only by measure
	since time.Time
	first repair.ScrubState
}

func (p *scrubPace) measure(st repair.ScrubState) {
	if !st.Fast || st.Paused || !p.first.Fast || st.Passes != p.first.Passes {
		p.since = time.Now()
		p.first = st
	} else if spent := time.Since(p.since); spent >= time.Second {
		p.rate.Store(int64(float64(st.Looked-p.first.Looked) / spent.Seconds()))
	}
}

// loadUnverified returns zeros for the numbers that it cannot read, and whether the file may exist.
func (u *Upkeep) loadUnverified() (n unverified, exists bool) {
	b, err := os.ReadFile(u.Data.At(unverifiedFile))
	_, _ = fmt.Sscan(string(b), &n.passes, &n.settled)
	return n, !errors.Is(err, fs.ErrNotExist)
}

func (u *Upkeep) saveUnverified(n unverified) error {
	if old, _ := u.loadUnverified(); old == n {
		return nil
	}
	return disk.Replace(u.Data.Path, unverifiedFile, fmt.Appendln(nil, n.passes, n.settled))
}

// noteUnverified records that only a scrub which begins from now on reads all copies.
func (u *Upkeep) noteUnverified() error {
	u.scrubOwed.Store(true)
	st := u.Scrubber.State()
	u.scrubPace.passes.Store(afterWholePass(st))
	return u.saveUnverified(unverified{afterWholePass(st), st.Ever})
}

// afterWholePass returns the scrub's Passes after a pass that has not begun yet.
func afterWholePass(st repair.ScrubState) uint64 {
	if st.Running {
		return st.Passes + 2
	}
	return st.Passes + 1
}

// verifyReturned has the store scrubbed while unverifiedFile asks for it, unless a person has paused the scrub. The
// healer forgets findings at a restart, and dismisses them unread when a disk is back. The scrub is then repeated.
func (u *Upkeep) verifyReturned() error {
	if err := u.Blocks.OrderScrub(u.noteUnverified); err != nil {
		return err
	}

	n, _ := u.loadUnverified()
	exists := u.scrubOwed.Load()
	st := u.Scrubber.State()                                 // these three in this order
	settled := u.Healer.Pending() == 0 && !u.Blocks.Awaits() // an awaited disk returns without a new order
	changes := u.changes.Load() + 1
	damaged := n.passes == 0 || n.passes > st.Passes+2 // this or scrubFile
	if exists && (damaged || (changes != u.steadyAt && st.Ever != n.settled)) {
		return u.noteUnverified()
	}

	u.steadyAt = changes
	if !exists {
		return nil
	}

	u.scrubPace.passes.Store(n.passes)
	u.scrubPace.measure(st)
	if st.Passes < n.passes && !st.Paused && !(st.Running && st.Fast) {
		u.StartScrub()
	}

	switch {
	case !settled:
		return nil
	case st.Passes < n.passes:
		return u.saveUnverified(unverified{n.passes, st.Ever})
	}

	err := disk.Remove(u.Data.At(unverifiedFile))
	u.scrubOwed.Store(err != nil)
	return err
}

// unread is the store for a Reclaimer that enters copies in the maps without reading them.
type unread struct {
	*disks.Store
	u *Upkeep
}

// Keep implements repair.ReclaimedStore.
func (s unread) Keep(ctx context.Context, ids ...blockstore.ID) error {
	return errors.Join(s.u.noteUnverified(), s.Store.Keep(ctx, ids...))
}

// reclaimUnread runs one pass of the Reclaimer. It must not overlap with verifyReturned.
func (u *Upkeep) reclaimUnread(ctx context.Context) (reclaimed, later int, err error) {
	r := u.reclaimer()
	r.Store = unread{u.Blocks, u}
	if reclaimed, later, err = r.Pass(ctx); reclaimed > 0 {
		err = errors.Join(err, u.noteUnverified()) // a scrub may have begun before the last op
	}
	return reclaimed, later, err
}
