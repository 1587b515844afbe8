package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/integration/harness"
)

var folderRows = []benchmark{
	{"old-hdd", "a laptop fills an old and a new folder on hard disks", nil, foldersOn(harness.HardDisk)},
	{"old-mixed", "the same with the data directories on SSDs, and all files on hard disks", nil, foldersOnBoth("1M")},
	{"old-room", "the same with room for files on the SSDs", nil, foldersOnBoth("2G")},
	{"old-ssd", "the same on SSDs alone", nil, foldersOn(harness.SSD)},
	{"old-syncs", "syncs in a row when cp puts a small file into an old folder", nil, syncsOfCopy},
}

func foldersOn(model harness.DiskModel) func(*trial) {
	return func(t *trial) {
		server, desktop := t.withDisk(model), t.withDisk(model)
		fillFolders(t, server, desktop, server.disk, desktop.disk)
	}
}

// foldersOnBoth gives each server an SSD with a capacity, and a hard disk of 32 GiB.
func foldersOnBoth(capacity string) func(*trial) {
	return func(t *trial) {
		help, err := exec.Command(filepath.Join(t.programs(), "dfsd"), "up", "--help").CombinedOutput()
		t.check(err)

		server, desktop := t.withDisk(harness.SSD), t.withDisk(harness.SSD)
		var disks []*harness.ModelDisk
		for _, m := range []*machine{server, desktop} {
			further := t.withDisk(harness.HardDisk).disk
			m.flags = []string{"--capacity", capacity, "--disk", further.Dir}
			if strings.Contains(string(help), "--ssd") { // a modelled disk is a loop device
				m.flags = append(m.flags, "--ssd", m.disk.Dir)
			}
			disks = append(disks, further, m.disk)
		}
		fillFolders(t, server, desktop, disks...)
	}
}

// fillFolders lets a laptop write small files into a folder that another machine has made, and into its own new one.
// It counts the work of the first disk.
func fillFolders(t *trial, server, desktop *machine, disks ...*harness.ModelDisk) {
	laptop := &machine{}
	d := t.startHome(server, desktop, laptop)
	d.storeOld(fileSet{dir: "old"})
	for _, disk := range disks {
		t.syncDisk(disk)
		disk.Pace(true)
	}
	sets := []fileSet{{"old", scaled(500), 175_000}, {"new", scaled(500), 175_000}}
	for _, s := range sets {
		time.Sleep(settleTime)
		work := t.countDiskWork(disks[0], func() {
			began := time.Now()
			t.check(s.write(laptop.mount))
			d.awaitDurable(laptop, s)
			t.headline(s.dir+" folder, seconds", time.Since(began).Seconds())
		})
		t.report(s.dir+" folder, ms of disk time for each file", work.Time.Seconds()*1000/float64(s.count))
		t.report(s.dir+" folder, flushes for each file", float64(work.Flushes)/float64(s.count))
	}
	d.verify(server, 2, sets...)
}

// syncsOfCopy makes each sync take so long that the time of a cp tells how many of them it has waited for.
func syncsOfCopy(t *trial) {
	const delay, copies = 100 * time.Millisecond, 21
	t.check(exec.Command("ip", "link", "set", "lo", "up").Run()) // of the trial's network namespace
	c := harness.Start(t, 3, harness.Options{ProgramsDir: t.programs()})
	writer, maker := c.Peer(1), c.Peer(2)
	t.check(os.Mkdir(maker.Path("old"), 0o755))
	for _, p := range c.Peers() {
		p.Terminate()
		p.UpDelayingSyncs(delay)
		p.WaitReady()
	}
	c.WaitHealthy()
	t.awaitIdle()

	local := t.TempDir()
	source := fileSet{"source", 1, 3000}
	t.check(source.write(local))
	file := filepath.Join(local, source.names()[0])

	var syncs []float64
	for i := range copies {
		began := time.Now()
		t.check(exec.Command("cp", file, writer.Path("old", strconv.Itoa(i))).Run())
		syncs = append(syncs, float64(time.Since(began))/float64(delay))
	}
	t.headline("fastest copy", slices.Min(syncs)) // other costs and background syncs only add time
	t.report("median", median(syncs))
	t.check(exec.Command("cmp", file, maker.Path("old", strconv.Itoa(copies-1))).Run())
}
