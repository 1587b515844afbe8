package disk

import "sync/atomic"

// MountID identifies one mount of a file system during one run of the machine's kernel. Unsynced bytes outlive the
// process that wrote them, in the kernel's page cache, but not the mount: some of them may be lost when the machine
// crashes, a disk is unplugged or a file system stops.
type MountID string

// UnknownMount means that the system cannot tell one mount from a later one. Every unclean stop then counts as a
// crash.
const UnknownMount MountID = ""

// SameAs reports whether this is certainly the same mount as earlier, so that nothing written since is lost.
func (m MountID) SameAs(earlier MountID) bool { return m != UnknownMount && m == earlier }

// MountPin proves that a mount has lasted, on kernels that reuse the ids of mounts. While a process keeps a directory
// open, the kernel keeps its mount, and gives the id to no other. So two daemons that get the same MountPin from their
// supervisor, and find their files on the mount with its id, use the same mount. The zero value proves nothing.
type MountPin struct {
	Mount uint64 // the kernel's id
	Dir   string `json:",omitempty"` // on other systems than Linux: see pinByLock
	Token string // random, and so different for each call of PinMount
}

var trustedPin atomic.Pointer[MountPin]

// TrustPin makes MountIDOf use p. The process that made p must outlive this one.
func TrustPin(p MountPin) { trustedPin.Store(&p) }
