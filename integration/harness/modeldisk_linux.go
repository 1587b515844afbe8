package harness

import (
	"context"
	"fmt"
	"io"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// DiskModel describes a device that serves one request at a time, in the order of arrival, and has no cache.
type DiskModel struct {
	Seek  time.Duration // for each request that does not begin where the previous one ended
	Flush time.Duration
	Rate  int64 // bytes a second
}

// Models of common devices.
var (
	HardDisk = DiskModel{Seek: 8300 * time.Microsecond, Flush: 8300 * time.Microsecond, Rate: 150e6}
	SDCard   = DiskModel{Seek: 2 * time.Millisecond, Flush: 2 * time.Millisecond, Rate: 12e6}
	SSD      = DiskModel{Seek: 50 * time.Microsecond, Flush: time.Millisecond, Rate: 500e6}
)

// DiskStats counts the requests of a ModelDisk.
type DiskStats struct {
	Seeks, Flushes int64
	Read, Written  int64         // bytes
	Time           time.Duration // according to the model
}

// ModelDisk is a LoopDisk with ext4 that counts the work of a modelled device.
type ModelDisk struct {
	*LoopDisk
	model DiskModel

	mu      sync.Mutex // held during a request
	head    int64
	freeAt  time.Time // end of the last paced request
	paced   bool
	resetAt time.Time
	trace   io.Writer
	stats   DiskStats
}

// NewModelDisk creates and mounts a ModelDisk. It answers at once until Pace is called.
func NewModelDisk(t testing.TB, size int64, model DiskModel) *ModelDisk {
	t.Helper()
	d := &ModelDisk{model: model}
	d.LoopDisk = newServedDisk(t, size, 1<<20, func(i diskImage) fs.InodeEmbedder {
		return &modelImage{diskImage: i, disk: d}
	})
	t.Cleanup(func() { d.Pace(false) })
	return d
}

// Pace sets whether requests take as long as the model says.
func (d *ModelDisk) Pace(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.paced = on
}

// Reset returns the work so far, and counts anew. Unless trace is nil, it gets a line for each further request: seconds
// since Reset, kind, offset, bytes, milliseconds in the model, and "seek" or "-".
func (d *ModelDisk) Reset(trace io.Writer) (stats DiskStats) {
	d.mu.Lock()
	defer d.mu.Unlock()
	stats = d.stats
	d.stats = DiskStats{}
	d.trace = trace
	d.resetAt = time.Now()
	return stats
}

// Work returns the work since Reset.
func (d *ModelDisk) Work() DiskStats {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stats
}

// paceSlack is the lateness that the next request makes up for. Timers and FUSE would otherwise lower the rate.
const paceSlack = 2 * time.Millisecond

// serve accounts for a read, a write or a flush.
func (d *ModelDisk) serve(kind string, off, size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()

	cost := time.Duration(size) * time.Second / time.Duration(d.model.Rate)
	seek := "-"
	switch kind {
	case "read":
		d.stats.Read += size
	case "write":
		d.stats.Written += size
	case "flush":
		d.stats.Flushes++
		cost = d.model.Flush
		off = d.head
	}

	if off != d.head {
		d.stats.Seeks++
		cost += d.model.Seek
		seek = "seek"
	}
	d.head = off + size
	d.stats.Time += cost

	if d.trace != nil {
		fmt.Fprintf(d.trace, "%.3f %s %d %d %.2f %s\n", time.Since(d.resetAt).Seconds(), kind, off, size,
			cost.Seconds()*1000, seek)
	}

	if d.paced {
		if time.Since(d.freeAt) > paceSlack {
			d.freeAt = time.Now()
		}
		d.freeAt = d.freeAt.Add(cost)
		<-time.After(time.Until(d.freeAt))
	}
}

// modelImage is the image of a ModelDisk.
type modelImage struct {
	fs.Inode
	diskImage
	disk *ModelDisk
}

// Open bypasses the page cache, which would hide and reorder the requests of the loop device.
func (m *modelImage) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (m *modelImage) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	m.disk.serve("flush", 0, 0)
	return 0
}

func (m *modelImage) Read(_ context.Context, _ fs.FileHandle, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	m.disk.serve("read", off, int64(len(p)))
	n, err := m.file.ReadAt(p, off)
	return fuse.ReadResultData(p[:n]), fs.ToErrno(err)
}

func (m *modelImage) Write(_ context.Context, _ fs.FileHandle, p []byte, off int64) (uint32, syscall.Errno) {
	m.disk.serve("write", off, int64(len(p)))
	n, err := m.file.WriteAt(p, off)
	return uint32(n), fs.ToErrno(err)
}
