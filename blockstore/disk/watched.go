package disk

import (
	"os"
	"sync/atomic"
	"time"
)

// WatchedDir is a Dir that helps to tell whether its disk still answers: it knows for how long calls have been waiting,
// and it can probe the disk.
type WatchedDir struct {
	Dir

	writes, syncs callTracker // apart, because writes to the page cache go on while a sync hangs
	reads         callTracker
	meter         progressMeter

	probe *os.File // nil before OpenProbe; its methods fail then
	named bool     // the probe keeps its name, because the system does not remove open files
}

var _ Disk = (*WatchedDir)(nil)

// Open implements Disk.
func (w *WatchedDir) Open(name string, create bool) (File, error) {
	w.writes.begin()
	defer w.writes.end()
	f, err := w.Dir.Open(name, create)
	if err != nil {
		return nil, err
	}
	return watchedFile{f.(file), w}, nil
}

// Remove implements Disk.
func (w *WatchedDir) Remove(name string) error {
	w.writes.begin()
	defer w.writes.end()
	return w.Dir.Remove(name)
}

// Sync implements Disk.
func (w *WatchedDir) Sync() error {
	w.syncs.begin()
	defer w.syncs.end()
	return w.Dir.Sync()
}

// WriteWait returns for how long writes or syncs have been in progress without one of them returning.
func (w *WatchedDir) WriteWait() time.Duration { return max(w.writes.waiting(), w.syncs.waiting()) }

// ReadWait is WriteWait for reads. Those that the page cache answers can hide one that hangs.
func (w *WatchedDir) ReadWait() time.Duration { return w.reads.waiting() }

type watchedFile struct {
	file
	w *WatchedDir
}

func (f watchedFile) WriteAll(off int64, parts ...[]byte) error {
	f.w.writes.begin()
	defer f.w.writes.end()
	return f.file.WriteAll(off, parts...)
}

func (f watchedFile) Truncate(size int64) error {
	f.w.writes.begin()
	defer f.w.writes.end()
	return f.file.Truncate(size)
}

func (f watchedFile) Allocate(size int64) error {
	f.w.writes.begin()
	defer f.w.writes.end()
	return f.file.Allocate(size)
}

func (f watchedFile) StartWriteback(off, n int64) {
	f.w.writes.begin()
	defer f.w.writes.end()
	f.file.StartWriteback(off, n)
}

func (f watchedFile) ReadAt(p []byte, off int64) (int, error) {
	f.w.reads.begin()
	defer f.w.reads.end()
	return f.file.ReadAt(p, off)
}

func (f watchedFile) Sync() error {
	f.w.syncs.begin()
	defer f.w.syncs.end()
	return f.file.Sync()
}

// origin is the zero of the times in callTracker. It makes them monotonic.
var origin = time.Now()

// callTracker counts system calls in progress.
type callTracker struct {
	running  atomic.Int32
	ended    atomic.Uint64
	progress atomic.Int64 // when the last call returned, or the first of the running ones began
}

func (c *callTracker) begin() {
	if c.running.Add(1) == 1 {
		c.progress.Store(int64(time.Since(origin)))
	}
}

func (c *callTracker) end() {
	c.progress.Store(int64(time.Since(origin)))
	c.ended.Add(1)
	c.running.Add(-1)
}

func (c *callTracker) waiting() time.Duration {
	if c.running.Load() == 0 {
		return 0
	}
	return time.Since(origin) - time.Duration(c.progress.Load())
}

// OpenProbe makes the file that Probe needs. The directory must exist. Where the system allows it, the file
// has no name. It holds no data.
func (w *WatchedDir) OpenProbe() (err error) {
	w.probe, err = os.OpenFile(w.path("probe"), os.O_RDWR|os.O_CREATE, 0o600)
	if err == nil {
		w.named = os.Remove(w.probe.Name()) != nil
	}
	return err
}

// CloseProbe removes the file of OpenProbe, if there is one.
func (w *WatchedDir) CloseProbe() {
	if w.probe == nil {
		return
	}
	w.probe.Close()
	if w.named {
		os.Remove(w.probe.Name())
	}
}

// Probe writes one sector and syncs it. That is the least that a working disk can be asked for.
func (w *WatchedDir) Probe() error {
	if _, err := w.probe.WriteAt(make([]byte, sector), 0); err != nil {
		return err
	}
	return fileCall(w.probe, OpSync, 0, 0).do(func() error { return syncProbe(w.probe) })
}
