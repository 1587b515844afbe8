package mount

import (
	"encoding/binary"
	"sync"

	"golang.org/x/sys/unix"
)

// Codes of notifies in the kernel's protocol.
const (
	notifyInvalInode = 2
	notifyInvalEntry = 3
	notifyStore      = 4
	notifyResend     = 7
	notifyIncEpoch   = 8
	notifyPrune      = 9
)

// notifyHeaderLen is the size of a notify's header: length, code, and no request number.
const notifyHeaderLen = 16

var byteOrder = binary.NativeEndian

// notify fills in the header at the start of msg, and sends msg and data. ENOENT means that the kernel does not know
// the inode or name.
func (d Device) notify(code uint32, msg, data []byte) (err error) {
	byteOrder.PutUint32(msg[0:], uint32(len(msg)+len(data)))
	byteOrder.PutUint32(msg[4:], code)
	for err = unix.EINTR; err == unix.EINTR; {
		if len(data) == 0 {
			_, err = unix.Write(int(d), msg)
		} else {
			_, err = unix.Writev(int(d), [][]byte{msg, data})
		}
	}
	return err
}

// InvalInode drops the attributes of an inode, and n bytes of its pages from off on; 0: all. With a negative offset it
// drops no pages, and does not wait.
func (d Device) InvalInode(ino uint64, off, n int64) error {
	var msg [notifyHeaderLen + 24]byte
	byteOrder.PutUint64(msg[16:], ino)
	byteOrder.PutUint64(msg[24:], uint64(off))
	byteOrder.PutUint64(msg[32:], uint64(n))
	return d.notify(notifyInvalInode, msg[:], nil)
}

// InvalEntry drops a name. It waits for the lock of dir. With expireOnly the kernel looks the name up again instead, so
// mounts there stay if the answer is the same inode. Before Linux 6.2 it ignores expireOnly.
func (d Device) InvalEntry(dir uint64, name string, expireOnly bool) error {
	msg := make([]byte, notifyHeaderLen+16+len(name)+1)
	byteOrder.PutUint64(msg[16:], dir)
	byteOrder.PutUint32(msg[24:], uint32(copy(msg[32:], name)))
	if expireOnly {
		byteOrder.PutUint32(msg[28:], 1)
	}
	return d.notify(notifyInvalEntry, msg, nil)
}

// Prune drops those names of an inode that no program uses. It locks no directory. If no name is left, the kernel
// forgets the inode with its pages.
func (d Device) Prune(ino uint64) error {
	var msg [notifyHeaderLen + 24]byte
	byteOrder.PutUint32(msg[16:], 1) // the number of inodes
	byteOrder.PutUint64(msg[32:], ino)
	return d.notify(notifyPrune, msg[:], nil)
}

// CanPrune reports whether the kernel has Prune (Linux 6.18). It tries that notify with no inodes, so INIT must have
// been answered.
func (d Device) CanPrune() bool {
	return d.notify(notifyPrune, make([]byte, notifyHeaderLen+16), nil) == nil
}

// Store puts bytes into the cached pages of a file.
func (d Device) Store(ino uint64, off int64, p []byte) error {
	var msg [notifyHeaderLen + 24]byte
	byteOrder.PutUint64(msg[16:], ino)
	byteOrder.PutUint64(msg[24:], uint64(off))
	byteOrder.PutUint32(msg[32:], uint32(len(p)))
	return d.notify(notifyStore, msg[:], p)
}

// Extend raises the kernel's size of a file to at least size, and changes no cached byte. It waits while the last page
// is locked.
//
// Only a Store of at least one byte sets a size, and that byte could replace one that a program has just written. But
// the kernel sets the size before it copies (fuse_notify_store). So Extend offers a byte that cannot be read.
func (d Device) Extend(ino uint64, size int64) error {
	last, err := unreadableByte()
	if err != nil || size == 0 {
		return err
	}
	if err := d.Store(ino, size-1, last); err != unix.EFAULT {
		return err
	}
	return nil
}

var unreadableByte = sync.OnceValues(func() ([]byte, error) {
	return unix.Mmap(-1, 0, 1, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
})

// Resend makes the kernel queue all unanswered requests again, and refuse the replies to the old ones (Linux 6.9).
func (d Device) Resend() error { return d.notify(notifyResend, make([]byte, notifyHeaderLen), nil) }
