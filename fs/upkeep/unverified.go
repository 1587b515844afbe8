package upkeep

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/blockstore/disks"
)

// unverifiedFile exists in the data directory while the maps name copies of a returned disk that nobody has read. It
// has the number of complete scrubs after which all are read.
const unverifiedFile = "unverified"

// scrubsNeeded returns the number in unverifiedFile, or 0 if it cannot be read, and whether the file may exist.
func (u *Upkeep) scrubsNeeded() (passes uint64, exists bool) {
	b, err := os.ReadFile(u.Data.At(unverifiedFile))
	passes, _ = strconv.ParseUint(string(b), 10, 64)
	return passes, !errors.Is(err, fs.ErrNotExist)
}

// noteUnverified records that only a scrub which begins from now on reads all copies.
func (u *Upkeep) noteUnverified() error {
	st := u.Scrubber.State()
	if st.Passes++; st.Running {
		st.Passes++
	}
	if passes, _ := u.scrubsNeeded(); passes == st.Passes {
		return nil
	}
	return disk.Replace(u.Data.Path, unverifiedFile, strconv.AppendUint(nil, st.Passes, 10))
}

// verifyReturned has the store scrubbed while unverifiedFile asks for it, unless a person has paused the scrub.
func (u *Upkeep) verifyReturned() error {
	passes, exists := u.scrubsNeeded()
	switch st := u.Scrubber.State(); {
	case !exists:
	case passes == 0 || passes > st.Passes+2: // this file or that of the scrub was damaged
		return u.noteUnverified()
	case st.Passes < passes:
		if !st.Paused && !(st.Running && st.Fast) {
			u.StartScrub()
		}
	case u.Healer.Pending() == 0: // so the findings of the scrub are healed, or known as damage
		return disk.Remove(u.Data.At(unverifiedFile))
	}
	return nil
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
	if reclaimed, later, err = r.Pass(ctx, u.Roster.View()); reclaimed > 0 {
		err = errors.Join(err, u.noteUnverified()) // a scrub may have begun before the last op
	}
	return reclaimed, later, err
}
