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
	if err != nil && d.Ended() {
		return ErrEnded
	}
	return err
}

// expireMessage is what ExpireNames sends. See DESIGN.md for why it has a page of its own.
var expireMessage = inMemory(expireHeader())

// expireHeader returns FUSE_NOTIFY_INC_EPOCH, which is only a header: length, code, and no request number.
func expireHeader() []byte {
	const notifyIncEpoch = 8
	var msg [16]byte
	binary.NativeEndian.PutUint32(msg[0:], uint32(len(msg)))
	binary.NativeEndian.PutUint32(msg[4:], notifyIncEpoch)
	return msg[:]
}

// inMemory returns a copy of b, at most a page, that the kernel never swaps out, if this process may lock one page.
func inMemory(b []byte) []byte {
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return b
	}
	n := copy(page, b)
	_ = unix.Mlock(page) // not permitted: the page is like any other
	return page[:n]
}

// ExpireName makes the kernel look up one name again before its next use (FUSE_NOTIFY_INVAL_ENTRY with
// FUSE_EXPIRE_ONLY). Mounts there stay if the answer is the same inode. Before Linux 6.2 the kernel ignores the flag
// and drops the name. It waits for the lock of dir.
func (d Device) ExpireName(dir uint64, name string) error {
	const notifyInvalEntry, expireOnly = 3, 1
	msg := append(make([]byte, 32), name+"\x00"...) // length, code, no request number; directory, length, flags
	binary.NativeEndian.PutUint32(msg[0:], uint32(len(msg)))
	binary.NativeEndian.PutUint32(msg[4:], notifyInvalEntry)
	binary.NativeEndian.PutUint64(msg[16:], dir)
	binary.NativeEndian.PutUint32(msg[24:], uint32(len(name)))
	binary.NativeEndian.PutUint32(msg[28:], expireOnly)
	if _, err := unix.Write(int(d), msg); err != nil && err != unix.ENOENT && !d.Ended() {
		return err
	}
	return nil
}

// Ended reports whether the mount's connection has ended, so that nobody can serve it any more.
func (d Device) Ended() bool {
	fds := []unix.PollFd{{Fd: int32(d)}}
	for {
		n, err := unix.Poll(fds, 0)
		if err != unix.EINTR {
			return n > 0 && fds[0].Revents&unix.POLLERR != 0
		}
	}
}
