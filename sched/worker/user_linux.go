package worker

import (
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/sched/plane"
)

// asUser calls fn with the file permissions of user id. Only root can switch users, so any other process calls fn with
// its own permissions. fn runs on a thread of its own, which ends afterwards, so that no other goroutine gets the
// changed permissions.
func asUser(id *plane.Identity, fn func() error) error {
	if id == nil || os.Getuid() != 0 || id.UID == 0 {
		return fn()
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with this goroutine
		groups := append([]uint32{id.GID}, id.Groups...)
		_, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(unsafe.Pointer(&groups[0])), 0)
		if errno != 0 {
			done <- errno
			return
		}
		unix.RawSyscall(unix.SYS_SETFSGID, uintptr(id.GID), 0, 0)
		unix.RawSyscall(unix.SYS_SETFSUID, uintptr(id.UID), 0, 0)
		if now, _, _ := unix.RawSyscall(unix.SYS_SETFSUID, uintptr(id.UID), 0, 0); uint32(now) != id.UID {
			done <- unix.EPERM
			return
		}
		done <- fn()
	}()
	return <-done
}
