package admin

import (
	"net"
	"unsafe"

	"golang.org/x/sys/unix"
)

// UserOf returns the user id and the groups of the process at the other end of a unix socket, or -1. The primary group
// comes last.
func UserOf(c net.Conn) (user int, groups []uint32) {
	user = -1
	s, ok := c.(*net.UnixConn)
	if !ok {
		return user, nil
	}
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // after an error the user stays unknown
			if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				user = int(cred.Uid)
				groups = append(supplementaryGroups(fd), cred.Gid)
			}
		})
	}
	return user, groups
}

// ProcessOf returns the process that has connected the other end of a unix socket, or 0 if it cannot be seen.
func ProcessOf(c net.Conn) (process uint32) {
	s, ok := c.(*net.UnixConn)
	if !ok {
		return 0
	}
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // after an error the process stays unknown
			if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				process = uint32(cred.Pid)
			}
		})
	}
	return process
}

// supplementaryGroups returns the supplementary groups that the other end had when it connected.
func supplementaryGroups(fd uintptr) []uint32 {
	for size := uint32(256); ; {
		groups := make([]uint32, size/4)
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		if errno == 0 {
			return groups[:size/4]
		}
		if errno != unix.ERANGE { // with ERANGE the kernel has set the size that it needs
			return nil
		}
	}
}
