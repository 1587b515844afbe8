package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"dfs/integration/harness"
)

// ageImage takes snapshots of the image. After each it overwrites 1 % in random pages, and pauses. It returns the bytes
// that the image has then.
func (d mountedDrive) ageImage(m *machine, image fileSet, pause time.Duration) []byte {
	const page = 4096
	t := d.t
	path := filepath.Join(m.mount, image.names()[0])
	content, err := os.ReadFile(path)
	t.check(err)
	random := rand.New(rand.NewPCG(1, 1))
	for i := range *ages {
		t.ctl(m, "snapshot", "create", filepath.Dir(path), fmt.Sprint("hour", i))
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		t.check(err)
		for range (image.size/page + 99) / 100 {
			off := random.IntN(image.size/page) * page
			copy(content[off:off+page], noise[random.IntN(len(noise)-page):])
			_, err := f.WriteAt(content[off:off+page], int64(off))
			t.check(err)
		}
		t.check(errors.Join(f.Sync(), f.Close()))
		time.Sleep(pause)
	}
	d.awaitDurable(m, image)
	return content
}

// agedImage leaves time for defragmentation between the snapshots, as a schedule does.
func agedImage(t *trial) {
	pause := 4 * t.shortenWait("DFS_DEFRAG_AFTER", time.Minute, time.Second/2)
	server, desktop := t.withDisk(harness.HardDisk), t.withDisk(harness.HardDisk)
	d := t.startHome(server, desktop, &machine{})
	image := largeFile("image", 32)
	t.ctl(server, "scrub", "pause")
	t.check(image.writeAndSync(server.mount))
	d.awaitDurable(server, image)

	path := filepath.Join(server.mount, image.names()[0])
	cold := func(read func()) float64 {
		t.evict(path)
		for _, m := range []*machine{server, desktop} {
			t.syncDisk(m.disk)
			t.evict(m.peer.Data)
		}
		desktop.disk.Reset(nil)
		own := t.countDiskWork(server.disk, read)
		other := desktop.disk.Work()
		if got := own.Read + other.Read; got < int64(image.size)*9/10 {
			t.Fatalf("only %d bytes came from the disks", got)
		}
		return (own.Time + other.Time).Seconds()
	}

	time.Sleep(settleTime)
	fresh := cold(func() { t.check(image.read(server.mount)) })
	content := d.ageImage(server, image, pause)
	rewritten := func() float64 { return server.peer.Metric("dfs_defragmented_bytes_total") }
	t.await("the end of defragmentation", func() bool {
		before := rewritten()
		time.Sleep(3 * settleTime)
		return rewritten() == before
	})
	aged := cold(func() { t.expectContent(path, content) })
	t.headline(fmt.Sprintf("disk time to read it after %d, to a new one", *ages), aged/fresh)
	t.report("seconds of disk time, new", fresh)
	t.report("seconds of disk time, aged", aged)
	t.report("bytes defragmented for each byte", rewritten()/image.bytes())
}

// checkCosts measures before the image is defragmented.
func checkCosts(t *trial) {
	server, desktop := &machine{}, &machine{}
	d := t.startHome(server, desktop, &machine{})
	image := largeFile("image", 8)
	small := fileSet{"small", 256, 4000}
	t.ctl(server, "scrub", "pause")
	d.storeOld(small)
	t.ctl(server, "layout", "convert", "--wait", filepath.Join(server.mount, small.dir))
	if t.extents(server, small.names()[0])[0].ID != t.extents(server, small.names()[1])[0].ID {
		t.Fatal("the small files were not packed")
	}
	d.storeOld(image)
	d.ageImage(server, image, 0)

	read := func(command, name string, s fileSet) float64 {
		a, b := t.startMeter(server, bytesRead), t.startMeter(desktop, bytesRead)
		t.ctl(server, command, filepath.Join(server.mount, name))
		return (a() + b()) / (2 * s.bytes()) // both copies are checked
	}
	t.headline("bytes that `fsck` reads for each byte of the image", read("fsck", image.dir, image))
	t.headline("bytes that `where` reads for each byte of the image", read("where", image.names()[0], image))
	t.headline("bytes that `fsck` reads for each byte of the small files", read("fsck", small.dir, small))
}
