package drive

import (
	"errors"
	"io/fs"
	"os"

	"dfs/cluster/statelog"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// Unsent counts the changes and closed files in this peer's journals that were never logged. If they cannot be counted,
// the result is Unknown.
func (d *Mount) Unsent() delegate.Unsent {
	u, err := d.countUnsent()
	if err != nil {
		d.Log.Warn("cannot count the unsent changes in the journal", "err", err)
		u.Unknown = true
	}
	return u
}

func (d *Mount) countUnsent() (u delegate.Unsent, err error) {
	dir := d.Data.At("journal")
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return u, nil // there was never a mount
	}
	// Opened for reading: only Append would write.
	j, lefts, err := journal.Open(dir, 0, journal.Options{Cipher: d.Data.Cipher})
	if err != nil {
		return u, err
	}
	unsealed, err := j.Unsealed()
	for _, s := range unsealed {
		lefts = append(lefts, journal.Leftover{Session: s, Gaps: true})
	}
	if err != nil || len(lefts) == 0 {
		return u, err
	}
	r, at := d.Store.Machine.At(0)
	v := meta.NewView(r, at)
	defer v.Close()
	if at == 0 {
		return u, statelog.ErrFetching
	}
	skip, err := vfs.Revoked(lefts, v)
	if err != nil {
		return u, err
	}
	return delegate.UnsentIn(r, lefts, d.FS, skip) // needs no mount
}
