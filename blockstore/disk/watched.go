package disk

import (
	"os"
	"sync/atomic"
	"time"
)

// HangDetectingDir is a Dir that helps to tell whether its disk still answers: it knows for how long calls have been
// waiting, and it can probe the disk.
type HangDetectingDir struct {
	Dir

	writes, syncs pendingSyscallTracker // apart, because writes to the page cache go on while a sync hangs
	reads         pendingSyscallTracker
	meter         deviceActivityMeter

	probe        *os.File // nil before OpenProbe; its methods fail then
	probeHasName bool     // the probe keeps its name, because the system does not remove open files
}

var _ Disk = (*HangDetectingDir)(nil)

// Open implements Disk.
func (d *HangDetectingDir) Open(name string, create bool) (File, error) {
	d.writes.begin()
	defer d.writes.end()
	f, err := d.Dir.Open(name, create)
	if err != nil {
		return nil, err
	}
	return hangDetectingFile{f.(file), d}, nil
}

// Remove implements Disk.
func (d *HangDetectingDir) Remove(name string) error {
	d.writes.begin()
	defer d.writes.end()
	return d.Dir.Remove(name)
}

// Sync implements Disk.
func (d *HangDetectingDir) Sync() error {
	d.syncs.begin()
	defer d.syncs.end()
	return d.Dir.Sync()
}

// WriteWait returns for how long writes or syncs have been in progress without one of them returning.
func (d *HangDetectingDir) WriteWait() time.Duration {
	return max(d.writes.stalledFor(), d.syncs.stalledFor())
}

// ReadWait is WriteWait for reads. Those that the page cache answers can hide one that hangs.
func (d *HangDetectingDir) ReadWait() time.Duration { return d.reads.stalledFor() }

type hangDetectingFile struct {
	file
	dir *HangDetectingDir
}

func (f hangDetectingFile) WriteAll(off int64, parts ...[]byte) error {
	f.dir.writes.begin()
	defer f.dir.writes.end()
	return f.file.WriteAll(off, parts...)
}

func (f hangDetectingFile) Truncate(size int64) error {
	f.dir.writes.begin()
	defer f.dir.writes.end()
	return f.file.Truncate(size)
}

func (f hangDetectingFile) Allocate(size int64) error {
	f.dir.writes.begin()
	defer f.dir.writes.end()
	return f.file.Allocate(size)
}

func (f hangDetectingFile) StartWriteback(off, n int64) {
	f.dir.writes.begin()
	defer f.dir.writes.end()
	f.file.StartWriteback(off, n)
}

func (f hangDetectingFile) ReadAt(p []byte, off int64) (int, error) {
	f.dir.reads.begin()
	defer f.dir.reads.end()
	return f.file.ReadAt(p, off)
}

func (f hangDetectingFile) Sync() error {
	f.dir.syncs.begin()
	defer f.dir.syncs.end()
	return f.file.Sync()
}

// trackerEpoch is the zero of the times in pendingSyscallTracker. It makes them monotonic.
var trackerEpoch = time.Now()

// pendingSyscallTracker counts system calls in progress.
type pendingSyscallTracker struct {
	running        atomic.Int32
	completed      atomic.Uint64
	lastProgressAt atomic.Int64 // when the last call returned, or the first of the running ones began
}

func (t *pendingSyscallTracker) begin() {
	if t.running.Add(1) == 1 {
		t.lastProgressAt.Store(int64(time.Since(trackerEpoch)))
	}
}

func (t *pendingSyscallTracker) end() {
	t.lastProgressAt.Store(int64(time.Since(trackerEpoch)))
	t.completed.Add(1)
	t.running.Add(-1)
}

func (t *pendingSyscallTracker) stalledFor() time.Duration {
	if t.running.Load() == 0 {
		return 0
	}
	return time.Since(trackerEpoch) - time.Duration(t.lastProgressAt.Load())
}

// OpenProbe makes the file that Probe needs. The directory must exist. Where the system allows it, the file
// has no name. It holds no data.
func (d *HangDetectingDir) OpenProbe() (err error) {
	d.probe, err = os.OpenFile(d.path("probe"), os.O_RDWR|os.O_CREATE, 0o600)
	if err == nil {
		d.probeHasName = os.Remove(d.probe.Name()) != nil
	}
	return err
}

// CloseProbe removes the file of OpenProbe, if there is one.
func (d *HangDetectingDir) CloseProbe() {
	if d.probe == nil {
		return
	}
	d.probe.Close()
	if d.probeHasName {
		os.Remove(d.probe.Name())
	}
}

// Probe writes one sector and syncs it. That is the least that a working disk can be asked for.
func (d *HangDetectingDir) Probe() error {
	if _, err := d.probe.WriteAt(make([]byte, sector), 0); err != nil {
		return err
	}
	return fileCall(d.probe, OpSync, 0, 0).do(func() error { return syncProbe(d.probe) })
}
