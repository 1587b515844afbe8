package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/cluster/admin"
)

func (a *archiveDrive) waitDurable() {
	a.measure("the whole drive", func() { a.wait(a.server, "durable", a.server.mount) })
	a.measure("the same on the desktop", func() { a.wait(a.desktop, "durable", a.desktop.mount) })
}

// dropDiskCaches empties the page cache of the hard disks.
func (a *archiveDrive) dropDiskCaches() {
	for _, m := range a.machines {
		for _, d := range a.disks[m] {
			a.syncDisk(d)
			a.evict(d.Dir)
		}
	}
}

func (a *archiveDrive) fullCheck() {
	a.dropDiskCaches()
	var found admin.Fsck
	c := a.measure("the whole drive", func() { found = a.fsck(0) })
	read := float64(c.disk.Read) / a.share // of stripes, fsck needs no parity
	a.reportNow("% of its bytes read", 100*read)
	a.require(float64(found.Bytes) >= a.files.bytes() && (read > 0.99 || *stripes), "fsck reads everything")
	a.reportNow("% of the time in which a disk works", 100*c.disk.Time.Seconds()/float64(*diskCount)/c.seconds)
	a.reportExtrapolated("by the clock", c.seconds)
}

// rottenIndex extrapolates only the reads of finished segments. A disk of any size has one that is not finished.
func (a *archiveDrive) rottenIndex() {
	disk := a.disks[a.server][0]
	list, err := a.server.peer.Admin.Disks(a.ctx, true)
	a.check(err)
	own := list.Peers[0].Disks
	id := own[slices.IndexFunc(own, func(d admin.Disk) bool { return d.Path == disk.Dir })].ID

	a.server.peer.Terminate()
	var tables []string
	index := filepath.Join(a.server.peer.Data, "disks", id, "index")
	a.check(filepath.WalkDir(index, func(path string, _ os.DirEntry, err error) error {
		if filepath.Ext(path) == ".sst" {
			tables = append(tables, path)
		}
		return err
	}))
	a.flipBit(a.largestFile(tables), 0.3)
	disk.Replug(a)

	rebuilt := a.server.peer.CountInLog("rebuil")
	var trace bytes.Buffer
	disk.Reset(&trace)
	c := a.measure("until the disk serves", func() {
		a.up(a.server, "--repair-after", "10m")
		a.awaitDisks()
	})
	disk.Reset(nil)

	a.require(a.server.peer.CountInLog("rebuil") > rebuilt, "the start finds the rot")
	if segments := segmentsOn(disk); a.full && len(segments) > 1 {
		seconds, size := a.diskTimeFor(nameFiles(trace.String(), disk.Dir), segments[:len(segments)-1])
		a.reportNow("ms of disk time for each finished GiB", 1000*seconds/size*(1<<30))
		a.reportNow("E: minutes for 8 TB, without the processor", (c.seconds+seconds*largeDisk/size)/60)
	} else if a.full {
		a.Logf("index: no segment is finished; choose a larger size to extrapolate")
	}

	a.awaitHealth()
	a.check(a.readSample(sampleSize))
}

// diskTimeFor returns the disk time of the requests for some files in a trace with names, and the size of these files.
func (a *archiveDrive) diskTimeFor(trace []byte, paths []string) (seconds, size float64) {
	for _, path := range paths {
		info, err := os.Stat(path)
		a.check(err)
		size += float64(info.Size())
		for line := range strings.Lines(string(trace)) {
			if strings.Contains(line, strings.TrimSuffix(info.Name(), "seg")) {
				ms, err := strconv.ParseFloat(strings.Fields(line)[4], 64)
				a.check(err)
				seconds += ms / 1000
			}
		}
	}
	return seconds, size
}

// readsInScrub lets the server resume a nightly pass over 8 TB, which sets its pace.
func (a *archiveDrive) readsInScrub() {
	scrub := func() admin.ScrubPeer {
		var all admin.Scrub
		a.server.peer.CtlJSON(&all, "scrub", "status")
		return all.Peers[0]
	}
	browse := func() (ms []float64) {
		names := a.files.names()
		for i, name := range names[len(names)-min(20, len(names)/10):] {
			time.Sleep(time.Duration(200+i*13) * time.Millisecond) // out of step with the scrub
			began := time.Now()
			a.check(a.files.readOne(a.server.mount, name))
			ms = append(ms, time.Since(began).Seconds()*1000)
		}
		return ms
	}

	if !*stripes {
		a.desktop.peer.Terminate() // it would answer the slow reads
	}
	var alone, beside []float64
	a.evict(filepath.Join(a.server.mount, a.files.dir))
	a.dropDiskCaches()
	a.measure("photos alone", func() { alone = browse() })

	a.server.peer.Terminate()
	a.dropDiskCaches()
	now := time.Now()
	state := fmt.Appendf(nil, `{"running":true,"began":%q,"total":%.0f}`, now.Format(time.RFC3339), largeDisk)
	a.check(os.WriteFile(filepath.Join(a.server.peer.Data, "scrub.json"), state, 0o600))
	a.up(a.server, "--upkeep-hours", fmt.Sprint(now.Hour(), "-", (now.Hour()+2)%24+1))
	a.pollUntil("the scrub", func() bool { return scrub().Looked > 0 })

	first := scrub()
	c := a.measure("photos beside it", func() { beside = browse() })
	then := scrub()
	a.reportNow("ms for a photo alone", mean(alone))
	a.reportNow("a photo beside it, to one alone", mean(beside)/mean(alone))
	a.reportNow("the same for the medians", median(beside)/median(alone))
	a.reportNow("MB/s that it plans", float64(first.Rate)/1e6)
	a.reportNow("MB/s beside the photos", float64(then.Looked-first.Looked)/1e6/c.seconds)

	var last admin.ScrubPeer
	c = a.measure("the rest of the pass", func() {
		a.pollUntil("the end of the pass", func() bool { last = scrub(); return last.Passes > 0 })
	})
	a.require(float64(last.Looked) >= a.share && last.Found == 0, "the scrub verifies everything")
	if a.require(then.Passes == 0 && c.disk.Read > 0, "the pass outlasts the photos; choose a larger size") {
		a.reportNow("E: nights of three hours for 8 TB", c.seconds*largeDisk/float64(c.disk.Read)/3/3600)
		a.reportExtrapolated("of disk time", c.disk.Time.Seconds()*a.share/float64(c.disk.Read))
	}

	if !*stripes {
		a.up(a.desktop)
	}
	a.awaitHealth()
}
