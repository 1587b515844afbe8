package ledger

import (
	"encoding/binary"
	"math/bits"

	"golang.org/x/sys/unix"
)

// recordsMax is 16 million, or one million with 32-bit addresses. Only the used records take memory.
const recordsMax = 1 << (16 + bits.UintSize/8)

// Create returns the descriptor of the memory for a new ledger.
func Create() (fd int, err error) {
	if fd, err = unix.MemfdCreate("dfs-ledger", unix.MFD_CLOEXEC); err != nil {
		return -1, err
	}
	if err := unix.Ftruncate(fd, int64(SizeFor(recordsMax))); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// FormatOf returns the present format of the ledger in that memory, or 0.
func FormatOf(fd int) int {
	var word [8]byte
	_, _ = unix.Pread(fd, word[:], 0)
	return int(binary.NativeEndian.Uint64(word[:]) &^ voidBit)
}

// Map maps that memory until unix.Munmap.
func Map(fd int) ([]byte, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return nil, err
	}
	return unix.Mmap(fd, 0, int(st.Size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}
