package mount

import (
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// KernelCachedDirSet is the set of open directories that the kernel may list from its cache. Each element is an inode
// number, or 0. It needs no lock, so the guard can read it in the memory of a frozen daemon.
type KernelCachedDirSet [ListedDirsMax]atomic.Uint64

const (
	// ListedDirsMax is the size of a KernelCachedDirSet. Further open directories must not use the kernel's cache.
	ListedDirsMax = 1024
	probesMax     = 32 // limits the search for a free element
)

// Add adds a directory and returns its element, or nil if there is no room. Storing 0 in the element removes it.
func (s *KernelCachedDirSet) Add(ino uint64) *atomic.Uint64 { return addInode(s[:], ino, ino) }

// addInode stores ino in a free element at or soon after the index first.
func addInode(set []atomic.Uint64, first, ino uint64) *atomic.Uint64 {
	for i := range uint64(probesMax) {
		if e := &set[(first+i)%uint64(len(set))]; e.CompareAndSwap(0, ino) {
			return e
		}
	}
	return nil
}

// ExpireListings makes the kernel drop the attributes of the directories in dirs (FUSE_NOTIFY_INVAL_INODE). The kernel
// needs them at the start of each listing, so it asks the daemon first. No pages are dropped, so this does not wait.
func (d Device) ExpireListings(dirs *KernelCachedDirSet) error { return d.dropAttributes(dirs[:]) }

func (d Device) dropAttributes(set []atomic.Uint64) error {
	for i := range set {
		ino := set[i].Load()
		if ino == 0 {
			continue
		}
		if err := d.InvalInode(ino, -1, 0); err != nil && err != unix.ENOENT { // ENOENT: closed and evicted
			if d.HasEnded() {
				return ErrEnded
			}
			return err
		}
	}
	return nil
}
