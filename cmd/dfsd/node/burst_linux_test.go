package node

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/disks"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/upkeep"
	"dfs/net/clock"
	"dfs/net/testenv"
)

// watchDisk returns a function that names a file of an extra disk that was used since its last call, or returns "". The
// page cache answers for the stamp and the listing, but a new access time would be written.
func watchDisk(t *testing.T, dir string) func() string {
	watchFor := func(mask uint32, names string) func() string {
		fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
		must(t, err)
		t.Cleanup(func() { unix.Close(fd) })
		_, err = unix.InotifyAddWatch(fd, dir, mask)
		must(t, err)
		return func() string {
			events := make([]byte, 1<<20)
			n, _ := unix.Read(fd, events)
			return string(regexp.MustCompile(names).Find(events[:max(0, n)]))
		}
	}

	cached := []string{dir, filepath.Join(dir, "stamp")}
	old := time.Unix(1, 0)
	for _, path := range cached {
		must(t, os.Chtimes(path, old, time.Time{}))
	}

	readAccess := watchFor(unix.IN_ACCESS, `\w+\.seg|state|ID`)
	writeAccess := watchFor(unix.IN_MODIFY|unix.IN_CREATE|unix.IN_DELETE, `[\w.]{2,}`)

	return func() string {
		for _, path := range cached {
			var st unix.Stat_t
			must(t, unix.Stat(path, &st))
			if st.Atim.Sec != 1 {
				t.Fatalf("%s has a new access time", path)
			}
		}
		return readAccess() + writeAccess()
	}
}

// A laptop comes and goes, and has left an orphaned extent on the server's further disk. Except in the long run, an
// hour takes a minute, and the server's clock skips the rest of the day.
func TestIdleDiskIsAccessedOnlyInDailyBurst(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runOnFakeClockFor(t, 20*clock.Day, func(t *testing.T) {
		hour := testenv.ByTier(time.Minute, time.Minute, time.Hour)
		hoursToWatch := testenv.ByTier(9, 9, 24)
		dir := t.TempDir()
		diskDir := t.TempDir()
		hours := upkeep.DefaultHours
		hours.Length /= time.Hour / hour
		_, firstBurst := hours.Around(time.Now())
		time.Sleep(time.Until(firstBurst))

		var skipped atomic.Int64
		now := func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
		asServer := func(c *Config) {
			c.Capacity = 1
			c.Disks = []disks.DiskSpec{{Path: diskDir, Limit: 1 << 30}}
			c.Machine.Now = now
			c.UpkeepHours = hours
			c.SweepEvery = hour
		}

		a := startPeer(t, filepath.Join(dir, "server"), asServer)
		withoutStore := func(c *Config) { c.NoStore = true }
		laptop := startPeer(t, filepath.Join(dir, "laptop"), a.withNewToken(), withoutStore)
		laptop.waitUntil("it knows of the disk", func() bool {
			_, _, err := laptop.pool.Plan(placement.Layout{}, 64)
			return err == nil
		})

		for n := range 20 {
			laptop.writeFile(fmt.Sprint(n), testBlocks(64))
		}
		orphans, _ := laptop.placeFile("never committed", placement.Layout{})
		laptop.stop()

		diskAccess := watchDisk(t, filepath.Join(diskDir, disks.Folder))
		for day := range 2 {
			dayStart := firstBurst.Add(time.Duration(day) * clock.Day)
			skipped.Add(int64(max(0, dayStart.Sub(now()))))
			time.Sleep(dayStart.Add(4 * hour).Sub(now()))
			if diskAccess() == "" && day > 0 {
				t.Errorf("day %d has no burst", day)
			}
			for h := 4; h < hoursToWatch; h++ {
				if h%4 == 0 {
					startPeer(t, laptop.dataDir, withoutStore, laptop.withSamePort).stop()
				}
				time.Sleep(dayStart.Add(time.Duration(h+1)*hour - time.Second).Sub(now()))
				if name := diskAccess(); name != "" {
					t.Fatalf("%s was used on day %d, at %v", name, day, now())
				}
			}
			if status, err := a.Status(t.Context()); err != nil || status.Cluster.Health != admin.Healthy {
				t.Errorf("%+v, %v", status.Cluster, err)
			}
		}

		if live, _ := a.upkeep.Blocks.Live(t.Context(), orphans[0].Span.Extent); len(live) > 0 {
			t.Error("the orphaned extent was not swept")
		}

		a.stop()
		time.Sleep(14*clock.Day + 8*time.Hour)
		a = startPeer(t, a.dataDir, asServer)
		a.waitUntil("it makes up for the scrub", func() bool { return a.upkeep.Scrubber.State().Extents == 20 })
		time.Sleep(4 * hour)
		a.stop()
		if startPeer(t, a.dataDir, asServer).upkeep.Window.IsOpen() {
			t.Error("a restart repeats the burst")
		}
	})
}

// The first sync of a spun-down disk takes more than ten seconds. The writer keeps that copy, and no fault is reported.
func TestSlowDiskSpinUpIsNotAFault(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		extraDisk := disktest.NewDriver(t.TempDir())
		t.Cleanup(extraDisk.MakeDurable)
		var spinUpDelay atomic.Int64

		extraDisk.AddHook(func(c disk.Syscall) error {
			if c.Op == disk.OpSync {
				time.Sleep(time.Duration(spinUpDelay.Swap(0)))
			}
			return nil
		})

		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken(), func(c *Config) {
			c.Capacity = 1
			c.Disks = []disks.DiskSpec{{Path: extraDisk.Root(), Limit: 16 << 20}}
			c.SSD.Off = true // the data directory may be on one
			c.Machine.Disks = extraDisk
		})

		a.writeFile("early", testBlocks(4))
		time.Sleep(150 * time.Second)
		spinUpDelay.Store(int64(13 * time.Second))
		pieces, commit := a.placeFile("late", placement.Layout{})
		syncErr := make(chan error, 1)
		go func() { syncErr <- a.pool.Sync(t.Context(), pieces[0].Location.Peers) }()

		for range 30 {
			time.Sleep(time.Second / 2)
			if status, err := b.Status(t.Context()); err != nil || status.Cluster.Health != admin.Healthy {
				t.Errorf("%+v, %v", status.Cluster, err)
			}
		}

		must(t, <-syncErr)
		commit()
		if pieces[0].Degraded || spinUpDelay.Load() != 0 {
			t.Errorf("the disk has no copy: %+v", pieces)
		}

		time.Sleep(150 * time.Second)
		spinUpDelay.Store(int64(50 * time.Second))
		a.writeFile("last", testBlocks(4))
		b.waitUntil("a longer wait is reported", b.upkeep.Blocks.AnyDiskHangs)
	})
}
