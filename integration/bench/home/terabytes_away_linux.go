package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
)

const degraded = 6 // exit code

// unplug stops a peer, and takes its hard disks away.
func (a *archiveDrive) unplug(m *machine) {
	m.peer.Terminate()
	for _, d := range a.disks[m] {
		d.Unplug(a)
	}
}

// runWithoutDisks lets the server run without its disks, until the drive has done all that it does about that.
func (a *archiveDrive) runWithoutDisks() {
	a.unplug(a.server)
	a.up(a.server, "--repair-after", grace.String())
	a.measure("the absence", func() {
		time.Sleep(grace + settleTime)
		a.pollUntil("the end of the survey", func() bool {
			r := a.status().Repair
			return !r.Uncounted && (r.ExtentsBelowTarget > 0 || *stripes)
		})
		a.settle(time.Minute)
	})
	a.reportNow("extents below their copies then", float64(a.status().Repair.ExtentsBelowTarget))
	a.require(a.status().Cluster.Health != "healthy", "status tells of the absent disk")
}

func (a *archiveDrive) plugIn() {
	for _, d := range a.disks[a.server] {
		d.Plug(a)
	}
	a.awaitDisks()
}

// awaitDisks waits until the server uses all its hard disks.
func (a *archiveDrive) awaitDisks() {
	a.pollUntil("disks in use", func() bool {
		list, err := a.server.peer.Admin.Disks(a.ctx, true)
		return err == nil && len(list.Peers[0].Disks) > 1 &&
			!slices.ContainsFunc(list.Peers[0].Disks, func(d admin.Disk) bool { return d.State != admin.DiskOK })
	})
}

// onlyUnverified matches the reason of a drive that lacks only the scrub, which has a step of its own.
var onlyUnverified = regexp.MustCompile(`^the scrub of \S+ has yet to verify a returned disk[^;]*$`)

func (a *archiveDrive) awaitHealth() bool {
	return a.pollUntil("a healthy drive", func() bool {
		st := a.status()
		return (st.Cluster.Health == "healthy" || onlyUnverified.MatchString(st.Cluster.Reason)) &&
			!st.Repair.Uncounted && st.Repair.ExtentsBelowTarget == 0
	})
}

// diskReturns has only 1 MiB for replacements meanwhile.
func (a *archiveDrive) diskReturns() {
	a.runWithoutDisks()
	c := a.measure("until all copies count and the peers are idle", func() {
		a.plugIn()
		if a.awaitHealth() {
			a.settle(time.Minute)
		}
	})
	a.reportNow("% of its bytes received, with metadata", 100*c.received/a.share)
	a.reportNow("% of its bytes written again", 100*float64(c.disk.Written)/a.share)
	a.reportNow("% of its bytes read", 100*float64(c.disk.Read)/a.share)
	a.check(a.readSample(sampleSize))
}

func (a *archiveDrive) diskReturnsAlone() {
	a.runWithoutDisks()
	a.desktop.peer.Terminate()
	a.pollUntil("unreadable data in status", func() bool { return a.status().Repair.UnreadableBytes > 0 })
	var readable bool
	c := a.measure("until readable", func() {
		a.plugIn()
		readable = a.pollUntil("readable files", func() bool {
			return a.status().Repair.UnreadableBytes == 0 && a.readSample(1) == nil
		})
	})
	a.reportNow("% of its bytes read", 100*float64(c.disk.Read)/a.share)
	if readable {
		a.check(a.readSample(sampleSize))
	}
	a.up(a.desktop)
	a.measure("until all copies count, with the desktop", func() { a.awaitHealth() })
}

// swapDisks gives up the hard disks of the machines. Before that it adds empty ones, and calls between.
func (a *archiveDrive) swapDisks(between func(), machines ...*machine) {
	old := map[string]*machine{}
	for _, m := range machines {
		for _, d := range a.disks[m] {
			old[d.Dir] = m
		}
		a.unplug(m)
	}
	for _, m := range machines {
		m.peer.Up("--repair-after", "1h")
	}
	for _, m := range machines {
		a.wait(m, "ready")
		for _, d := range a.newDisks(m) {
			a.ctl(m, "disk", "add", d.Dir+offered)
		}
	}
	between()
	for dir, m := range old {
		a.command(m, 0, "disk", "remove", "--force-lost", dir)
		a.check(unix.Mount("tmpfs", dir, "tmpfs", 0, "")) // the disk's cleanup expects a mount
	}
}

