package worker

import (
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/sched/plane"
)

// asUser calls fn with the file permissions of user id, and with the path of the mount. If confined is true, no
// symbolic link leads out of the mount. Only root can do either; any other process calls fn with its own permissions.
func asUser(id *plane.Identity, mount string, confined bool, fn func(mount string) error) error {
	return onOwnThread(func() error {
		err := unix.Unshare(unix.CLONE_FS) // containers may forbid it
		if err == nil {
			unix.Umask(0) // fn applies that of the task
		}
		if id == nil || os.Getuid() != 0 || id.UID == 0 {
			return fn(mount)
		}

		if confined {
			if err == nil {
				err = unix.Chroot(mount)
			}
			mount = "/"
			if err != nil {
				return err
			}
		}

		if err := switchThreadUser(id); err != nil {
			return err
		}
		return fn(mount)
	})
}

// onOwnThread calls fn on a thread that ends afterwards, so that no other goroutine meets the changes of fn.
func onOwnThread(fn func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != os.Getpid() {
			done <- fn()
			return
		}
		defer runtime.UnlockOSThread() // the first thread cannot end, and /proc/self describes it
		done <- onOwnThread(fn)
	}()
	return <-done
}

func switchThreadUser(id *plane.Identity) error {
	groups := append([]uint32{id.GID}, id.Groups...)

	// Raw system calls change only this thread, while the wrappers of package syscall may change all threads.
	_, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(unsafe.Pointer(&groups[0])), 0)
	if errno != 0 {
		return errno
	}
	unix.RawSyscall(unix.SYS_SETFSGID, uintptr(id.GID), 0, 0)
	unix.RawSyscall(unix.SYS_SETFSUID, uintptr(id.UID), 0, 0)

	// setfsuid reports no error. It returns the previous value, so a second call shows whether the first one worked.
	if current, _, _ := unix.RawSyscall(unix.SYS_SETFSUID, uintptr(id.UID), 0, 0); uint32(current) != id.UID {
		return unix.EPERM
	}
	return nil
}
