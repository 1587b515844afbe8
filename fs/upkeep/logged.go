package upkeep

import (
	"context"
	"errors"
	"time"

	"dfs/cluster/statelog"
	"dfs/fs/meta"
)

const (
	// confirmWithin limits the wait for the log, so that a peer that is cut off goes on with its other upkeep.
	confirmWithin = 5 * time.Second
	// confirmEvery is the pause after a confirmation. A program's commit that follows another entry closely takes a
	// round trip more.
	confirmEvery = time.Second
)

// storing is the progress of storeLogged.
type storing struct {
	deletable uint64
	confirmed time.Time
}

// storeLogged stores the logged extents that wait for this peer. It returns the index up to which freed blocks may be
// deleted.
func (u *Upkeep) storeLogged(ctx context.Context) (deletable uint64) {
	if !u.Started.Load() { // an old state lists extents that were stored and deleted long ago
		v := u.Store.Image(0)
		defer v.Close()
		if n, err := v.LoggedBlocks(); err != nil || n > 0 {
			return 0
		}
		return v.Index()
	}
	if time.Since(u.storing.confirmed) < confirmEvery {
		return u.storing.deletable
	}
	known := u.storer.Refused()
	deletable, err := u.storer.Pass(ctx)
	u.storing.deletable = deletable
	if u.storer.Refused() && !known && !errors.Is(err, statelog.ErrFetching) {
		u.Log.Warn("cannot store small synced writes; the metadata keeps their bytes", "err", err)
	}
	return deletable
}

func (u *Upkeep) confirmLogged(ctx context.Context, op meta.Op) (meta.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, u.Net.Stretch(confirmWithin))
	defer cancel()
	u.storing.confirmed = time.Now()
	return u.Store.ApplyUnreleased(ctx, op)
}
