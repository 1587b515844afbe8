// Package disktest has disks for tests: one in memory that can lose power, one that fails on request, and a Driver
// that does both to the real files of a whole machine.
package disktest

import (
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// Sector is the unit that a loss of power leaves whole: each sector is old or new.
const Sector = 512

// Memory is a Disk in memory that models the end of a process, a loss of power and a failed sync, for tests and
// simulators. It is deterministic: the same calls and random numbers give the same result.
type Memory struct {
	mu         sync.Mutex
	visible    map[string]*inode // the names a process sees
	synced     map[string]*inode // the names that were synced
	locked     bool
	generation int // counts cuts: files opened before the last one are dead
}

var _ disk.Disk = (*Memory)(nil)

// NewMemory returns an empty disk.
func NewMemory() *Memory { return &Memory{visible: map[string]*inode{}, synced: map[string]*inode{}} }

// inode holds the bytes of a file. A sector that differs between cached and disk is dirty, or a failed sync lost it.
type inode struct {
	cached []byte // the bytes a process reads
	disk   []byte // the bytes that were written out
	dirty  map[int]bool
}

// Crash ends the process that uses the disk: open files are dead and the lock is free. With a nil rng the process was
// killed, and the system keeps all it was given. Otherwise the machine lost its power: every dirty sector, size and
// name is as it was synced or newer, as rng draws.
func (m *Memory) Crash(rng *rand.Rand) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.generation++
	m.locked = false
	if rng == nil {
		return
	}

	names := slices.Sorted(maps.Keys(m.visible))
	for _, n := range slices.Sorted(maps.Keys(m.synced)) {
		if m.visible[n] == nil {
			names = append(names, n)
		}
	}

	after := map[string]*inode{}
	for _, n := range names {
		i := m.visible[n]
		if i != m.synced[n] && rng.IntN(2) == 0 {
			i = m.synced[n]
		}
		if i != nil {
			after[n] = i.afterPowerLoss(rng)
		}
	}
	m.visible, m.synced = after, maps.Clone(after)
}

// afterPowerLoss returns the file as it is after a loss of power.
func (i *inode) afterPowerLoss(rng *rand.Rand) *inode {
	size := len(i.disk)
	if n := len(i.cached); n != size {
		low := min(size, n)
		size = low + rng.IntN(max(size, n)-low+1)
	}

	data := make([]byte, size)
	copy(data, i.disk)
	for _, s := range slices.Sorted(maps.Keys(i.dirty)) {
		at := s * Sector
		if end := min(at+Sector, size, len(i.cached)); at < end && rng.IntN(2) == 0 {
			copy(data[at:end], i.cached[at:end])
		}
	}
	return &inode{cached: data, disk: slices.Clone(data), dirty: map[int]bool{}}
}

// FlipBit inverts one bit of a file, on the disk too, to model rot.
func (m *Memory) FlipBit(name string, off int64, bit uint) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := m.visible[name]
	if i == nil {
		return
	}
	for _, b := range [][]byte{i.cached, i.disk} {
		if off < int64(len(b)) {
			b[off] ^= 1 << (bit % 8)
		}
	}
}

type memLock struct {
	m          *Memory
	generation int
}

// Lock implements Disk.
func (m *Memory) Lock() (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.locked {
		return nil, fault.New("lock directory", fault.Busy, "in use")
	}
	m.locked = true
	return memLock{m, m.generation}, nil
}

func (l memLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	if l.generation == l.m.generation {
		l.m.locked = false
	}
	return nil
}

// Names implements Disk.
func (m *Memory) Names() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.visible)), nil
}

// Open implements Disk.
func (m *Memory) Open(name string, create bool) (disk.File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := m.visible[name]
	if i == nil {
		if !create {
			return nil, os.ErrNotExist
		}
		i = &inode{dirty: map[int]bool{}}
		m.visible[name] = i
	}
	return &memFile{m, i, m.generation}, nil
}

// Remove implements Disk.
func (m *Memory) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.visible[name] == nil {
		return os.ErrNotExist
	}
	delete(m.visible, name)
	return nil
}

// Sync implements Disk.
func (m *Memory) Sync() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.synced = maps.Clone(m.visible)
	return nil
}

// memFile is an inode opened in one generation.
type memFile struct {
	m          *Memory
	inode      *inode
	generation int
}

// lock takes the disk's lock, unless the file is dead.
func (f *memFile) lock() error {
	f.m.mu.Lock()
	if f.generation != f.m.generation {
		f.m.mu.Unlock()
		return os.ErrClosed
	}
	return nil
}

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.lock(); err != nil {
		return 0, err
	}
	defer f.m.mu.Unlock()
	if off >= int64(len(f.inode.cached)) {
		return 0, io.EOF
	}
	n := copy(p, f.inode.cached[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) WriteAll(off int64, parts ...[]byte) error {
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	for _, p := range parts {
		f.inode.grow(off + int64(len(p)))
		copy(f.inode.cached[off:], p)
		f.inode.markDirty(off, off+int64(len(p)))
		off += int64(len(p))
	}
	return nil
}

// grow makes the file at least size bytes long. Older bytes that the disk still has there become dirty.
func (i *inode) grow(size int64) {
	oldSize := int64(len(i.cached))
	if oldSize >= size {
		return
	}
	i.cached = append(i.cached, make([]byte, size-oldSize)...)
	i.markDirty(oldSize, min(size, int64(len(i.disk))))
}

// markDirty marks the sectors of [from, to) as dirty.
func (i *inode) markDirty(from, to int64) {
	for s := from / Sector; s*Sector < to; s++ {
		i.dirty[int(s)] = true
	}
}

func (f *memFile) Truncate(size int64) error {
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	f.inode.grow(size)
	f.inode.cached = f.inode.cached[:size:size]
	return nil
}

func (f *memFile) Allocate(size int64) error {
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	f.inode.grow(size)
	return nil
}

func (f *memFile) Size() (int64, error) {
	if err := f.lock(); err != nil {
		return 0, err
	}
	defer f.m.mu.Unlock()
	return int64(len(f.inode.cached)), nil
}

func (f *memFile) Sync() error {
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	f.inode.sync()
	return nil
}

func (i *inode) sync() {
	switch size := len(i.cached); {
	case len(i.disk) > size:
		i.disk = i.disk[:size:size]
	case len(i.disk) < size:
		i.disk = append(i.disk, make([]byte, size-len(i.disk))...)
	}
	for s := range i.dirty {
		if at := s * Sector; at < len(i.cached) {
			copy(i.disk[at:min(at+Sector, len(i.disk))], i.cached[at:])
		}
	}
	clear(i.dirty)
}

// loseDirtySectors models a failed sync: the dirty sectors are not written, and no later sync will write them.
func (f *memFile) loseDirtySectors() {
	if f.lock() != nil {
		return
	}
	defer f.m.mu.Unlock()
	clear(f.inode.dirty)
}

func (f *memFile) Refresh() error {
	if err := f.lock(); err != nil {
		return err
	}
	defer f.m.mu.Unlock()
	f.inode.sync()
	f.inode.cached = slices.Clone(f.inode.disk)
	return nil
}

func (f *memFile) Close() error { return nil }
