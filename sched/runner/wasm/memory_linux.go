package wasm

import (
	"context"

	"github.com/tetratelabs/wazero/experimental"
	"golang.org/x/sys/unix"
)

// withMmapAllocator takes the memory of modules from the kernel. Then it grows in place, a module gets an answer if the
// process reaches its limit, and the memory is returned with the module.
func withMmapAllocator(ctx context.Context) context.Context {
	return experimental.WithMemoryAllocator(ctx, experimental.MemoryAllocatorFunc(func(_,
		limit uint64) experimental.LinearMemory {
		reserved, err := unix.Mmap(-1, 0, int(max(limit, 1)), unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)
		if err != nil {
			return &mmapMemory{}
		}
		return &mmapMemory{reserved: reserved}
	}))
}

type mmapMemory struct{ reserved []byte }

// Reallocate returns nil if there is no more memory.
func (m *mmapMemory) Reallocate(size uint64) []byte {
	if size > uint64(len(m.reserved)) || (size > 0 && unix.Mprotect(m.reserved[:size],
		unix.PROT_READ|unix.PROT_WRITE) != nil) {
		return nil
	}
	return m.reserved[:size:len(m.reserved)]
}

func (m *mmapMemory) Free() {
	if m.reserved != nil {
		unix.Munmap(m.reserved)
		m.reserved = nil
	}
}
