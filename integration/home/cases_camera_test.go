//go:build linux

package home

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// runCameraCase plays in a home with the usual schedule. Photos take 40 % of its drive, and a camera without trash
// recycles 10 %.
func runCameraCase(t *testing.T, play func(*homeFixture)) {
	runWithServers(t, 1, func(c *homeFixture) {
		c.resize(c.first, 45*miB)
		c.save(c.first, "/photos", 16*miB)
		c.Must(c.first.Use(func(d Mount) error { return d.Mkdir("/camera") }))
		mustCtl(c.first, func(ctx context.Context, n *node.Node) (any, error) {
			return n.SetLayout(ctx, "/camera", "trash=off")
		})
		c.Must(c.recordFilm(0))
		c.setSnapshotSchedule("/", "hourly=24,daily=7,monthly=12")

		c.waitUntil("there is a snapshot", func() bool { return len(c.snapshots().Snapshots) == 1 })
		play(c)
	})
}

func (c *homeFixture) recordFilm(month int) error {
	return c.first.Use(func(d Mount) error { return d.SaveFile(fmt.Sprint("/camera/", month), c.rng.bytes(4*miB)) })
}

// recycleFilms replaces the camera's film once a month, up to the first error. Each month's snapshot must keep the
// diary.
func (c *homeFixture) recycleFilms(months int) error {
	for month := 1; month <= months; month++ {
		c.save(c.first, "/diary", kiB)
		c.Must(c.first.Use(func(d Mount) error { return d.Unlink(fmt.Sprint("/camera/", month-1)) }))
		if err := c.recordFilm(month); err != nil {
			return err
		}

		time.Sleep(5 * time.Second)
		c.first.Stop()
		time.Sleep(31 * 24 * time.Hour)
		c.first.Start()
		c.Await("it is back", c.first.Ready)

		c.waitUntil("the month has a snapshot", func() bool { return len(c.snapshots().Snapshots) > month })
		c.saved[string(c.snapshots().Snapshots[month].At)+"/diary"] = c.saved["/diary"]
		delete(c.saved, "/diary")
		c.Must(c.first.Use(func(d Mount) error { return d.Unlink("/diary") }))
	}
	return nil
}

func TestFolderExcludedFromSnapshotsDoesNotFillDrive(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runCameraCase(t, func(c *homeFixture) {
		mustCtl(c.first, func(ctx context.Context, n *node.Node) (any, error) {
			return n.ExcludeFromSchedules(ctx, "/camera", false)
		})

		c.Must(c.first.Use(func(d Mount) (err error) {
			c.saved[string(c.snapshots().Snapshots[0].At)+"/camera/0"], err = d.ReadFile("/camera/0")
			return err
		}))
		c.Must(c.recycleFilms(12))

		c.checkSaved(c.first)
		c.waitUntil("snapshots hold only the first film and the diaries", func() bool {
			s, err := c.first.Status()
			return err == nil && s.Snapshots.HeldBytes != nil && *s.Snapshots.HeldBytes < 5*miB
		})
	})
}

func TestDriveFilledBySnapshotsAdvisesExclusion(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runCameraCase(t, func(c *homeFixture) {
		off := mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.SnapshotSchedule, error) {
			return n.ScheduleSnapshots(ctx, "/camera", "off")
		})
		if len(off.Above) != 1 || off.Above[0].Dir != "/" {
			c.Failf("off names the schedules %+v", off.Above)
		}

		if err := c.recycleFilms(12); !errors.Is(err, fault.NoSpace) {
			c.Failf("the year ends with %v", err)
		}
		c.waitUntil("an alert names the command", func() bool {
			return c.countAlerts("drive nearly full", "dfsctl snapshot exclude") > 0
		})
	})
}
