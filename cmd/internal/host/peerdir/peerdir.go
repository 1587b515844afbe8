// Package peerdir looks at a peer of this machine from outside, by its data directory: whether it runs, and which
// identity, mounts and disks it has. It needs no daemon.
package peerdir

import (
	"errors"
	"path/filepath"

	"dfs/cluster/identity"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
)

// ServeLock is the lock file of the daemon.
const ServeLock = "serve.lock"

// IsRunning reports whether a peer, or a remaining process of one, runs in data.
func IsRunning(data string) bool {
	return pidlock.Holder(filepath.Join(data, peerconf.UpLock)) != 0 || pidlock.Holder(filepath.Join(data,
		ServeLock)) != 0
}

// Identity returns the directory with the keys of the peer in data.
func Identity(data string) identity.Dir { return identity.Dir{Path: filepath.Join(data, "identity")} }

// HasIdentity reports whether data belongs to a member of a cluster.
func HasIdentity(data string) bool {
	_, err := Identity(data).Load(nil)
	return !errors.Is(err, fault.NotExist) // an unreadable or locked identity counts too
}
