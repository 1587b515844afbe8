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

// runCameraCase runs test in a home with the usual schedule. Photos take 40 % of its drive, and a camera without trash
// recycles 10 %.
func runCameraCase(t *testing.T, test func(*homeFixture)) {
	runWithServers(t, 1, func(h *homeFixture) {
		h.resize(h.first, 45*miB)
		h.save(h.first, "/photos", 16*miB)
		h.Must(h.first.Use(func(d Mount) error { return d.Mkdir("/camera") }))
		mustCtl(h.first, func(ctx context.Context, n *node.Node) (any, error) {
			return n.SetLayout(ctx, "/camera", "trash=off")
		})
		h.Must(h.recordFilm(0))
		h.setSnapshotSchedule("/", "hourly=24,daily=7,monthly=12")

		h.waitUntil("there is a snapshot", func() bool { return len(h.snapshots().Snapshots) == 1 })
		test(h)
	})
}

func (h *homeFixture) recordFilm(month int) error {
	return h.first.Use(func(d Mount) error { return d.SaveFile(fmt.Sprint("/camera/", month), h.rng.bytes(4*miB)) })
}

// recycleFilms replaces the camera's film once a month, up to the first error. Each month's snapshot must keep the
// diary.
func (h *homeFixture) recycleFilms(months int) error {
	for month := 1; month <= months; month++ {
		h.save(h.first, "/diary", kiB)
		h.Must(h.first.Use(func(d Mount) error { return d.Unlink(fmt.Sprint("/camera/", month-1)) }))
		if err := h.recordFilm(month); err != nil {
			return err
		}

		time.Sleep(5 * time.Second)
		h.first.Stop()
		time.Sleep(31 * 24 * time.Hour)
		h.first.Start()
		h.Await("it is back", h.first.Ready)

		h.waitUntil("the month has a snapshot", func() bool { return len(h.snapshots().Snapshots) > month })
		h.saved[string(h.snapshots().Snapshots[month].At)+"/diary"] = h.saved["/diary"]
		delete(h.saved, "/diary")
		h.Must(h.first.Use(func(d Mount) error { return d.Unlink("/diary") }))
	}
	return nil
}

func TestFolderExcludedFromSnapshotsDoesNotFillDrive(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runCameraCase(t, func(h *homeFixture) {
		mustCtl(h.first, func(ctx context.Context, n *node.Node) (any, error) {
			return n.ExcludeFromSchedules(ctx, "/camera", false)
		})

		h.Must(h.first.Use(func(d Mount) (err error) {
			h.saved[string(h.snapshots().Snapshots[0].At)+"/camera/0"], err = d.ReadFile("/camera/0")
			return err
		}))
		h.Must(h.recycleFilms(12))

		h.checkSaved(h.first)
		h.waitUntil("snapshots hold only the first film and the diaries", func() bool {
			s, err := h.first.Status()
			return err == nil && s.Snapshots.HeldBytes != nil && *s.Snapshots.HeldBytes < 5*miB
		})
	})
}

func TestDriveFilledBySnapshotsAdvisesExclusion(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runCameraCase(t, func(h *homeFixture) {
		schedule := mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.SnapshotSchedule, error) {
			return n.ScheduleSnapshots(ctx, "/camera", "off")
		})
		if len(schedule.Above) != 1 || schedule.Above[0].Dir != "/" {
			h.Failf("off names the schedules %+v", schedule.Above)
		}

		if err := h.recycleFilms(12); !errors.Is(err, fault.NoSpace) {
			h.Failf("the year ends with %v", err)
		}
		h.waitUntil("an alert names the command", func() bool {
			return h.countAlerts("drive nearly full", "dfsctl snapshot exclude") > 0
		})
	})
}
