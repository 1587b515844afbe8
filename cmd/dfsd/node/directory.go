package node

import (
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync/atomic"

	"dfs/blockstore/crypt"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
)

// directory is a peer's data directory.
type directory struct {
	path     string
	lock     keylock.Key // of the identity
	existing bool        // a peer has lived here before
	log      *slog.Logger
	id       *identity.Identity // nil until this peer knows who it is
	cipher   *crypt.Local       // encrypts what only this peer reads

	stalls *stalls // nil until the members are known

	stateTried atomic.Bool // the state is encrypted by now, unless that has failed

	places map[string]fs.FileInfo // used only by guardParts: the parts at the first check
	peers  []byte                 // used only by records: the list of members that was last written
}

// newDirectory returns the directory at path, without looking at it. existing says that a peer has lived there, so that
// no new one may be created.
func newDirectory(path string, lock keylock.Key, existing bool, log *slog.Logger) *directory {
	return &directory{path: path, lock: lock, existing: existing, log: log, places: map[string]fs.FileInfo{}}
}

// identity returns the directory of this peer's identity.
func (d *directory) identity() identity.Dir {
	return identity.Dir{Path: d.at("identity"), Lock: d.lock}
}

// at returns the path of a part.
func (d *directory) at(part string) string { return filepath.Join(d.path, part) }
