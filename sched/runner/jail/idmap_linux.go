package jail

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// User 0 owns the machine's settings, so their modes do not stop its tasks, and covers hide only the files that exist
// at the start. So these tasks get the settings through idmapped mounts on which user 0 owns nothing. The kernel then
// gives them the rights of other users, at each access.

// ownerlessTreesMax keeps the descriptors of a script within the limit of one message.
const ownerlessTreesMax = 200

// ownerlessMounter makes these mounts. Safe for concurrent use.
type ownerlessMounter struct {
	mu          sync.Mutex
	namespace   int             // descriptor of a user namespace without user 0; 0: none yet, -1: there can be none
	unsupported map[uint64]bool // by device; closing a refused mount is slow
}

var ownerless = ownerlessMounter{unsupported: map[uint64]bool{}}

// openTrees returns a detached mount for each path whose file system allows it.
func (m *ownerlessMounter) openTrees(binary string, paths []string) map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.namespace == 0 {
		fd, err := newRootlessNamespace(binary)
		if !isTransient(err) {
			m.namespace = fd
		}
	}

	trees := map[string]int{}
	for _, name := range paths {
		if m.namespace <= 0 || len(trees) == ownerlessTreesMax {
			break
		}
		if tree, ok := m.openTreeLocked(name); ok {
			trees[name] = tree
		}
	}
	return trees
}

func (m *ownerlessMounter) openTreeLocked(name string) (tree int, ok bool) {
	var info unix.Stat_t
	if unix.Lstat(name, &info) != nil || info.Mode&unix.S_IFMT == unix.S_IFLNK || m.unsupported[uint64(info.Dev)] {
		return 0, false
	}
	tree, err := unix.OpenTree(cwd, name, cloneTree)
	if err != nil {
		return 0, false
	}

	err = unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &unix.MountAttr{
		Attr_set:    unix.MOUNT_ATTR_IDMAP,
		Userns_fd:   uint64(m.namespace),
		Propagation: unix.MS_PRIVATE, // otherwise the sandbox's covers would appear on the machine
	})
	if err != nil {
		m.unsupported[uint64(info.Dev)] = err == unix.EINVAL || err == unix.EPERM
		unix.Close(tree)
		return 0, false
	}
	return tree, true
}

// newRootlessNamespace returns a user namespace whose only user is nobody, or -1.
func newRootlessNamespace(binary string) (int, error) {
	const nobody = 65534
	holder := &Sandbox{group: &controlGroup{}}
	_, err := holder.spawn(binary, true)
	defer holder.socket.Close()
	if holder.pid1 != nil {
		defer holder.pid1.Wait()
		defer holder.pid1.Kill()
	}

	if err == nil {
		err = mapUser(holder.pid1.Pid, Identity{UID: nobody, GID: nobody})
	}
	if err != nil {
		return -1, err
	}
	return unix.Open(fmt.Sprintf("/proc/%d/ns/user", holder.pid1.Pid), unix.O_CLOEXEC, 0)
}
