package disktest

import (
	"crypto/rand"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"dfs/blockstore/disk"
	"dfs/net/fspath"
)

// Driver imitates the disks of one machine on real files. The files are the page cache. The driver remembers how to
// undo each change until that change is synced, so CopyCrashState can show at any moment what a power cut would leave.
// Nothing becomes durable by waiting. Changes that bypass package disk, such as those of badger, are durable at once.
type Driver struct {
	root  string
	hooks atomic.Pointer[[]*Hook]

	mu      sync.Mutex // held during each change, so that CopyCrashState sees it whole
	mountID disk.MountID
	files   map[inodeID]*dirtyFile
	names   []nameChange     // not synced, the oldest first
	free    map[string]int64 // by directory
}

var _ disk.Interceptor = (*Driver)(nil)

// Hook runs before each call, in the goroutine that makes the call. It may wait and use the driver. Its error becomes
// that of the call. The bytes of a failed sync stay readable until a Refresh, but are never written out.
type Hook func(disk.Syscall) error

// NewDriver returns a driver for the files below root. It needs disk.Attach, and MakeDurable at the end.
func NewDriver(root string) *Driver {
	d := &Driver{root: root, files: map[inodeID]*dirtyFile{}, free: map[string]int64{}}
	d.hooks.Store(new([]*Hook))
	d.Reboot()
	return d
}

// Root implements disk.Interceptor.
func (d *Driver) Root() string { return d.root }

// MountID implements disk.Interceptor.
func (d *Driver) MountID() disk.MountID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mountID
}

// Reboot changes the result of MountID.
func (d *Driver) Reboot() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mountID = disk.MountID(rand.Text())
}

// AddHook adds a hook.
func (d *Driver) AddHook(h Hook) (remove func()) {
	edit := func(change func([]*Hook) []*Hook) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.hooks.Store(new(change(slices.Clone(*d.hooks.Load()))))
	}
	edit(func(all []*Hook) []*Hook { return append(all, &h) })
	return func() {
		edit(func(all []*Hook) []*Hook { return slices.DeleteFunc(all, func(x *Hook) bool { return x == &h }) })
	}
}

// Fill lets other programs take all but freeBytes of the disk at dir. Files that outgrow the rest get ENOSPC.
func (d *Driver) Fill(dir string, freeBytes int64) (empty func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free[dir] = freeBytes
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.free, dir)
	}
}

// Free implements disk.Interceptor.
func (d *Driver) Free(path string) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	for dir, free := range d.free {
		if fspath.IsWithin(path, dir) {
			return free
		}
	}
	return math.MaxInt64
}

// takeSpace takes room for a file, or returns some if bytes is negative.
func (d *Driver) takeSpace(path string, bytes int64) error {
	for dir, free := range d.free {
		if fspath.IsWithin(path, dir) {
			if bytes > free {
				return syscall.ENOSPC
			}
			d.free[dir] -= bytes
		}
	}
	return nil
}

// MakeDurable makes all changes durable, and closes the files that the driver has kept open.
func (d *Driver) MakeDurable() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.files {
		f.Close()
	}
	clear(d.files)
	d.dropNamesFrom(0)
}

// Begin implements disk.Interceptor.
func (d *Driver) Begin(c disk.Syscall) (end func(error), err error) {
	for _, hook := range *d.hooks.Load() {
		if err := (*hook)(c); err != nil {
			if c.Op == disk.OpSync {
				d.failSync(c.File)
			}
			return nil, err
		}
	}

	d.mu.Lock()
	before := len(d.names)
	if err := d.record(c); err != nil {
		d.mu.Unlock()
		return nil, err
	}

	return func(err error) {
		defer d.mu.Unlock()
		if err != nil && len(d.names) > before {
			d.dropNamesFrom(before)
		}
	}, nil
}

// record notes a call that is about to be made. It passes over missing files, for which the call itself will fail.
func (d *Driver) record(c disk.Syscall) error {
	switch c.Op {
	case disk.OpOpen:
		f, err := os.Open(c.Path)
		if err != nil {
			d.recordNameChange(c.Path)
			return nil
		}
		defer f.Close()
		if c.Flags&os.O_TRUNC != 0 {
			return d.recordWrite(disk.Syscall{Op: disk.OpResize, Path: c.Path, File: f})
		}
	case disk.OpWrite, disk.OpResize:
		return d.recordWrite(c)
	case disk.OpSync:
		d.syncBytes(c.File)
	case disk.OpDropCache:
		return d.dropLostWrites(c.File)
	case disk.OpMkdir:
		d.recordNameChange(c.Path)
	case disk.OpRename:
		d.recordNameChange(c.Path, c.To)
	case disk.OpRemove:
		d.removeTree(c.Path)
	case disk.OpSyncDir:
		d.syncNames(c.Path)
	}
	return nil
}

func (d *Driver) removeTree(path string) {
	entries, _ := os.ReadDir(path)
	for _, e := range entries {
		d.removeTree(filepath.Join(path, e.Name()))
	}
	if info, err := os.Stat(path); err == nil {
		_ = d.takeSpace(path, -info.Size())
		d.recordNameChange(path)
	}
}

// inodeID is the number of an inode. The driver keeps such inodes open, so that their numbers are not used again.
type inodeID uint64

// idOf takes the results of a Stat. It returns 0 after an error.
func idOf(info os.FileInfo, err error) inodeID {
	if err != nil {
		return 0
	}
	return inodeID(info.Sys().(*syscall.Stat_t).Ino)
}

// pathOf returns a path that leads to an open file, even if it was renamed or removed.
func pathOf(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }
