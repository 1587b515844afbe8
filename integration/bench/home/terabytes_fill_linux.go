package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"dfs/blockstore"
	"dfs/cluster/admin"
)

const (
	tinyFiles  = 12_500 // more than one answer of fsck lists
	sampleSize = 50     // files
)

func (a *archiveDrive) fillTiny(extents int) {
	count := max(16, extents/1000) // large files fill faster
	if isStepChosen("loss") {
		count = min(tinyFiles, extents/16)
	}
	a.fill(fileSet{"archive", count, extents / count * blockstore.Size}, blockstore.Size)
	a.reportNow("TB that have so many extents of full size", float64(extents)*fullExtent/1e12)
}

func (a *archiveDrive) fillFull(extents int) {
	a.full = true
	if *stripes {
		extents *= 2 // a peer holds half of each
	}
	c := a.fill(fileSet{"archive", extents * *diskCount, fullExtent}, fullExtent)
	a.reportExtrapolated("by the clock", c.seconds)
	a.reportExtrapolated("of disk time", c.disk.Time.Seconds())
}

// fillNames gives contents to one file in 200.
func (a *archiveDrive) fillNames(count int) {
	const perDir, writers = 1000, 2
	s := fileSet{"archive", max(1, count/200), 4096}

	a.measure("empty files", func() {
		var running sync.WaitGroup
		errs := make([]error, writers)
		for w := range writers {
			running.Go(func() {
				for i := 0; i*writers+w < count-s.count && errs[w] == nil; i++ {
					dir := filepath.Join(a.server.mount, fmt.Sprint("names", w), fmt.Sprint(i/perDir))
					if i%perDir == 0 {
						errs[w] = os.MkdirAll(dir, 0o755)
					}
					errs[w] = errors.Join(errs[w], touch(fmt.Sprint(dir, "/", i)))
				}
			})
		}
		running.Wait()
		a.check(errors.Join(errs...))
	})

	a.fill(s, fullExtent)
	var sizes admin.Sizes
	a.check(json.Unmarshal(a.command(a.desktop, 0, "du", "--json", a.desktop.mount), &sizes))
	a.require(sizes.Files == int64(count), "du counts all files")
}

// touch creates an empty file with the fewest requests. Unlike mknod, it needs no commit in a new directory.
func touch(path string) error {
	fd, err := unix.Open(path, unix.O_CREAT|unix.O_WRONLY|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}

// fill stores the files, and returns the cost without stripes and snapshots.
func (a *archiveDrive) fill(s fileSet, unit int) stepCost {
	a.files = s
	a.share = s.bytes()
	dir := filepath.Join(a.server.mount, s.dir)
	a.ctl(a.server, "layout", "set", a.server.mount, fmt.Sprint("unit=", unit))
	c := a.measure("written", func() { a.check(s.write(a.server.mount)) })
	c.disk.Time += a.measure("durable", func() { a.wait(a.server, "durable", dir) }).disk.Time
	if *stripes {
		a.share /= 2
		a.ctl(a.server, "layout", "set", dir, "ec=2+1")
		a.measure("stripes", func() { a.command(a.server, 0, "layout", "convert", "--wait", dir) })
	}
	if *history > 0 {
		a.measure("snapshots", a.takeSnapshots)
	}
	a.reportNow("extents", a.server.peer.Metric("dfs_extents"))
	return c
}

// takeSnapshots writes the first block of one file in 500 again after each snapshot, which then shares the others.
func (a *archiveDrive) takeSnapshots() {
	names := a.files.names()
	buf := bytes.Clone(noise[:blockstore.Size])
	for n := range *history {
		a.ctl(a.server, "snapshot", "create", a.server.mount, fmt.Sprint("day", n))
		for i := n % len(names); i < len(names); i += 500 {
			f, err := os.OpenFile(filepath.Join(a.server.mount, names[i]), os.O_WRONLY, 0)
			a.check(err)
			_, err = f.Write(a.files.content(buf, names[i], 0))
			a.check(errors.Join(err, f.Close()))
		}
	}
	a.wait(a.server, "durable", a.server.mount)
}

// readSample compares files from all over the archive on the server, beginning with the last one.
func (a *archiveDrive) readSample(count int) (err error) {
	names := a.files.names()
	for i := len(names) - 1; i >= 0 && err == nil; i -= max(1, len(names)/count) {
		err = a.files.readOne(a.server.mount, names[i])
	}
	return err
}
