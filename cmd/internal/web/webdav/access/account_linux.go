package access

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
)

// Do calls fn with the account's user and groups, and without capabilities. The kernel applies them to files and to
// new connections. Goroutines that fn starts have the rights of the process. Calls cannot be nested.
//
// The real user stays root, so the account can neither trace nor signal the thread.
func (a *UnixAccount) Do(fn func() error) error {
	if a == nil {
		return fn()
	}

	runtime.LockOSThread() // the runtime never clones a new thread from a locked one
	defer runtime.UnlockOSThread()

	gid := unix.Getegid()
	groups, err := unix.Getgroups()
	if err == nil {
		err = unix.Setgroups(a.groups) // unlike syscall.Setgroups, for this thread alone
	}
	if err != nil {
		return fault.WrapKind("change of account", fault.Other, err)
	}

	defer func() {
		if errors.Join(setUser(0), setGroup(gid), unix.Setgroups(groups)) != nil {
			runtime.LockOSThread() // the thread ends with this goroutine, and so serves nobody else
			runtime.Goexit()
		}
	}()

	if err := errors.Join(setGroup(a.groups[0]), setUser(a.uid), checkNoCapabilities()); err != nil {
		return fault.WrapKind("change of account", fault.Other, err)
	}
	return fn()
}

func setUser(uid int) error  { return setEffective(unix.SYS_SETRESUID, uid, unix.Geteuid) }
func setGroup(gid int) error { return setEffective(unix.SYS_SETRESGID, gid, unix.Getegid) }

func setEffective(call uintptr, id int, get func() int) error {
	const keep = ^uintptr(0)
	if _, _, errno := unix.RawSyscall(call, keep, uintptr(id), keep); errno != 0 {
		return errno
	}
	if get() != id { // on 32-bit machines these calls take only 16 bits
		return unix.ERANGE
	}
	return nil
}

// checkNoCapabilities fails if the thread has kept capabilities, as it does with SECBIT_NO_SETUID_FIXUP.
func checkNoCapabilities() error {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	if err == nil && sets[0].Effective|sets[1].Effective != 0 {
		err = errors.New("the capabilities of root would stay")
	}
	return err
}

// IsOwnFile reports whether a file belongs to the account of the calling goroutine.
func IsOwnFile(info fs.FileInfo) bool { return int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() }

// CheckWritable fails unless the calling goroutine may change an open file or folder.
func CheckWritable(f *os.File) error {
	return unix.Faccessat(unix.AT_FDCWD, mounttab.PathOfOpen(f), unix.W_OK, unix.AT_EACCESS)
}
