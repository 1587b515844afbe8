package jail

import (
	"os"
	"path"
	"runtime"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"dfs/net/procstat"
)

// bindInScratch gives a unix socket a name for a thread of the program. The error is unix.EACCES if the name is not on
// the scratch file system.
//
// Programs ask a socket for its name and pass that on, so the kernel must get the path as it is, and not a directory
// that was checked. The program could replace a part of that path by a link after the check. So the call is made in a
// root that has nothing but the scratch file system.
func (p *socketProxy) bindInScratch(thread uint32, socket int, name string, address []byte) error {
	dir, _ := path.Split(pathOfThread(thread, name))
	var info unix.Stat_t
	if err := unix.Stat(dir, &info); err != nil {
		return err
	}
	if info.Dev != p.scratchDev || unix.Access(dir, unix.W_OK) != nil {
		return unix.EACCES
	}

	workDir := "/"
	umask, err := strconv.ParseUint(procstat.ReadStatus(int(thread)).Field("Umask"), 8, 9)
	if err == nil && !path.IsAbs(name) {
		workDir, err = os.Readlink(procstat.Path(thread, "cwd"))
	}
	if err != nil {
		return err
	}

	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine, and so does its root
		if err := enterScratch(workDir); err != nil {
			done <- err
			return
		}
		unix.Umask(int(umask))
		done <- callWithAddress(unix.SYS_BIND, socket, address)
	}()
	return <-done
}

// enterScratch makes scratchTree the root of the calling thread, which also gets a umask of its own.
func enterScratch(workDir string) error {
	tree, err := scratchTree()
	if err != nil {
		return err
	}

	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return err
	}
	if err := unix.Fchdir(tree); err != nil {
		return err
	}
	if err := unix.Chroot("."); err != nil {
		return err
	}
	return unix.Chdir(workDir)
}

// scratchTree is a writable copy of the sandbox's root without the mounts in it.
var scratchTree = sync.OnceValues(func() (int, error) {
	tree, err := unix.OpenTree(cwd, "/", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return -1, err
	}
	return tree, unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
})
