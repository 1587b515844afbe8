package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/blockstore/disks"
	"dfs/cluster/admin"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// A peer awaits a missing disk, and the other peer names it. The disk cannot be given up while it has the last copies
// within reach. Once it is given up, the peer gets its copies again.
func TestMissingDiskIsReportedAndRepaired(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		diskDir := t.TempDir()
		ctx := t.Context()
		withDisk := func(c *Config) {
			c.Disks = []disks.DiskSpec{{Path: diskDir, Limit: 1 << 29}}
			c.Grace.Vanished = time.Hour
			c.Capacity = 1 << 28
		}
		a := startPeer(t, filepath.Join(dir, "a"), withDisk)

		var names []string
		isDiskUsed := func() bool { info, _ := a.upkeep.Blocks.Find(diskDir); return info.Stored > 0 }
		for !isDiskUsed() || len(names) < 4 {
			names = append(names, fmt.Sprint("f", len(names)))
			a.writeFile(names[len(names)-1], testBlocks(2))
		}

		holdsAll := func() bool {
			for _, name := range names {
				if !a.storesFile("/"+name, testBlocks(2)) {
					return false
				}
			}
			return true
		}
		statusOf := func(peer *testPeer) admin.Status {
			s, err := peer.Status(ctx)
			must(t, err)
			return s
		}

		a.waitUntil("all is on disk", a.isDurable)
		storeDir, unmountedDir := filepath.Join(diskDir, disks.Folder), filepath.Join(dir, "away")
		must(t, os.Rename(storeDir, unmountedDir))
		a.waitUntil("it misses the only copies", func() bool { return statusOf(a).Repair.UnreadableBytes > 0 })
		if _, err := a.RemoveDisk(ctx, admin.DiskAsk{Path: diskDir}); !errors.Is(err, fault.Refused) {
			t.Fatalf("giving up the only copies: %v", err)
		}

		must(t, os.Rename(unmountedDir, storeDir))
		a.waitUntil("it has them again", func() bool {
			return holdsAll() && statusOf(a).Cluster.Health == admin.Healthy
		})

		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		b.waitUntil("it has second copies", func() bool {
			return statusOf(b).Cluster.Health == admin.Healthy && b.isDurable()
		})

		must(t, os.Rename(storeDir, unmountedDir))
		b.waitUntil("it knows of the disk", func() bool {
			return strings.Contains(statusOf(b).Cluster.Reason, "a: disk ") && !a.upkeep.MissingDetector.IsScanning()
		})
		if a.isDurable() && !holdsAll() { // the scrub may have found and healed them
			t.Error("files with a copy on the missing disk count as durable")
		}

		listing, err := b.Disks(ctx, false)
		must(t, err)
		if info := listing.Peers[0].Disks; len(info) != 2 || info[1].State != admin.DiskMissing ||
			info[1].RepairAt.IsZero() {
			t.Errorf("%+v", listing)
		}

		_, err = a.RemoveDisk(ctx, admin.DiskAsk{Path: diskDir})
		must(t, err)
		a.waitUntil("it has all copies again",
			func() bool { return holdsAll() && statusOf(b).Cluster.Health == admin.Healthy })
	})
}

// With nofail in /etc/fstab, a peer may start before its disk is mounted.
func TestLateMountedDiskRaisesNoAlarm(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		dir, diskDir := t.TempDir(), t.TempDir()
		withDisk := func(c *Config) {
			c.Disks = []disks.DiskSpec{{Path: diskDir, Limit: 1 << 29}}
			c.Capacity = 1 << 10
		}
		a := startPeer(t, filepath.Join(dir, "a"), withDisk)
		a.writeFile("f", testBlocks(20))
		a.waitUntil("all is on disk", a.isDurable)

		storeDir, unmountedDir := filepath.Join(diskDir, disks.Folder), filepath.Join(dir, "away")
		startWithoutDisk := func() {
			a.stop()
			must(t, os.Rename(storeDir, unmountedDir))
			a = startPeer(t, a.dataDir, withDisk)
			a.waitUntil("the status tells at once", func() bool {
				status, _ := a.Status(t.Context())
				return status.Repair.UnreadableBytes > 0
			})
		}

		alarms := func() (text string) {
			for _, e := range a.events.Since(0).Events {
				if e.Severity != admin.SeverityInfo {
					text += e.Kind + ": " + e.Text + "\n"
				}
			}
			return text
		}

		startWithoutDisk()
		time.Sleep(time.Minute)
		must(t, os.Rename(unmountedDir, storeDir))
		time.Sleep(time.Minute)
		if alarms() != "" {
			t.Fatal(alarms())
		}

		startWithoutDisk()
		a.waitUntil("it reports the disk and its data", func() bool {
			return strings.Contains(alarms(), diskDir+" is missing") && strings.Contains(alarms(), "replica damaged")
		})
	})
}
