// Package datadir guards a peer's data directory: its parts and their owner, its free space, and whether its disks
// answer.
//
//	identity/     key, certificate, the cluster's CA and secret (0600)
//	log/          the raft log
//	state/        badger: the replicated state; a start replays the log entries that it lacks
//	checkpoint/   a second copy of the state
//	blocks/       segments and their index
//	disks/        the indexes of further disks, which disks.json lists
//	journal/      changes made in delegated directories and not logged yet
//	members.json  the members and their last addresses
//	parts.json    the peer to which the directories above belong
//	flags.json    flags of the last start
//	control.sock  the control socket
//	machine.sock  the control plane's state, for the sidecar
//
// The sidecar adds tasks/ and plane.sock. docs/formats.md and DESIGN.md list all files.
package datadir

import (
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync/atomic"

	"dfs/blockstore/crypt"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
)

// Dir is a peer's data directory.
type Dir struct {
	Path    string
	Lock    keylock.Key // of the identity
	hadPeer bool        // a peer has lived here before
	log     *slog.Logger
	id      *identity.Identity // nil until this peer knows who it is
	Cipher  *crypt.LocalCipher // encrypts what only this peer reads

	Stalls *DiskStallMonitor // nil until the state is open

	StateTried atomic.Bool // the state is encrypted by now, unless that has failed

	partInfos      map[string]fs.FileInfo // used only by GuardParts: the parts at the first check
	savedPeersJSON []byte                 // used only by SavePeers: the list of members that was last written
}

// New returns the directory at path, without looking at it. hadPeer says that a peer has lived there, so that
// no new one may be created.
func New(path string, lock keylock.Key, hadPeer bool, log *slog.Logger) *Dir {
	return &Dir{Path: path, Lock: lock, hadPeer: hadPeer, log: log, partInfos: map[string]fs.FileInfo{}}
}

// Identity returns the directory of this peer's identity.
func (d *Dir) Identity() identity.Dir {
	return identity.Dir{Path: d.PartPath("identity"), Lock: d.Lock}
}

// PartPath returns the path of a part.
func (d *Dir) PartPath(part string) string { return filepath.Join(d.Path, part) }

// SetOwner sets the peer that owns the directory. Data that only this peer reads is encrypted from now on, if the peer
// has begun with that.
func (d *Dir) SetOwner(id *identity.Identity) {
	d.id = id
	d.Cipher = cipherOf(id)
}

func cipherOf(id *identity.Identity) *crypt.LocalCipher {
	c := crypt.NewLocalCipher(id.LocalKey())
	if id.Encrypts.Load() {
		c.Enable()
	}
	return c
}
