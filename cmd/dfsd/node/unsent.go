package node

import (
	"errors"
	"io/fs"
	"os"

	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// unsent counts the changes and closed files in this peer's journals that were never logged. If they cannot be counted,
// the result is Unknown.
func (d *mounted) unsent() delegate.Unsent {
	u, err := d.countUnsent()
	if err != nil {
		d.log.Warn("cannot count the unsent changes in the journal", "err", err)
		u.Unknown = true
	}
	return u
}

func (d *mounted) countUnsent() (u delegate.Unsent, err error) {
	dir := d.data.at("journal")
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return u, nil // there was never a mount
	}
	// Opened for reading: only Append would write.
	_, lefts, err := journal.Open(dir, 0, journal.Options{Cipher: d.data.cipher})
	if err != nil || len(lefts) == 0 {
		return u, err
	}
	r, at := d.store.machine.At(0)
	v := meta.NewView(r, at)
	defer v.Close()
	if at == 0 {
		return u, errFetching
	}
	skip, err := vfs.Revoked(lefts, v)
	if err != nil {
		return u, err
	}
	return delegate.UnsentIn(r, lefts, d.fs, skip) // needs no mount
}
