package disk

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"

	"dfs/blockstore/dirlock"
	"dfs/net/fault"
)

// A lock on a file lives in the memory of one mount. If a disk is unplugged and comes back, its files are not locked,
// although the process that has locked them still runs. So a lock that is still held proves that the mount has lasted.
// The token beside the lock tells its holder from a later one.

const (
	pinDir   = "boot"
	pinToken = "token"
)

// pinByLock is PinMount for systems without ids of mounts.
func pinByLock(dir string) (p MountPin, release func()) {
	p = MountPin{Dir: filepath.Join(dir, pinDir), Token: rand.Text()}
	lock, err := Dir(p.Dir).Lock()
	if err != nil {
		return MountPin{}, func() {}
	}
	release = func() {
		lock.Close()
		os.RemoveAll(p.Dir)
	}
	if os.WriteFile(filepath.Join(p.Dir, pinToken), []byte(p.Token), 0o600) != nil {
		return MountPin{}, release
	}
	return p, release
}

// mountIDByLock is MountIDOf for a MountPin of pinByLock.
func mountIDByLock(dir string, p *MountPin) MountID {
	if p == nil || p.Dir == "" || FileSystemOf(dir) != FileSystemOf(p.Dir) {
		return UnknownMount
	}
	lock, err := dirlock.Share(filepath.Join(p.Dir, "LOCK"))
	lock.Release()
	if !errors.Is(err, fault.Busy) {
		return UnknownMount
	}
	if token, err := os.ReadFile(filepath.Join(p.Dir, pinToken)); err != nil || string(token) != p.Token {
		return UnknownMount
	}
	return MountID("pin " + p.Token)
}
