package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/level"
	"dfs/integration/harness"
)

const (
	restTime   = 70 * time.Second // without writes, before a power cut
	sweepFirst = time.Minute      // after its start, a daemon sweeps
	extentSize = 256 << 10        // small, so that many extents share the fixed costs of a start or a pass
)

// startFilled returns a single peer with the files on its hard disk. The disk only counts, and the scrub is paused.
func (t *trial) startFilled(s fileSet, layout string) (mountedDrive, *machine) {
	m := t.withDisk(harness.HardDisk)
	d := t.start(m)
	t.ctl(m, "scrub", "pause")
	if layout != "" {
		t.ctl(m, "layout", "set", m.mount, layout)
	}
	t.check(s.write(m.mount))
	d.awaitDurable(m, s)
	return d, m
}

// manyExtents is startFilled with 4,800 extents.
func (t *trial) manyExtents() (d mountedDrive, m *machine, s fileSet, extents float64) {
	s = fileSet{"photos", scaled(300), 16 * extentSize}
	d, m = t.startFilled(s, fmt.Sprint("unit=", extentSize))
	return d, m, s, float64(harness.CheckCopies(t, m.peer, s.dir, 1))
}

// stop ends the peer, and empties the page cache of its disk.
func (t *trial) stop(m *machine) {
	m.peer.Terminate()
	m.disk.Replug(t)
}

// awaitQuiet waits until the disk is no longer read.
func (t *trial) awaitQuiet(d *harness.ModelDisk) {
	t.await("a quiet disk", func() bool {
		before := d.Work().Read
		time.Sleep(settleTime)
		return d.Work().Read == before
	})
}

// restart includes the check of the replicas that follows a start.
func (t *trial) restart(m *machine) {
	m.peer.Restart()
	t.awaitQuiet(m.disk)
}

func (t *trial) reportSeeks(work harness.DiskStats, extents float64) {
	t.report("seeks for each extent", float64(work.Seeks)/extents)
	t.report("seeks", float64(work.Seeks))
	t.report("MiB read", float64(work.Read)/(1<<20))
	t.report("seconds of disk time", work.Time.Seconds())
}

// sweep waits for the first pass after a start, because no command begins one.
func sweep(t *trial) {
	d, m, s, extents := t.manyExtents()
	t.stop(m)

	progress := filepath.Join(m.peer.Data, "sweep.json")
	t.check(os.RemoveAll(progress))
	t.check(os.Setenv("DFS_UPKEEP_HOURS", "0-24")) // older versions would refuse the flag
	earliest := time.Now().Add(sweepFirst)
	t.restart(m)
	latest := time.Now().Add(sweepFirst)
	recorded := m.peer.Status().Cluster.FormatLevel >= level.Homes // older versions do not record the end of a pass

	t.evict(m.peer.Data)
	time.Sleep(time.Until(earliest))
	t.reportSeeks(t.countDiskWork(m.disk, func() {
		t.await("the sweep", func() bool {
			if !recorded {
				return time.Now().After(latest)
			}
			var pass struct{ Ended time.Time }
			text, _ := os.ReadFile(progress)
			return json.Unmarshal(text, &pass) == nil && pass.Ended.After(earliest)
		})
		t.awaitQuiet(m.disk)
	}), extents)
	d.verify(m, 1, s)
}

// evict drops the files below dir from the page cache, because a start may have read them.
func (t *trial) evict(dir string) {
	t.check(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil
		}
		f, err := os.Open(path)
		if err != nil {
			return nil // removed meanwhile
		}
		defer f.Close()
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}))
}

func startAfterCut(t *trial) {
	d, m, s, extents := t.manyExtents()
	time.Sleep(restTime)
	m.peer.Kill()
	m.disk.CutPower(t)
	m.disk.Replug(t)
	t.reportSeeks(t.countDiskWork(m.disk, func() { t.restart(m) }), extents)
	d.verify(m, 1, s)
	t.stop(m)
	m.disk.Reset(nil)
	t.restart(m)
	t.report("seeks of a start after a clean stop", float64(m.disk.Work().Seeks))
}

func scrub(t *trial) {
	s := photos("photos", 100)
	d, m := t.startFilled(s, "")
	t.stop(m)
	t.restart(m)
	t.evict(m.peer.Data)
	m.disk.Pace(true)
	var took time.Duration
	work := t.countDiskWork(m.disk, func() {
		began := time.Now()
		t.ctl(m, "scrub", "start", "--wait")
		took = time.Since(began)
	})
	if float64(work.Read) < s.bytes() {
		t.Fatalf("the scrub has read only %d of %.0f bytes from the disk", work.Read, s.bytes())
	}
	t.report("bytes read for each byte", float64(work.Read)/s.bytes())
	t.report("seeks for each photo", float64(work.Seeks)/float64(s.count))
	t.report("MiB/s", s.bytes()/(1<<20)/took.Seconds())
	d.verify(m, 1, s)
}
