package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// settleTime covers the syncs and commits that follow a write in the background.
const settleTime = 2 * time.Second

func (t *trial) withDisk(model harness.DiskModel) *machine {
	return &machine{disk: harness.NewModelDisk(t, 32<<30, model)}
}

func (t *trial) syncDisk(d *harness.ModelDisk) { t.syncDir(d.Dir) }

// syncDir syncs the file system of a directory.
func (t *trial) syncDir(dir string) {
	f, err := os.Open(dir)
	t.check(err)
	defer f.Close()
	t.check(unix.Syncfs(int(f.Fd())))
}

// countDiskWork returns what the disk did during work, and saves its requests.
func (t *trial) countDiskWork(d *harness.ModelDisk, work func()) harness.DiskStats {
	var trace bytes.Buffer
	d.Reset(&trace)
	work()
	done := d.Reset(nil)
	if *keep != "" {
		t.save("disk.trace", nameFiles(trace.String(), d.Dir))
	}
	return done
}

func streamOnDisk(t *trial) { diskTime(t, largeFile("film", 512), "GiB", 1<<30, false) }
func photosOnDisk(t *trial) { diskTime(t, photos("photos", 100), "photo", photoSize, false) }
func imageOnDisk(t *trial)  { diskTime(t, largeFile("image", 512), "GiB", 1<<30, true) }
func editsOnDisk(t *trial) {
	diskTime(t, fileSet{"letters", scaled(200), 64 << 10}, "file", 64<<10, true)
}

// diskTime counts the work of the writer's disk until all is synced. dfs has three peers on hard disks. MooseFS does
// not prefer the writer's disk, so it has two machines: then that disk gets all bytes, too.
func diskTime(t *trial, s fileSet, unit string, unitSize float64, overwrite bool) {
	writer := t.withDisk(harness.HardDisk)
	var d mountedDrive
	switch t.system {
	case "ext4":
		d.machines = []*machine{writer}
		writer.mount = writer.disk.Dir
	case "moosefs":
		d = t.start(writer, t.withDisk(harness.HardDisk))
	default:
		d = t.start(writer, t.withDisk(harness.HardDisk), t.withDisk(harness.HardDisk))
		d.mkdir(s)
		if overwrite {
			t.check(s.writeZeros(d.machines[1].mount))
			d.awaitDurable(writer, s)
		}
		time.Sleep(settleTime)
	}

	for _, m := range d.machines {
		t.syncDisk(m.disk)
		m.disk.Pace(true)
	}

	var took time.Duration
	work := t.countDiskWork(writer.disk, func() {
		began := time.Now()
		t.check(s.write(writer.mount))
		if writer.peer == nil {
			t.syncDisk(writer.disk)
		}
		d.awaitDurable(writer, s)
		took = time.Since(began)
		if writer.peer != nil {
			time.Sleep(settleTime)
			t.syncDisk(writer.disk)
		}
	})

	held := s.bytes()
	if writer.peer != nil {
		held = t.storedBytes(writer, s) // dfs may place both copies of an extent on the others
	}
	units := held / unitSize
	t.report("seconds of disk time for each "+unit, work.Time.Seconds()/units)
	t.report("seeks for each "+unit, float64(work.Seeks)/units)
	t.report("flushes for each "+unit, float64(work.Flushes)/units)
	t.report("bytes written for each byte", float64(work.Written)/held)
	t.report("share of the data on this disk", held/s.bytes())
	t.report("MB/s", s.bytes()/1e6/took.Seconds())

	if t.system == "ext4" {
		writer.disk.Pace(false)
		writer.disk.Replug(t)
		t.check(s.read(writer.mount))
		return
	}
	d.verify(d.machines[1], 2, s)
}

// renamesBesideStream measures on the first of two fast machines, while a third writes as much as its disk takes in
// four seconds.
func renamesBesideStream(model harness.DiskModel) func(*trial) {
	return func(t *trial) {
		fast := &machine{}
		slow := t.withDisk(model)
		d := t.start(fast, &machine{}, slow)
		s := largeFile("film", int(4*model.Rate>>20))
		name := func(i int) string { return filepath.Join(fast.mount, fmt.Sprint("letter", i)) }
		t.check(os.WriteFile(name(0), nil, 0o644))
		t.syncDisk(slow.disk)
		slow.disk.Pace(true)

		var took []float64
		var streamed time.Duration
		t.countDiskWork(slow.disk, func() {
			ctx, cancel := context.WithCancel(t.ctx)
			defer cancel()
			stored := make(chan error, 1)
			start := time.Now()
			go func() { stored <- s.writeAndSync(slow.mount) }()
			go func() { // an unused mount gives up its lease, as this one would during the final fsync
				for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
					_, _ = os.Stat(filepath.Join(slow.mount, rand.Text()))
				}
			}()

			for i := 0; i == 0 || len(stored) == 0; i++ {
				time.Sleep(100 * time.Millisecond)
				_, err := os.ReadDir(d.machines[1].mount) // prevents a delegation
				t.check(err)
				began := time.Now()
				t.check(os.Rename(name(i), name(i+1)))
				took = append(took, time.Since(began).Seconds()*1000)
			}
			t.check(<-stored)
			streamed = time.Since(start)
		})

		t.report("ms, median", median(took))
		t.report("ms, mean", mean(took))
		t.report("ms, longest", slices.Max(took))
		t.report("renames", float64(len(took)))
		t.report("MB/s of the stream", s.bytes()/1e6/streamed.Seconds())
		d.verify(fast, 2, s)
	}
}
