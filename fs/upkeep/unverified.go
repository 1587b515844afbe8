package upkeep

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disks"
)

// unverifiedFile exists in the data directory while the maps name copies of a returned disk that nobody has read.
const unverifiedFile = "unverified"

// unverified is the content of unverifiedFile.
type unverified struct {
	passes  uint64 // all copies are read when the scrub's Passes has reached it
	settled uint64 // the scrub's Ever when no finding waited for the healer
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
	u.Unverified.Store(true)
	st := u.Scrubber.State()
	if st.Passes++; st.Running {
		st.Passes++
	}
	return u.saveUnverified(unverified{st.Passes, st.Ever})
}

// verifyReturned has the store scrubbed while unverifiedFile asks for it, unless a person has paused the scrub. The
// healer forgets findings at a restart, and dismisses them unread when a disk is back. The scrub is then repeated.
func (u *Upkeep) verifyReturned() error {
	n, _ := u.loadUnverified()
	exists := u.Unverified.Load()
	st, settled, changes := u.Scrubber.State(), u.Healer.Pending() == 0, u.changes.Load()+1 // in this order
	damaged := n.passes == 0 || n.passes > st.Passes+2                                      // this or scrubFile
	if exists && (damaged || changes != u.steadyAt && st.Ever != n.settled) {
		return u.noteUnverified()
	}
	if u.steadyAt = changes; !exists {
		return nil
	}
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
	u.Unverified.Store(err != nil)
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

// reclaimUnread runs one pass of the Reclaimer. It must not overlap with verifyReturned. A lost disk needs the scrub
// even if the maps have kept all its copies.
func (u *Upkeep) reclaimUnread(ctx context.Context) (reclaimed, later int, err error) {
	r := u.reclaimer()
	r.Store = unread{u.Blocks, u}
	if reclaimed, later, err = r.Pass(ctx); reclaimed > 0 || u.Blocks.ReturnsFromLoss() {
		err = errors.Join(err, u.noteUnverified()) // a scrub may have begun before the last op
	}
	return reclaimed, later, err
}
