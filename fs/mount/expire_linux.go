package mount

import (
	"encoding/binary"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// ErrEnded says that a FUSE connection has ended. Its kernel accepts no more notifies.
var ErrEnded = errors.New("the connection of the mount has ended")

// Device is the descriptor of a mount's FUSE device.
type Device int

// ExpireNames makes the kernel look up every name of the mount again before its next use (FUSE_NOTIFY_INC_EPOCH, Linux
// 6.16). It takes no lock and returns within microseconds.
//
// Call it before the connection ends. After that, Linux 7 refuses the notify and answers names from its cache until
// their validity has passed. Older kernels still accept it.
func (d Device) ExpireNames() error {
	_, err := unix.Write(int(d), expireMessage)
	if err != nil && d.HasEnded() {
		return ErrEnded
	}
	return err
}

// expireMessage is what ExpireNames sends. See DESIGN.md for why it has a page of its own.
var expireMessage = lockInMemory(expireHeader())

// expireHeader returns FUSE_NOTIFY_INC_EPOCH, which is only a header: length, code, and no request number.
func expireHeader() []byte {
	var msg [notifyHeaderLen]byte
	binary.NativeEndian.PutUint32(msg[0:], uint32(len(msg)))
	binary.NativeEndian.PutUint32(msg[4:], notifyIncEpoch)
	return msg[:]
}

// lockInMemory returns a copy of b, at most a page, that the kernel never swaps out, if this process may lock one page.
func lockInMemory(b []byte) []byte {
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return b
	}
	n := copy(page, b)
	_ = unix.Mlock(page) // not permitted: the page is like any other
	return page[:n]
}

// Clone returns another descriptor of the same connection. When it is closed, only the requests that were read through
// it fail.
func (d Device) Clone() (fd int, err error) {
	const ioctlClone = 0x8004e500 // FUSE_DEV_IOC_CLONE
	if fd, err = unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
		return -1, err
	}
	if err := unix.IoctlSetPointerInt(fd, ioctlClone, int(d)); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// HasEnded reports whether the mount's connection has ended, so that nobody can serve it any more.
func (d Device) HasEnded() bool {
	fds := []unix.PollFd{{Fd: int32(d)}}
	for {
		n, err := unix.Poll(fds, 0)
		if err != unix.EINTR {
			return n > 0 && fds[0].Revents&unix.POLLERR != 0
		}
	}
}