// replaceDisk takes the rate between the first tenth and the last one, because the waits at both ends do not grow.
func (a *archiveDrive) replaceDisk() {
	a.swapDisks(func() {}, a.server)
	var rate float64
	c := a.measure("until healthy", func() {
		written := func() float64 { return float64(a.diskWork().Written) }
		empty := written()
		a.pollUntil("the first copies", func() bool { return written() > empty+a.share/10 })
		began := time.Now()
		first := written()
		a.pollUntil("most copies", func() bool { return written() > a.share*9/10 })
		rate = (written() - first) / time.Since(began).Seconds()
		a.awaitHealth()
	})
	if rate > 0 {
		a.reportExtrapolated("by the clock", a.share/rate)
		a.reportExtrapolated("of disk time", c.disk.Time.Seconds()*a.share/float64(c.disk.Written))
	}
	a.desktop.peer.Terminate()
	a.check(a.files.read(a.server.mount))
}

// largeLoss loses all files with the disks of two machines. Then a photo on the server's new disk rots.
func (a *archiveDrive) largeLoss() {
	photo := fileSet{"photo", 1, photoSize}
	a.ctl(a.server, "layout", "set", a.server.mount, fmt.Sprintf("unit=%d,copies=%d", fullExtent, len(a.machines)))

	var segment string
	a.swapDisks(func() {
		a.pollUntil("room on the new disks", func() bool {
			return !slices.ContainsFunc(a.status().Peers, func(p admin.PeerStatus) bool {
				return p.CapacityBytes < photoSize
			})
		})
		a.check(photo.writeAndSync(a.server.mount))
		a.pollUntil("the photo's copies", func() bool {
			return a.lackingExtents(a.server, photo.names()[0], len(a.machines)) == 0
		})
		segment = a.largestFile(segmentsOn(a.disks[a.server]...))
	}, a.server, a.desktop)

	a.countLoss()
	healed := a.status().Repair.Here.Healed
	a.flipBit(segment, 0.5)
	a.measure("a rotten photo is healed", func() {
		a.require(a.fsck(0, filepath.Join(a.server.mount, photo.dir)).Bad > 0, "fsck finds the rot")
		a.pollUntil("a healed photo", func() bool {
			return a.status().Repair.Here.Healed > healed &&
				a.lackingExtents(a.server, photo.names()[0], len(a.machines)) == 0
		})
	})

	a.desktop.peer.Terminate()
	a.evict(filepath.Join(a.server.mount, photo.dir))
	a.require(photo.read(a.server.mount) == nil, "the photo can be read without the desktop")
}

func (a *archiveDrive) countLoss() {
	least := a.files.bytes()
	list, err := a.server.peer.Admin.Disks(a.ctx, false)
	a.check(err)
	for _, p := range list.Peers {
		for _, d := range p.Disks {
			if d.Data { // it may have got up to 1 MiB of copies
				least -= float64(d.StoredBytes)
			}
		}
	}
	if *stripes {
		least /= 8 // the third peer has a part of the data
	}

	a.measure("status counts it", func() {
		a.pollUntil("the total in status", func() bool {
			r := a.status().Repair
			return !r.Uncounted && float64(r.UnreadableBytes) >= 0.9999*least // a Bloom filter hides a few at first
		})
	})

	var found admin.Fsck
	args := []string{"--quick"}
	if help, _ := a.server.peer.Ctl("fsck", "--help"); strings.Contains(help, "--all") {
		args = append(args, "--all")
	}
	a.measure("fsck lists it", func() { found = a.fsck(degraded, args...) })

	listed := map[string]bool{}
	lost := int64(0)
	for _, f := range found.Damaged {
		if strings.HasPrefix(strings.TrimPrefix(f.Path, a.server.mount), "/"+a.files.dir+"/") {
			listed[f.Path] = true
			for _, r := range f.Ranges {
				lost += r.Bytes
			}
		}
	}

	var counted int64
	a.measure("status is exact", func() {
		a.pollUntil("the same total in status and fsck", func() bool {
			counted = a.status().Repair.UnreadableBytes
			return counted == lost || *stripes || *history > 0
		})
	})

	a.reportNow("% of the files' bytes that status calls unreadable", 100*float64(counted)/a.files.bytes())
	a.reportNow("% of the files that fsck lists", 100*float64(len(listed))/float64(a.files.count))
	a.require(!found.More && float64(len(listed)*a.files.size) >= least, "fsck lists every file")
}

func (a *archiveDrive) fsck(code int, args ...string) (found admin.Fsck) {
	out := a.command(a.server, code, append([]string{"fsck", "--json"}, args...)...)
	a.require(json.Unmarshal(out, &found) == nil, "fsck prints its result")
	return found
}
